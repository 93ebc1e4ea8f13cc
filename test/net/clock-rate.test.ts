import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../src/core/random.js';
import { ClockRate } from '../../src/net/clock-rate.js';
import { CLOCK_DIFFERENCE_MAX, HEARTBEAT_MS } from '../../src/net/limits.js';

/** Returns the differences that a node sees during a minute. `speed`: of the peer's clock. */
function differences(speed: number, delayMs: (sentAt: number) => number): readonly number[] {
  const clock = new ClockRate();
  const seen: number[] = [];
  for (let now = 0; now < 60_000; now += HEARTBEAT_MS) {
    clock.heard(7e9 + now * speed, now + delayMs(now));
    seen.push(clock.difference);
  }
  return seen;
}

test('a clock that is 10% too fast or too slow is detected, although pings take different times', () => {
  const random = new Random(1);
  for (const speed of [0.9, 1.1]) {
    const last = differences(speed, () => random.between(1, 100)).at(-1) ?? 0;
    assert.ok(Math.abs(last) > CLOCK_DIFFERENCE_MAX && Math.sign(last) === Math.sign(speed - 1), `${speed}: ${last}`);
  }
});

test('clocks of the same speed differ neither on a slow network nor after a pause', () => {
  const random = new Random(2);
  const slow = differences(1, () => random.between(1, 400));
  const paused = differences(1, (sentAt) => (sentAt > 20_000 && sentAt < 28_000 ? 28_000 - sentAt : 1));
  for (const difference of [...slow, ...paused])
    assert.ok(Math.abs(difference) <= CLOCK_DIFFERENCE_MAX, `${difference}`);
});

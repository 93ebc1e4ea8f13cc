/** The group's time between two commands. */
export const STEP_MS = 100;
/** Changes every field of a date. */
export const CLOCK_SHIFT_MS = Date.UTC(1981, 1, 3, 5, 7, 11, 13);
/** 14 hours ahead of UTC. */
const ZONE = 'Pacific/Kiritimati';

/**
 * Runs synchronous code with a clock that is ahead, and then also in another time zone. Its first random number is very low if the clock is right, and
 * otherwise very high, so that a rare choice shows, too.
 */
export function withClock<T>(aheadMs: number, run: () => T): T {
  const [RealDate, { now }, { random }] = [Date, Date, Math];
  const first = [aheadMs === 0 ? random() / 1e6 : 1 - (1 + random()) / 1e6];
  Math.random = () => first.pop() ?? random();
  RealDate.now = () => now() + aheadMs;
  globalThis.Date = new Proxy(RealDate, {
    construct: (_, args, type) => Reflect.construct(RealDate, args.length > 0 ? args : [RealDate.now()], type),
  });
  const { TZ } = process.env;
  if (aheadMs > 0) process.env['TZ'] = TZ === ZONE ? 'UTC' : ZONE;
  try {
    return run();
  } finally {
    [globalThis.Date, RealDate.now, Math.random] = [RealDate, now, random];
    if (TZ === undefined) delete process.env['TZ'];
    else process.env['TZ'] = TZ;
  }
}

/** Runs synchronous code, and then the callbacks that it has passed to `setTimeout` and `setInterval`. */
export function withTimersFired<T>(run: () => T): T {
  const { setTimeout, setInterval } = globalThis;
  const calls: (() => unknown)[] = [];
  const schedule = (callback: (...args: unknown[]) => unknown, _ms: number, ...args: unknown[]) => {
    calls.push(() => callback(...args));
    return setTimeout(() => {}, 0);
  };
  Object.assign(globalThis, { setTimeout: schedule, setInterval: schedule });
  try {
    return run();
  } finally {
    Object.assign(globalThis, { setTimeout, setInterval });
    for (const call of calls) call();
  }
}

// Shows everything about one machine to an admin.
import { named, warningsOf } from '#health';
import { cluster } from '../cluster.js';
import { bytes, count } from '../format.js';
import { Outdated } from '../list.js';
import { usePolled } from '../polled.js';
import { group } from '../server.js';
import { headline } from '../task.js';
import { Explanation, TONES } from '../warnings.js';
import { EVERY_MS, type Machine, read } from './api.js';
import { Browser } from './browser.js';
import { activityOf, Failures } from './failures.js';
import { Query } from './query.js';
import { Timers } from './timers.js';
import { Title } from './title.js';

export function Overview({ name }: { readonly name: string }) {
  const polled = usePolled(EVERY_MS, () => read<{ readonly machines: readonly Machine[] }>(''));
  const machine = polled.value.value?.machines.find((each) => each.name === name);
  const hasRows = machine !== undefined && machine.rows !== null;
  return (
    <>
      <section class="panel summary" aria-label="Summary">
        <div class={polled.isCurrent.value ? '' : 'stale'}>
          <Title name={name} />
          {machine !== undefined && machine.version > 0 && <Figures machine={machine} />}
        </div>
        <Warnings name={name} withoutCode={machine?.withoutCode ?? []} />
        {polled.value.value !== null && !hasRows && (
          <p class="muted">
            {(machine?.version ?? 0) === 0
              ? 'It has had no command yet, so it has no rows or timers.'
              : 'Its state is not in rows, as with every low-level machine, so only a query can show it.'}
          </p>
        )}
        <Outdated source={polled} />
      </section>
      {hasRows && <Browser machine={name} />}
      <div class="activity">
        <Query machine={name} />
        {hasRows && <Timers machine={name} />}
        {machine !== undefined && machine.version > 0 && <Failures machine={name} />}
      </div>
    </>
  );
}

function Figures({ machine }: { readonly machine: Machine }) {
  const { name, rows, timers, failingTimers } = machine;
  return (
    <dl>
      {rows !== null && (
        <>
          <div>
            <dt>Rows</dt>
            <dd>{count(rows)}</dd>
          </div>
          <div>
            <dt>Memory</dt>
            <dd>{bytes(machine.bytes ?? 0)}</dd>
          </div>
          <div>
            <dt>Timers</dt>
            <dd>
              {count(timers)} {failingTimers > 0 && <span class="tag error">{count(failingTimers)} failing</span>}
            </dd>
          </div>
        </>
      )}
      <div>
        <dt>Failures</dt>
        <dd>{count(activityOf(name)?.failures ?? 0)}</dd>
      </div>
    </dl>
  );
}

function Warnings({ name, withoutCode }: Pick<Machine, 'name' | 'withoutCode'>) {
  const warnings = warningsOf(cluster.value, [], Date.now()).filter(({ subject, groups }) => {
    return subject.kind === 'machine' && subject.name === name && groups.includes(group.value);
  });
  if (warnings.length + withoutCode.length === 0) return null;
  return (
    <ul class="warnings">
      {warnings.map((warning, index) => (
        <li key={index}>
          <i class={`dot ${TONES[warning.severity]}`} />
          <div>
            <p>{headline(warning.summary)}</p>
            <Explanation warning={warning} />
          </div>
        </li>
      ))}
      {withoutCode.length > 0 && (
        <li>
          <i class="dot" />
          <p>Its code is missing on {named('node', withoutCode)}.</p>
        </li>
      )}
    </ul>
  );
}

// The app's state machines. The address names the open one, such as `#state/machines/seats?field=bookings&key=A1`.
import { reportsOn } from '#health';
import { hrefTo, part } from '../address.js';
import { cluster, contact, isAdmin } from '../cluster.js';
import { group } from '../server.js';
import { Overview } from './overview.js';
import { Query } from './query.js';
import { Title } from './title.js';

const openName = part(2);

export function Machines() {
  // During a deploy, only some nodes have a machine's code.
  const reports = reportsOn(cluster.value, group.value);
  const names = [
    ...new Set(reports.flatMap((each) => [...each.machines, ...Object.keys(each.machineVersions)])),
  ].sort();
  const name = openName.value || names[0];
  const isKnown = name !== undefined && names.includes(name);
  return (
    <div class="machines">
      {names.length > Number(isKnown) && (
        <nav aria-label="Machines">
          {names.map((each) => (
            <a key={each} href={hrefTo(['state', 'machines', each])} aria-current={each === name ? 'page' : undefined}>
              {each}
            </a>
          ))}
        </nav>
      )}
      {!isKnown ? (
        <p class="panel muted">{absenceOf(name, contact.value === 'current' && reports.length > 0)}</p>
      ) : isAdmin.value ? (
        <Overview key={name} name={name} />
      ) : (
        <>
          <section class="panel summary" aria-label="Summary">
            <Title name={name} />
            <p class="muted">Your token can run queries. Seeing and repairing rows and timers needs an admin token.</p>
          </section>
          <Query key={name} machine={name} />
        </>
      )}
    </div>
  );
}

function absenceOf(name: string | undefined, isCertain: boolean): string {
  if (!isCertain) return 'The machines of this group are unknown at the moment.';
  return name === undefined ? 'This group has no state machines of your own.' : `There is no machine ${name}.`;
}

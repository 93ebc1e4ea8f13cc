import { hrefTo } from '../address.js';
import { status } from '../cluster.js';

export function Title({ name }: { readonly name: string }) {
  const version = new Map(Object.entries(status.value?.machineVersions ?? {})).get(name);
  return (
    <header>
      <h2>
        {name} {version !== undefined && <span class="tag">version {version}</span>}
      </h2>
      <a href={hrefTo(['log', name])}>Its commands in the log</a>
    </header>
  );
}

// The packages whose tables a group has used. The first such command adds a row with the package's name, so that a node or a
// program that lacks it knows what to install.
import { Halt } from './state-machine.js';
import { RowFormat } from './tables/row-format.js';
import type { TableChanges } from './tables/tables.js';

export interface PackageRow {
  readonly feature: string;
}

export const PACKAGES = {
  kind: 'package',
  format: new RowFormat<PackageRow>({ feature: null }),
  blank: { feature: '' },
} as const;

/** Returns the names of the packages that these changes add. */
export function packagesIn(changes: readonly TableChanges[]): readonly string[] {
  if (!changes.some(([kind]) => kind === PACKAGES.kind)) return [];
  return changes.flatMap(([kind, , ...rows]) => {
    return kind === PACKAGES.kind ? (rows.filter((_, at) => at % 2 === 0) as string[]) : [];
  });
}

/** Thrown when the group has rows of a package that this node lacks. Without them, its checkpoints would lose data. */
export class PackageMissing extends Halt {
  constructor(packages: readonly string[]) {
    const advice = `run npm install ${packages.join(' ')} beside paxmesh and restart (a bundled app must pass it in features)`;
    super(`the group uses ${packages.join(' and ')}, which this node lacks; ${advice}`);
  }
}

// `for await (const seats of changes(seats))`.
import { onAbort } from 'paxmesh/feature';
import { memberPath, type Path } from './state/paths.js';
import { definitionOf } from './update/parts.js';

export interface Signalled {
  /** Ends the iteration. */
  readonly signal?: AbortSignal;
}

interface Source {
  readonly closing: AbortSignal;
  /** Resolves when the objects can be read, or never will. */
  untilLoaded(): Promise<void>;
  listen(listener: (changed: readonly Path[] | null) => void): () => void;
}

/** Yields the object, and again after it has changed, once for all changes since the last time. Ends when a signal fires. */
export async function* changesOf<State extends object>(
  state: State,
  source: Source,
  options: Signalled = {},
): AsyncGenerator<State, void> {
  const signals = [options.signal, source.closing];
  const { name } = definitionOf(state) ?? {};
  if (name === undefined) throw new TypeError('changes takes a shared object');
  const object = memberPath('', name);
  await source.untilLoaded();
  let isChanged = true;
  const isOver = (): boolean => signals.some((signal) => signal?.aborted === true);
  if (isOver()) return;
  let wake = (): void => undefined;
  const forget = source.listen((paths) => {
    if (paths !== null && !paths.some((path) => path === object || path.startsWith(`${object}/`))) return;
    isChanged = true;
    wake();
  });
  const links = signals.map((signal) => onAbort(signal, () => wake()));
  try {
    while (!isOver()) {
      if (isChanged) {
        isChanged = false;
        yield state;
      } else {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    }
  } finally {
    forget();
    for (const unlink of links) unlink();
  }
}

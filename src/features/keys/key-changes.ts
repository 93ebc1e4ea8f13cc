// The last changes of keys, for watches. Each node keeps its own: they are not part of the state.
import type { InstanceId } from '../../core/ids.js';
import type { KeyEntry } from './key-command.js';

export interface KeyChange {
  readonly instance: InstanceId;
  readonly key: string;
  /** The new entry, or the reason why the key is absent. */
  readonly now: KeyEntry | 'deleted' | 'expired';
}

interface InstanceChanges {
  readonly instance: InstanceId;
  /** The last change of each key. */
  readonly byKey: Map<string, KeyChange>;
  characters: number;
}

/** Above this size, the oldest half is dropped. A node can pass its own limit. */
const CHARACTERS_MAX = 32 * 1024 * 1024;
/** Overhead that is counted for each change besides its key and value, which limits their number to about 20,000. */
const CHANGE_CHARACTERS = 1600;

export class KeyChanges {
  /** Oldest first. */
  #instances: InstanceChanges[] = [];
  #characters = 0;
  /** The changes of all later instances are kept. */
  #completeAfter: InstanceId = -1;
  readonly #charactersMax: () => number;

  constructor(charactersMax = () => CHARACTERS_MAX) {
    this.#charactersMax = charactersMax;
  }

  add(change: KeyChange): void {
    const { instance, key, now } = change;
    if (instance <= this.#completeAfter) return;
    let last = this.#instances.at(-1);
    if (last?.instance !== instance) {
      if (this.#characters > this.#charactersMax()) this.#drop();
      last = { instance, byKey: new Map(), characters: 0 };
      this.#instances.push(last);
    }
    last.byKey.set(key, change);
    const characters = CHANGE_CHARACTERS + key.length + (typeof now === 'string' ? 0 : now.text.length);
    last.characters += characters;
    this.#characters += characters;
  }

  /** Returns the last change of each key in each instance after this one. Null: the changes are no longer kept. */
  after(instance: InstanceId): readonly KeyChange[] | null {
    if (instance < this.#completeAfter) return null;
    const first = this.#instances.findLastIndex((each) => each.instance <= instance) + 1;
    return this.#instances.slice(first).flatMap(({ byKey }) => [...byKey.values()]);
  }

  /** Forgets all changes, and records only those of later instances. Called when a checkpoint replaces the state. */
  beginAfter(instance: InstanceId): void {
    this.#instances = [];
    this.#characters = 0;
    this.#completeAfter = instance;
  }

  #drop(): void {
    const dropped = this.#instances.splice(0, Math.ceil(this.#instances.length / 2));
    this.#completeAfter = dropped.at(-1)?.instance ?? this.#completeAfter;
    for (const { characters } of dropped) this.#characters -= characters;
  }
}

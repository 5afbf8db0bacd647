import { KeyValue } from '../../src/protocol/proto/gen/mvccpb/kv.js';
import type { MvccChange } from '../../src/storage/mvcc/types.js';
import type { ModelEvent } from '../support/keyspace-model.js';
import { showKeyValue } from './operations.js';
import { Violation } from './violation.js';

/** The changes of one revision. */
export interface ChronicleEntry {
  readonly revision: number;
  readonly events: readonly ModelEvent[];
  /** When the first member applied the revision, in virtual milliseconds. */
  readonly time: number;
}

interface Noted extends ChronicleEntry {
  /** The encoded events, used to compare members. */
  readonly digest: string;
}

/**
 * The changes that members made to their keys, by revision. The first member that applies a
 * revision defines its changes; all other members must make the same changes.
 */
export class Chronicle {
  /** The first entry is revision 2, since an empty store is at revision 1. */
  readonly #entries: Noted[] = [];

  get lastRevision(): number {
    return this.#entries.length + 1;
  }

  get entries(): readonly ChronicleEntry[] {
    return this.#entries;
  }

  at(revision: number): ChronicleEntry | undefined {
    return this.#entries[revision - 2];
  }

  /**
   * Records a change.
   * @throws Violation if another member made a different change, or if the previous revision is
   *   missing
   */
  note(who: string, change: MvccChange, time: number): void {
    const digest = digestOf(change);
    const known = this.#entries[change.revision - 2];
    if (known === undefined) {
      if (change.revision !== this.lastRevision + 1) {
        throw new Violation(
          'state machine',
          `${who} created revision ${change.revision} directly \
after ${this.lastRevision}`,
        );
      }
      const events = [...change.events].map(({ key, isDelete, keyValue }) => ({
        key,
        keyValue: isDelete ? undefined : KeyValue.decode(keyValue),
      }));
      this.#entries.push({ revision: change.revision, events, time, digest });
      return;
    }
    if (known.digest === digest) return;
    throw new Violation(
      'state machine',
      `revision ${change.revision} is ${JSON.stringify(digest)} on ${who}, but on another member ` +
        `${showEvents(known.events)} ${JSON.stringify(known.digest)}`,
    );
  }
}

function digestOf({ events }: MvccChange): string {
  return [...events]
    .map(({ isDelete, keyValue }) => (isDelete ? '-' : '+') + keyValue.toString('latin1'))
    .join('|');
}

export function showEvents(events: readonly ModelEvent[]): string {
  return events
    .map(({ key, keyValue }) => (keyValue ? `PUT ${showKeyValue(keyValue)}` : `DELETE ${key}`))
    .join(', ');
}

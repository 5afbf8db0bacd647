import { type KeyText, keyText } from '../../base/bytes.js';
import { changeOf } from '../../client/seen-history.js';
import type { FollowState, SourceChange } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { FollowedKeys } from './followed-keys.js';

/** Number of puts that are kept of the moved keys, and of the others. */
const KEPT_PUTS = 4;
/** Longer keys are left out, because every entry of the copy carries the list. */
const MAX_KEY_BYTES = 512;

type StoredWitnesses = Pick<FollowState, 'lastChange' | 'latestPuts'>;

/** Returns what is stored of a change at the source. */
export function sourceChange(kv: KeyValue, isDelete: boolean): SourceChange {
  const { key, revision, checksum = 0 } = changeOf(kv, isDelete);
  return { key, revision, isDelete, checksum };
}

/**
 * Collects the changes by which the source's history is recognized: the last one, and the latest puts
 * of a few keys that have not changed since. The last change alone may be a heartbeat that another
 * history has too, and a compaction leaves nothing of it once its key has changed again.
 */
export class Witnesses {
  readonly #keys: FollowedKeys;
  /** The oldest first. Moved keys have a list of their own, because they rest after a promotion. */
  readonly #moved = new Map<KeyText, () => SourceChange>();
  readonly #others = new Map<KeyText, () => SourceChange>();
  #last: (() => SourceChange) | undefined;

  /** @param earlier those of the revisions before the first noted change */
  constructor(keys: FollowedKeys, earlier?: StoredWitnesses) {
    this.#keys = keys;
    for (const put of earlier?.latestPuts ?? []) this.note(keyText(put.key), false, () => put);
  }

  /**
   * Must be called for every change, in order.
   * @param change is called only for the changes that are kept
   */
  note(key: KeyText, isDelete: boolean, change: () => SourceChange): void {
    const puts = this.#keys.isMoved(key) ? this.#moved : this.#others;
    this.#last = change;
    puts.delete(key);
    if (isDelete || key.length > MAX_KEY_BYTES) return;
    puts.set(key, change);
    if (puts.size > KEPT_PUTS) puts.delete(puts.keys().next().value ?? key);
  }

  get stored(): StoredWitnesses {
    const latestPuts = [...this.#moved.values(), ...this.#others.values()].map((put) => put());
    return { lastChange: this.#last?.(), latestPuts };
  }
}

import { type KeyText, keyText } from '../../../base/bytes.js';
import { demandedRevision } from '../../../member/replay/outcomes/known-keys.js';
import { type LoggedRequest, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import { forEachWrite, keysOf } from '../../../protocol/proto/requests/writes.js';
import type { MvccStore } from '../../../storage/mvcc/store.js';

/**
 * A client may name a revision that never existed, for example to force a conflict. More than this
 * many different ones, without a true one in between, are taken as proof of a diverged member.
 */
const MAX_MADE_UP = 8;

/**
 * Finds out whether a member had skipped or repeated entries, when no database is left to show it.
 *
 * A condition such as "if /a has mod revision 52" names a revision that the client has read from
 * the member. If a replay of the log never gives /a revision 52, the member's revisions differed
 * from those that its log leads to. No checksum shows that, because the log itself is sound.
 */
export class NamedRevisions {
  /** The first entry that names a revision that its key never had. */
  firstMismatch: { readonly index: number; readonly revision: number } | undefined;
  /**
   * The keys whose values are uncertain: those that a request with such an impossible condition may
   * write, and those that a later request writes under a condition on one of these keys.
   */
  readonly keys = new Set<KeyText>();
  /**
   * The impossible revisions that were named since a client last named one that its key did have.
   */
  readonly #impossible = new Set<number>();
  readonly #store: MvccStore;
  /** The revisions up to this one are the member's own, so they are not checked. */
  readonly #confirmed: number;
  /** The state before the replay may lack replaced rows up to this revision. */
  readonly #compacted: number;

  /**
   * @param lastServed the last revision of the store that is known to be the member's own. It is
   *   lower than the store's revision if an earlier replay has made the last rows
   */
  constructor(store: MvccStore, lastServed = store.currentRevision) {
    this.#store = store;
    this.#confirmed = Math.min(lastServed, store.currentRevision);
    this.#compacted = store.compactRevision;
  }

  /** Whether the member has skipped or repeated entries, as far as the conditions so far show. */
  get hasDiverged(): boolean {
    return this.#impossible.size > MAX_MADE_UP;
  }

  /** Checks the conditions of an entry. Call this before the entry is applied to the store. */
  take(index: number, logged: LoggedRequest): void {
    const { reader, currentRevision } = this.#store;
    for (const compare of logged.kind === 'txn' ? logged.request.compare : []) {
      const named = demandedRevision(compare) ?? 0;
      const key = keyText(compare.key);
      if (this.keys.has(key)) this.#addKeysOf(logged);
      if (named <= this.#confirmed) continue;
      const found = reader.lookUp(key, Math.min(named, currentRevision));
      if (found === undefined && named <= this.#compacted) continue;
      if (found?.main !== named) {
        this.firstMismatch ??= { index, revision: currentRevision };
        this.#addKeysOf(logged);
        if (!this.hasDiverged) this.#impossible.add(named);
      } else if (!this.hasDiverged && named > (this.firstMismatch?.revision ?? named)) {
        // A true revision from after the first mismatch shows that the numbering is still right.
        this.#impossible.clear();
      }
    }
  }

  #addKeysOf(logged: LoggedRequest): void {
    forEachWrite(operationOf(logged), (write) => this.keys.add(keysOf(write).start));
  }
}

import { type KeyText, keyText } from '../../../../base/bytes.js';
import type { MvccStore } from '../../../../storage/mvcc/store.js';
import { demandedRevision } from '../../../replay/outcomes/known-keys.js';
import { type LoggedRequest, operationOf } from '../../../replay/outcomes/logged-request.js';
import { forEachWrite, keysOf } from '../../../replay/outcomes/writes.js';

/** Clients make up no more revisions than this without naming a true one in between. */
const MAX_MADE_UP = 8;

/**
 * Compares the revisions in conditions, which clients have read from the member, with those of a
 * replay. They differ if the member had skipped or repeated entries, which no checksum shows.
 */
export class NamedRevisions {
  /** The first entry that names a revision that its key never had. */
  firstOdd: { readonly index: number; readonly revision: number } | undefined;
  /** The keys that requests with such a condition may write, and those that depend on these keys. */
  readonly keys = new Set<KeyText>();
  readonly #odd = new Set<number>();
  readonly #store: MvccStore;
  /** The base has confirmed the revisions up to this one. */
  readonly #confirmed: number;

  constructor(store: MvccStore) {
    this.#store = store;
    this.#confirmed = store.currentRevision;
  }

  get hasSlipped(): boolean {
    return this.#odd.size > MAX_MADE_UP;
  }

  /** Call it before the entry is applied. */
  take(index: number, logged: LoggedRequest): void {
    const { reader, currentRevision } = this.#store;
    for (const compare of logged.kind === 'txn' ? logged.request.compare : []) {
      const named = demandedRevision(compare) ?? 0;
      const key = keyText(compare.key);
      if (this.keys.has(key)) this.#doubt(logged);
      if (named <= this.#confirmed) continue;
      const found = reader.lookUp(key, Math.min(named, currentRevision));
      if (found?.main !== named) {
        this.firstOdd ??= { index, revision: currentRevision };
        this.#doubt(logged);
        if (!this.hasSlipped) this.#odd.add(named);
      } else if (!this.hasSlipped && named > (this.firstOdd?.revision ?? named)) {
        this.#odd.clear();
      }
    }
  }

  #doubt(logged: LoggedRequest): void {
    forEachWrite(operationOf(logged), (write) => this.keys.add(keysOf(write).start));
  }
}

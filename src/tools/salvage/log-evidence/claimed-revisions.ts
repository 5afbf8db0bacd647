import { type KeyText, keyText } from '../../../base/bytes.js';
import { isOneKey } from '../../../base/range-bounds.js';
import { demandedRevision, MAX_KEYS } from '../../../member/replay/outcomes/known-keys.js';
import type { TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { forEachWrite, type Operation } from '../../../protocol/proto/requests/writes.js';

/**
 * Guesses from the log alone whether a conditional write succeeded. It is needed where an old entry
 * is applied again, because the key in its condition may have a newer row by then.
 *
 * Clients write "if the key still has revision 52", or "if the key does not exist". Of several
 * requests with the same condition on a key, the first one wins, and its write makes the others fail.
 */
export class ClaimedRevisions {
  /** For each key, the highest revision that a successful conditional write has named. */
  readonly #claimed = new Map<KeyText, number>();
  /** The keys that a conditional write has created or changed, and that were not deleted since. */
  readonly #existing = new Set<KeyText>();

  /**
   * Whether the condition "the key has this mod revision" must fail, because an earlier write has
   * succeeded with the same or a higher revision. Revision 0 demands that the key is absent.
   */
  isClaimed(key: KeyText, revision: number): boolean {
    return revision === 0 ? this.#existing.has(key) : revision <= (this.#claimed.get(key) ?? 0);
  }

  /** Notes the deletions of a request that has no condition. */
  takeWrite(operation: Operation | undefined): void {
    forEachWrite(operation, (write) => {
      if (write.kind === 'delete' && isOneKey(write.range))
        this.#existing.delete(write.range.start);
    });
  }

  /** Notes a transaction whose conditions held. */
  takeSuccess({ compare, success }: TxnRequest): void {
    for (const each of compare) {
      const revision = demandedRevision(each);
      const isPut = ({ request }: TxnRequest['success'][number]): boolean =>
        request?.$case === 'requestPut' && request.value.key.equals(each.key);
      if (revision === undefined || this.#claimed.size >= MAX_KEYS || !success.some(isPut))
        continue;
      const key = keyText(each.key);
      this.#claimed.set(key, Math.max(revision, this.#claimed.get(key) ?? 0));
      this.#existing.add(key);
    }
    for (const { request } of success) this.takeWrite(request);
  }
}

import { keyText } from '../../../base/bytes.js';
import type { Steps } from '../../../base/steps.js';
import type { KnownDeletion } from '../../../protocol/proto/requests/writes.js';
import type { MvccStore } from '../../../storage/mvcc/store.js';
import type { WriteTransaction } from '../../../storage/mvcc/write-transaction.js';

export interface DeleteRangeResult {
  /** A new revision if anything was deleted, else the current one. */
  readonly revision: number;
  /** How many keys were deleted. */
  readonly deleted: number;
  /** The deleted KeyValues, encoded, in key order; empty unless `prevKv` was requested. */
  readonly previous: readonly Buffer[];
}

/** Applies a deletion. */
export function* applyDeleteRange(
  store: MvccStore,
  request: KnownDeletion,
): Steps<DeleteRangeResult> {
  const transaction = store.write();
  const result = yield* executeDeleteRange(transaction, request);
  transaction.end();
  return result;
}

/** Executes a deletion within a write transaction. */
export function* executeDeleteRange(
  transaction: WriteTransaction,
  request: KnownDeletion,
): Steps<DeleteRangeResult> {
  const previous: Buffer[] = [];
  if (request.prevKv) transaction.countRead(1);
  const deleted = yield* transaction.deleteInSteps(
    keyText(request.key),
    keyText(request.rangeEnd),
    request.prevKv ? previous : undefined,
  );
  return { revision: transaction.revision, deleted, previous };
}

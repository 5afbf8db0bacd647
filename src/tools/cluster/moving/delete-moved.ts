import { requireNoShortfall } from '../../../base/shortfall.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
import type { DeleteAtSourceResponse } from '../../../protocol/proto/gen/etcdkitpb/follow.js';

/*
 * The work of `delete-moved`. To move keys to a new cluster, that cluster runs as a standby of the
 * old one (its source) and is then promoted. The old cluster still has the keys afterwards. The
 * promoted cluster deletes them there on request, a limited number with each call.
 */

/**
 * Has the promoted cluster delete some of the moved keys at its source, from the key `start` on.
 */
type DeleteFrom = (start: Buffer) => Promise<DeleteAtSourceResponse>;

/**
 * A promoted cluster refuses the deletion if the source has keys that may never have been moved.
 * @throws ShortfallError if the error is that refusal
 */
export function refuseConflict(error: unknown): void {
  if (!(error instanceof RpcError) || error.code !== GrpcCode.FailedPrecondition) return;
  const [, text] = /^etcdkit: (.*)/s.exec(error.message) ?? [];
  if (text !== undefined) requireNoShortfall([{ kind: 'conflict', text }]);
}

/** Deletes all moved keys at the source, and yields the number that each call has deleted. */
export async function* deleteMovedKeys(deleteFrom: DeleteFrom): AsyncGenerator<number> {
  let start = Buffer.alloc(0);
  do {
    const { keys, next } = await deleteFrom(start);
    yield keys;
    start = Buffer.from(next);
  } while (start.length > 0);
}

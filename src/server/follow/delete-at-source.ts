import { EMPTY_BYTES, keyBytes, keyText } from '../../base/bytes.js';
import { FROM_KEY } from '../../base/key-range.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type {
  DeleteAtSourceRequest,
  DeleteAtSourceResponse,
} from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { RequestOp } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { claimKey, deleteOperation, putClaim, unchangedSince } from './claims.js';
import { refusal } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { rangeFields } from './followed-keys.js';
import { movedKeysAtSource } from './named-keys.js';
import { checkHistory } from './source-history.js';

/** Number of keys that one transaction deletes. Larger ones delay the source's other clients. */
const SLICE_KEYS = 1000;

/** Deletes one slice of the moved keys at the source, but no key that was written there later. */
export async function deleteAtSource(
  parts: FollowParts,
  { dryRun, start }: DeleteAtSourceRequest,
  signal: AbortSignal,
): Promise<DeleteAtSourceResponse> {
  const { member } = parts;
  await member.linearizableRead();
  if (!member.following.isPromoted) throw refusal('this cluster is not promoted yet');
  const { kind, provenRevision } = await checkHistory(parts, signal);
  if (kind === 'different') {
    throw refusal(
      'the source is not the cluster that the keys came from: it was restored or replaced, and may have keys that were never moved',
    );
  }
  if (dryRun || start.length === 0) {
    const keys = await countDeletable(parts, provenRevision, signal);
    if (dryRun) return { keys, next: EMPTY_BYTES };
  }
  return deleteSlice(parts, start, provenRevision, signal);
}

/** @throws RpcError FailedPrecondition unless all keys at the source were certainly moved */
async function countDeletable(
  parts: FollowParts,
  provenRevision: number,
  signal: AbortSignal,
): Promise<number> {
  const { revision } = parts.member.following.state;
  const { total, named } = await movedKeysAtSource(parts, { minModRevision: revision + 1 }, signal);
  if (named.count > 0) {
    throw refusal(
      `these keys were written at the source after the promotion; save what you need, and delete them there first: ${named.text}`,
    );
  }
  if (provenRevision === revision) return total;
  const unproven = await movedKeysAtSource(parts, { minModRevision: provenRevision + 1 }, signal);
  if (unproven.named.count === 0) return total;
  throw refusal(
    `the source may have been restored, and has compacted the history that would show whether these keys were moved; save what you need, and delete them there first: ${unproven.named.text}`,
  );
}

async function deleteSlice(
  parts: FollowParts,
  start: Buffer,
  provenRevision: number,
  signal: AbortSignal,
): Promise<DeleteAtSourceResponse> {
  const { source, keys } = parts;
  const from = keyText(start);
  for (const { key, rangeEnd } of keys.moved) {
    if (rangeEnd !== FROM_KEY && rangeEnd <= from) continue;
    const isBegun = from > key;
    const rest = rangeFields({ key: isBegun ? from : key, rangeEnd });
    const { kvs } = await source.range({ ...rest, keysOnly: true, limit: SLICE_KEYS }, signal);
    const last = kvs.at(-1);
    if (last === undefined) continue;
    const slice = { key: rest.key, rangeEnd: keyBytes(`${keyText(last.key)}\0`) };
    const compare = [unchangedSince(slice, provenRevision)];
    const remove = (...more: RequestOp[]) =>
      source.call(SERVICES.kv.txn, { compare, success: [deleteOperation(slice), ...more] });
    // The claim marks the deletion as ours. A full source accepts only the deletion.
    const { succeeded, responses } = await remove(putClaim(parts)).catch((error: unknown) =>
      isEtcdError(error, 'NoSpace') ? remove() : Promise.reject(error),
    );
    const response = responses[0]?.response;
    if (!succeeded || response?.$case !== 'responseDeleteRange') {
      throw refusal('a moved key has just been written at the source');
    }
    return { keys: response.value.deleted, next: slice.rangeEnd };
  }
  await source.call(SERVICES.kv.deleteRange, { key: claimKey(parts) });
  return { keys: 0, next: EMPTY_BYTES };
}

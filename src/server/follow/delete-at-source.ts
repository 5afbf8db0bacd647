import { EMPTY_BYTES, keyBytes, keyText } from '../../base/bytes.js';
import { FROM_KEY } from '../../base/key-range.js';
import type {
  DeleteAtSourceRequest,
  DeleteAtSourceResponse,
} from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { claimKey, deleteOperation, putClaim, unchangedSince } from './claims.js';
import { refusal } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { rangeFields } from './followed-keys.js';
import { NAMED_KEYS, NamedKeys } from './named-keys.js';

/** Number of keys that one transaction deletes. Larger ones delay the source's other clients. */
const SLICE_KEYS = 1000;

/** Deletes one slice of the moved keys at the source, but no key that was written there later. */
export async function deleteAtSource(
  parts: FollowParts,
  { dryRun, start }: DeleteAtSourceRequest,
  signal: AbortSignal,
): Promise<DeleteAtSourceResponse> {
  const { member, source } = parts;
  await member.linearizableRead();
  if (!member.following.isPromoted) throw refusal('this cluster is not promoted yet');
  const { clusterId, revision } = await source.position();
  const { state } = member.following;
  if (clusterId !== state.sourceClusterId || revision < state.revision) {
    throw refusal('the source is not the cluster that the keys came from');
  }
  return dryRun ? count(parts, signal) : deleteSlice(parts, start, signal);
}

async function count(
  { member, source, keys }: FollowParts,
  signal: AbortSignal,
): Promise<DeleteAtSourceResponse> {
  const minModRevision = member.following.state.revision + 1;
  const changed = new NamedKeys();
  let total = 0;
  for (const range of keys.moved) {
    const request = {
      ...rangeFields(range),
      minModRevision,
      keysOnly: true,
      limit: NAMED_KEYS + 1,
    };
    const response = await source.range(request, signal);
    for (const { key } of response.kvs) changed.add(keyText(key));
    total += response.count;
  }
  if (changed.count === 0) return { keys: total, next: EMPTY_BYTES };
  throw refusal(
    `these keys were written at the source after the promotion; save what you need, and delete them there first: ${changed.text}`,
  );
}

async function deleteSlice(
  parts: FollowParts,
  start: Buffer,
  signal: AbortSignal,
): Promise<DeleteAtSourceResponse> {
  const { member, source, keys } = parts;
  const from = keyText(start);
  for (const { key, rangeEnd } of keys.moved) {
    if (rangeEnd !== FROM_KEY && rangeEnd <= from) continue;
    const isBegun = from > key;
    const rest = rangeFields({ key: isBegun ? from : key, rangeEnd });
    const { kvs } = await source.range({ ...rest, keysOnly: true, limit: SLICE_KEYS }, signal);
    const last = kvs.at(-1);
    if (last === undefined) continue;
    const slice = { key: rest.key, rangeEnd: keyBytes(`${keyText(last.key)}\0`) };
    const { succeeded, responses } = await source.call(SERVICES.kv.txn, {
      compare: [unchangedSince(slice, member.following.state.revision)],
      success: [deleteOperation(slice), putClaim(parts)],
    });
    const response = responses[0]?.response;
    if (!succeeded || response?.$case !== 'responseDeleteRange') {
      throw refusal('a moved key has just been written at the source');
    }
    return { keys: response.value.deleted, next: slice.rangeEnd };
  }
  await source.call(SERVICES.kv.deleteRange, { key: claimKey(parts) });
  return { keys: 0, next: EMPTY_BYTES };
}

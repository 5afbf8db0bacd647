import { keyBytes } from '../../base/bytes.js';
import { prefixRange } from '../../base/key-range.js';
import { shownKey } from '../../base/shown-key.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import {
  Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  type RequestOp,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { refusal, unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { CLAIM_PREFIX, prefixesText } from './followed-keys.js';

/*
 * Several clusters may follow the same keys, but only one may take them over. A promotion therefore
 * leaves a claim at the source: a key whose value lists the prefixes, one in each line, in base64.
 */

/** Claims name the source, so those that a restore has carried into another cluster do not count. */
function claimsPrefix({ member }: FollowParts): string {
  return `${CLAIM_PREFIX}${member.following.state.sourceClusterId.toString(16)}/`;
}

export function claimKey(parts: FollowParts): Buffer {
  return keyBytes(`${claimsPrefix(parts)}${parts.member.following.state.id.toString(16)}`);
}

export function putClaim(parts: FollowParts): RequestOp {
  const text = parts.keys.prefixes.map((prefix) => prefix.toString('base64')).join('\n');
  const value = PutRequest.create({ key: claimKey(parts), value: Buffer.from(text) });
  return { request: { $case: 'requestPut', value } };
}

export function deleteOperation(range: Partial<DeleteRangeRequest>): RequestOp {
  return { request: { $case: 'requestDeleteRange', value: DeleteRangeRequest.create(range) } };
}

/** A comparison that holds if no key of the range was written after `revision`. */
export function unchangedSince(range: Partial<Compare>, revision: number): Compare {
  return Compare.create({
    ...range,
    target: Compare_CompareTarget.MOD,
    result: Compare_CompareResult.LESS,
    targetUnion: { $case: 'modRevision', value: revision + 1 },
  });
}

/**
 * Checks that no other cluster has taken over any of the keys.
 * @returns the source's revision at which that was so
 */
export async function requireUnclaimed(parts: FollowParts): Promise<number> {
  const { header, kvs } = await parts.source.range(prefixRange(keyBytes(claimsPrefix(parts))));
  for (const { key, value } of kvs) {
    const lines = value.length === 0 ? [] : value.toString().split('\n');
    const prefixes = lines.map((line) => Buffer.from(line, 'base64'));
    if (key.equals(claimKey(parts)) || !parts.keys.overlaps(prefixes)) continue;
    throw refusal(
      `another cluster was promoted for ${prefixesText(prefixes)}; if it is gone, delete the key ${shownKey(key)} at the source`,
    );
  }
  return header?.revision ?? 0;
}

/**
 * Writes the claim, unless claims have changed after `checkedRevision`.
 * @returns the revision of the claim
 */
export async function claim(parts: FollowParts, checkedRevision: number): Promise<number> {
  const writing = parts.source.call(SERVICES.kv.txn, {
    compare: [unchangedSince(prefixRange(keyBytes(claimsPrefix(parts))), checkedRevision)],
    success: [putClaim(parts)],
  });
  const { succeeded, header } = await writing.catch((error: unknown) => {
    if (!isEtcdError(error, 'NoSpace')) throw error;
    throw refusal(
      'the source is full, and cannot record the promotion; run `etcdkit maintain recover-space` on the source, or raise its quota and disarm its alarm',
    );
  });
  if (!succeeded) throw unavailable('another promotion has just changed the source; try again');
  return header?.revision ?? 0;
}

/** Deletes the claim, unless it was written again after `revision`. */
export async function withdrawClaim(parts: FollowParts, revision: number): Promise<void> {
  const key = claimKey(parts);
  await parts.source.call(SERVICES.kv.txn, {
    compare: [unchangedSince({ key }, revision)],
    success: [deleteOperation({ key })],
  });
}

import {
  agreement,
  contradiction,
  type HistoryEvidence,
  type HistoryMatch,
  judgeHistory,
} from '../../base/history-match.js';
import { compareChange } from '../../client/seen-history.js';
import { isEtcdError, type RpcError, unlessCompacted } from '../../protocol/proto/errors.js';
import type { FollowState, SourceChange } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { RangeResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { claimKey } from './claims.js';
import { compareCopy } from './compare-copy.js';
import { unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';

/*
 * The address of the source may lead to a cluster that was restored, or that has started empty. With
 * the same flags it has the same id, and sooner or later it has the old revision. Every step that
 * trusts the source therefore asks here first.
 *
 * If the answer is unknown, only the proven revisions are trusted: the copy is made again, and no key
 * with a later revision is deleted at the source.
 */

const REPLACED = contradiction('the source has another id or a lower revision');

export function otherHistory(): RpcError {
  return unavailable('the source was restored or replaced, and must be copied again');
}

/** Finds out whether the source has the history that was copied from it. */
export async function checkHistory(parts: FollowParts, signal: AbortSignal): Promise<HistoryMatch> {
  const { member, source } = parts;
  const { state, isPromoted } = member.following;
  const { lastChange, latestPuts, revision } = state;
  const hasLogins = member.auth.enabled && !isPromoted;
  if (!continues(state, await source.position())) return judgeHistory(revision, [REPLACED]);
  if (hasLogins && (await hasLostLogins(parts, state)))
    return judgeHistory(revision, [contradiction('the source has lost its users')]);
  const witnesses = lastChange === undefined ? [] : [lastChange, ...latestPuts];
  const evidence = await Promise.all(witnesses.map((each) => findWitness(parts, state, each)));
  // No key has changed between the last change and the revision of the copy.
  if (evidence[0]?.kind === 'agreement') evidence.push(agreement(revision));
  const match = judgeHistory(revision, evidence);
  if (match.kind !== 'unknown') return match;
  const further = isPromoted ? findClaim(parts) : compareAllKeys(parts, revision, signal);
  return judgeHistory(revision, [...evidence, await further]);
}

/** Only this cluster writes its claim, and only into the history that it has copied. */
async function findClaim(parts: FollowParts): Promise<HistoryEvidence> {
  const { kvs } = await parts.source.call(SERVICES.kv.range, { key: claimKey(parts) });
  return kvs[0] && agreement(kvs[0].modRevision);
}

async function compareAllKeys(
  parts: FollowParts,
  revision: number,
  signal: AbortSignal,
): Promise<HistoryEvidence> {
  const comparison = await unlessCompacted(compareCopy(parts, signal));
  if (comparison === undefined) return undefined;
  return comparison.differing === undefined ? agreement(revision) : contradiction('a key differs');
}

/** @throws RpcError Unavailable unless the source certainly has the history that was copied */
export async function requireSameHistory(parts: FollowParts, signal: AbortSignal): Promise<void> {
  const { kind } = await checkHistory(parts, signal);
  if (kind === 'different') throw otherHistory();
  if (kind === 'unknown') {
    throw unavailable('the source has compacted changes that were not copied yet');
  }
}

/**
 * The first step of {@link checkHistory}, in one round trip, for the calls of clients. These also wait
 * for the copy, which grows only after the whole check.
 * @returns false if the source has compacted the change
 * @throws RpcError Unavailable if the source contradicts the last change that was copied
 */
export async function checkLastChange(parts: FollowParts): Promise<boolean> {
  const { state } = parts.member.following;
  if (state.lastChange === undefined) {
    if (!continues(state, await parts.source.position())) throw otherHistory();
    return true;
  }
  const evidence = await findChange(parts, state, state.lastChange);
  if (evidence?.kind === 'contradiction') throw otherHistory();
  return evidence !== undefined;
}

/** Whether a cluster with this id and revision can have all that was copied. */
export function continues(
  state: FollowState,
  position: { readonly clusterId: bigint; readonly revision: number } | undefined,
): boolean {
  return position?.clusterId === state.sourceClusterId && position.revision >= state.revision;
}

/** Users have a history of their own. Disabling the authentication raises its revision. */
async function hasLostLogins({ source }: FollowParts, state: FollowState): Promise<boolean> {
  const { enabled, revision } = await source.authStatus();
  return !enabled && revision !== undefined && revision <= state.sourceAuthRevision;
}

async function findWitness(
  parts: FollowParts,
  state: FollowState,
  witness: SourceChange,
): Promise<HistoryEvidence> {
  const evidence = await findChange(parts, state, witness);
  if (evidence?.kind !== 'agreement' || !witness.isDelete) return evidence;
  // A history that never had the key lacks it too.
  const request = { key: witness.key, revision: witness.revision - 1, countOnly: true };
  const before = await unlessCompacted(parts.source.call(SERVICES.kv.range, request));
  return before?.count === 1 ? evidence : undefined;
}

/** @param change the last one of its key, up to the revision of the copy */
async function findChange(
  { source }: FollowParts,
  state: FollowState,
  change: SourceChange,
): Promise<HistoryEvidence> {
  const read = (revision: number) => source.call(SERVICES.kv.range, { key: change.key, revision });
  let then: RangeResponse | undefined;
  try {
    then = await unlessCompacted(read(state.revision));
  } catch (error) {
    if (isEtcdError(error, 'FutureRev')) return REPLACED;
    throw error;
  }
  const { header, kvs } = then ?? (await read(0));
  if (!continues(state, header)) return REPLACED;
  const [after] = kvs;
  const isLater = then === undefined;
  if (change.isDelete && after === undefined && !isLater) return agreement(change.revision);
  const checksum = change.isDelete ? undefined : change.checksum;
  return compareChange({ ...change, checksum }, { revision: state.revision, after, isLater });
}

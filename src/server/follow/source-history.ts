import { isEtcdError, type RpcError, unlessCompacted } from '../../protocol/proto/errors.js';
import type { FollowState, SourceChange } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { RangeResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { claimKey } from './claims.js';
import { compareCopy } from './compare-copy.js';
import { unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { sourceChange } from './witnesses.js';

/*
 * The address of the source may lead to a cluster that was restored, or that has started empty. With
 * the same flags it has the same id, and sooner or later it has the old revision. Every step that
 * trusts the source therefore asks here first.
 */

export interface SourceHistory {
  /** `unknown`: the source has compacted what would show it. */
  readonly kind: 'same' | 'other' | 'unknown';
  /** Up to this revision, the source certainly has the history that was copied. */
  readonly provenRevision: number;
}

/** What the source says about one witness. */
type Finding = 'confirmed' | 'contradicted' | 'gone';

const OTHER: SourceHistory = { kind: 'other', provenRevision: 0 };

export function otherHistory(): RpcError {
  return unavailable('the source was restored or replaced, and must be copied again');
}

/** Finds out whether the source has the history that was copied from it. */
export async function checkHistory(
  parts: FollowParts,
  signal: AbortSignal,
): Promise<SourceHistory> {
  const { member, source } = parts;
  const { state, isPromoted } = member.following;
  const { lastChange, latestPuts, revision } = state;
  const hasLogins = member.auth.enabled && !isPromoted;
  if (!continues(state, await source.position())) return OTHER;
  if (hasLogins && (await hasLostLogins(parts, state))) return OTHER;
  const witnesses = lastChange === undefined ? [] : [lastChange, ...latestPuts];
  const findings = await Promise.all(witnesses.map((each) => findWitness(parts, state, each)));
  if (findings.includes('contradicted')) return OTHER;
  const same: SourceHistory = { kind: 'same', provenRevision: revision };
  if (revision <= 1 || findings[0] === 'confirmed') return same;
  const confirmed = witnesses.filter((_, at) => findings[at] === 'confirmed');
  const proofs = confirmed.map((each) => each.revision);
  if (isPromoted) {
    // Only this cluster writes its claim, and only into the history that it has copied.
    const { kvs } = await source.call(SERVICES.kv.range, { key: claimKey(parts) });
    proofs.push(...kvs.map(({ modRevision }) => modRevision));
  } else {
    const comparison = await unlessCompacted(compareCopy(parts, signal));
    if (comparison !== undefined) return comparison.differing === undefined ? same : OTHER;
  }
  const provenRevision = Math.max(0, ...proofs);
  return provenRevision >= revision ? same : { kind: 'unknown', provenRevision };
}

/** @throws RpcError Unavailable unless the source certainly has the history that was copied */
export async function requireSameHistory(parts: FollowParts, signal: AbortSignal): Promise<void> {
  const { kind } = await checkHistory(parts, signal);
  if (kind === 'other') throw otherHistory();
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
  const finding = await findChange(parts, state, state.lastChange);
  if (finding === 'contradicted') throw otherHistory();
  return finding === 'confirmed';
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
): Promise<Finding> {
  const finding = await findChange(parts, state, witness);
  if (finding !== 'confirmed' || !witness.isDelete) return finding;
  // A history that never had the key lacks it too.
  const request = { key: witness.key, revision: witness.revision - 1, countOnly: true };
  const before = await unlessCompacted(parts.source.call(SERVICES.kv.range, request));
  return before?.count === 1 ? 'confirmed' : 'gone';
}

/** @param change the last one of its key, up to the revision of the copy */
async function findChange(
  { source }: FollowParts,
  state: FollowState,
  change: SourceChange,
): Promise<Finding> {
  const read = (revision: number) => source.call(SERVICES.kv.range, { key: change.key, revision });
  let then: RangeResponse | undefined;
  try {
    then = await unlessCompacted(read(state.revision));
  } catch (error) {
    if (isEtcdError(error, 'FutureRev')) return 'contradicted';
    throw error;
  }
  const { header, kvs } = then ?? (await read(0));
  const [kv] = kvs;
  if (!continues(state, header)) return 'contradicted';
  // After a compaction, only a key that has not changed since can tell.
  if (then === undefined && (kv === undefined || kv.modRevision > state.revision)) return 'gone';
  if (kv === undefined) return change.isDelete ? 'confirmed' : 'contradicted';
  const { revision, checksum } = sourceChange(kv, false);
  const isSame = !change.isDelete && revision === change.revision && checksum === change.checksum;
  return isSame ? 'confirmed' : 'contradicted';
}

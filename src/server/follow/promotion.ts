import { errorMessage } from '../../base/errors.js';
import { formatGoMillis } from '../../base/go-format.js';
import { pause } from '../../base/platform/time/pause.js';
import { shownKey } from '../../base/shown-key.js';
import { MAX_QUIET_MILLIS } from '../../protocol/proto/follow-methods.js';
import {
  type Hold,
  type PromoteRequest,
  PromoteResponse,
} from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { Lease } from '../../protocol/proto/gen/leasepb/lease.js';
import { leaseOf } from '../../protocol/proto/hot/key-value.js';
import type { Revision } from '../../storage/mvcc/types.js';
import { claim, requireUnclaimed, withdrawClaim } from './claims.js';
import { compareCopy } from './compare-copy.js';
import { outdate } from './copier.js';
import { reasonOf, refusal, unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import type { Forwarder } from './forwarder.js';
import { LeaseEnds } from './lease-ends.js';
import { keysOfLeases, NamedKeys } from './named-keys.js';
import { checkHistory, requireSameHistory } from './source-history.js';
import { copyUsers } from './source-users.js';

/**
 * After a disaster the revision is raised by this much, above any that clients can have seen. It is
 * the number that Kubernetes' documentation uses for `snapshot restore --bump-revision`.
 */
const REVISION_BUMP = 1_000_000_000;
/** How long a promotion waits for the members' reports, in ms. */
const DRAIN_MILLIS = 2000;
/** With more leases than this, each begins its full TTL again, as after an election. */
const MAX_TIMED_LEASES = 256;
const SCANNED = { events: 2000, bytes: 4 * 1024 * 1024 };

/** The writes and renewals that went through the members of this cluster. */
interface Forwarded {
  readonly revisions: Set<number>;
  readonly leases: Set<bigint>;
}

/** Makes a following cluster independent. Any member can do this. */
export async function promote(
  parts: FollowParts,
  forwarder: Forwarder,
  { sourceIsLost, quietMillis }: PromoteRequest,
  signal: AbortSignal,
): Promise<PromoteResponse> {
  const { member, logger } = parts;
  const { following } = member;
  if (quietMillis > MAX_QUIET_MILLIS) {
    throw refusal(`the quiet time may be at most ${formatGoMillis(MAX_QUIET_MILLIS)}`);
  }
  const responseOf = (fields: Partial<PromoteResponse>): PromoteResponse =>
    PromoteResponse.create({
      ...fields,
      sourceRevision: following.state.revision,
      revision: member.store.currentRevision,
    });
  await member.linearizableRead();
  if (following.isPromoted) return responseOf({ wasPromotedBefore: true });
  forwarder.requireCopy();
  try {
    const done = await (sourceIsLost
      ? takeOver(parts, signal)
      : handOver(parts, forwarder, quietMillis, signal));
    logger.info('promoted this cluster', { 'source-revision': following.state.revision });
    return responseOf(done);
  } catch (error) {
    if (following.isPromoted) return responseOf({ wasPromotedBefore: true });
    throw error;
  }
}

async function takeOver(
  parts: FollowParts,
  signal: AbortSignal,
): Promise<Partial<PromoteResponse>> {
  const { source, log, logger } = parts;
  const [history, signOfLife] = await Promise.all([
    checkHistory(parts, signal).then(
      ({ kind }) => ({ kind, problem: 'it was restored or replaced' }),
      (error: unknown) => ({ kind: undefined, problem: reasonOf(error) }),
    ),
    source.signOfLife(),
  ]);
  signal.throwIfAborted();
  if (history.kind === 'same' || history.kind === 'unknown') {
    throw refusal('the source answers; stop it, or promote without --source-is-lost');
  }
  // A source that refuses this cluster may well serve others.
  if (history.kind === undefined && signOfLife !== undefined) {
    throw refusal(
      `the source still runs (${signOfLife}), although this cluster cannot follow it: ${history.problem}; stop its members, or repair the access and promote without --source-is-lost`,
    );
  }
  logger.warn('the source is taken as lost', { error: history.problem });
  await log.require({
    $case: 'promote',
    value: { hold: 0n, leases: [], revisionBump: REVISION_BUMP },
  });
  return {};
}

/** Everything that grows with the data is done before the writes are held. */
async function handOver(
  parts: FollowParts,
  forwarder: Forwarder,
  quietMillis: number,
  signal: AbortSignal,
): Promise<Partial<PromoteResponse>> {
  const { member, source, log, clock } = parts;
  const { following } = member;
  await forwarder.catchUp(signal);
  const { copy } = following.state;
  await requireSameHistory(parts, signal);
  const checkedRevision = await requireUnclaimed(parts);
  const { keys: comparedKeys, differing } = await compareCopy(parts, signal);
  if (differing !== undefined) {
    const reason = `the copy differs from the source at the key ${shownKey(differing)}`;
    await outdate(parts, copy, reason);
    throw refusal(`${reason}; the keys are being copied again`);
  }
  await copyUsers(parts, signal, true);
  const known = await source.leases(await source.leaseIds());
  const ends = new LeaseEnds(source);
  const withKeys = quietMillis === 0 ? [] : member.lessor.list().map(({ id }) => id);
  await ends.look(withKeys);
  await forwarder.catchUp(signal);
  const hold = { id: log.newId(), afterRevision: following.state.revision };
  await pause(quietMillis, { clock, signal });
  const renewed = (await ends.look(withKeys)).flatMap(({ id, wasRenewed }) =>
    wasRenewed ? id : [],
  );
  signal.throwIfAborted();
  const started = clock.monotonicMillis();
  let claimed: number | undefined;
  try {
    const forwarded = await holdWrites(parts, hold);
    const [leases] = await Promise.all([currentLeases(parts, known), forwarder.catchUp()]);
    const others = new OtherWriters(parts, hold.afterRevision, forwarded.revisions, leases);
    await others.refuseAny();
    refuseOtherRenewals(parts, renewed, forwarded);
    claimed = await claim(parts, checkedRevision);
    await log.untilCopied(claimed);
    await forwarder.requireHistory();
    await others.refuseAny();
    const isCompared = following.state.copy === copy && following.state.revision >= claimed;
    const value = { hold: hold.id, leases, revisionBump: 0 };
    if (!isCompared || !(await log.propose({ $case: 'promote', value }))) {
      throw unavailable('the promotion was interrupted; try again');
    }
    return { comparedKeys, heldMillis: Math.ceil(clock.monotonicMillis() - started) };
  } catch (error) {
    await giveUp(parts, hold, claimed);
    throw error;
  }
}

/** Ends the hold. Once it has ended without a promotion, none can follow from it. */
async function giveUp(parts: FollowParts, hold: Hold, claimed: number | undefined): Promise<void> {
  const { member, log, logger } = parts;
  try {
    if (member.following.isPromoted) return;
    await log.propose({ $case: 'release', value: hold.id });
    if (claimed !== undefined && !member.following.isPromoted) await withdrawClaim(parts, claimed);
  } catch (error) {
    logger.warn('failed to undo a promotion', { error: errorMessage(error) });
  }
}

/**
 * Stops the members from forwarding writes. A member that does not report cannot cause a lost
 * write, because it acknowledges only what the copy contains.
 */
async function holdWrites({ member, log, clock }: FollowParts, hold: Hold): Promise<Forwarded> {
  const { following, cluster, transport } = member;
  const isConnected = (id: bigint): boolean =>
    id === cluster.localMemberId || transport.activeSince(id) !== undefined;
  const awaited = new Set(
    cluster
      .members()
      .filter(({ isLearner }) => !isLearner)
      .map(({ id }) => id)
      .filter(isConnected),
  );
  const forwarded: Forwarded = { revisions: new Set(), leases: new Set() };
  const reported = new AbortController();
  const stopListening = following.onDrained(({ hold: id, memberId, revisions, leases }) => {
    if (id !== hold.id) return;
    for (const revision of revisions) forwarded.revisions.add(revision);
    for (const lease of leases) forwarded.leases.add(lease);
    if (awaited.delete(memberId) && awaited.size === 0) reported.abort();
  });
  try {
    if (!(await log.propose({ $case: 'hold', value: hold }))) {
      throw unavailable('another promotion is under way');
    }
    await pause(DRAIN_MILLIS, { clock, signal: reported.signal });
    return forwarded;
  } finally {
    stopListening();
  }
}

/**
 * Returns all leases of the source. A client may hold one that has no followed key yet.
 * @param known were read before the hold, and may have been renewed since
 */
async function currentLeases({ source }: FollowParts, known: readonly Lease[]): Promise<Lease[]> {
  const ids = await source.leaseIds();
  if (ids.length <= MAX_TIMED_LEASES) return source.leases(ids);
  const ttls = new Map(known.map(({ ID, TTL }) => [ID, TTL]));
  const old = ids.flatMap((ID) => {
    const TTL = ttls.get(ID);
    return TTL === undefined ? [] : [{ ID, TTL, RemainingTTL: 0 }];
  });
  return [...old, ...(await source.leases(ids.filter((id) => !ttls.has(id))))];
}

/** A client that renews its lease at the source would go on believing that it holds its lock. */
function refuseOtherRenewals(
  { member }: FollowParts,
  renewed: readonly bigint[],
  forwarded: Forwarded,
): void {
  const others = renewed.filter((id) => !forwarded.leases.has(id));
  const { count, text } = keysOfLeases(member.lessor, others);
  if (count === 0) return;
  throw refusal(`other clients still renew the leases of these keys at the source: ${text}`);
}

/** Finds the changes of moved keys that did not go through this cluster. */
class OtherWriters {
  readonly #parts: FollowParts;
  readonly #forwarded: ReadonlySet<number>;
  readonly #leases: ReadonlySet<bigint>;
  #next: Revision;

  constructor(
    parts: FollowParts,
    after: number,
    forwarded: ReadonlySet<number>,
    leases: readonly Lease[],
  ) {
    this.#parts = parts;
    this.#forwarded = forwarded;
    this.#leases = new Set(leases.map(({ ID }) => ID));
    this.#next = { main: after + 1, sub: 0 };
  }

  /** Examines the changes since the last call. */
  async refuseAny(): Promise<void> {
    const { member, keys, clock } = this.#parts;
    const { store } = member;
    const found = new NamedKeys();
    const last = store.currentRevision;
    while (this.#next.main <= last) {
      if (this.#next.main <= store.compactRevision) {
        throw unavailable('a compaction has interrupted the promotion; try again');
      }
      const { events, next } = store.eventsFrom(this.#next, SCANNED);
      for (const { key, modRevision, isDelete } of events) {
        if (!keys.isMoved(key) || this.#forwarded.has(modRevision)) continue;
        const previous = isDelete ? store.keyValueAt(key, modRevision - 1) : undefined;
        const lease = previous === undefined ? 0n : leaseOf(previous);
        const hasExpired = lease !== 0n && !this.#leases.has(lease);
        if (!hasExpired) found.add(key);
      }
      this.#next = next;
      if (next.main <= last) await new Promise<void>((resolve) => clock.defer(resolve));
    }
    if (found.count === 0) return;
    throw refusal(`other clients still write these keys at the source: ${found.text}`);
  }
}

import type { LogFields } from '../../base/logger.js';
import type { KeyValueHash } from '../../storage/mvcc/kv-hasher.js';
import { formatId } from '../membership/member.js';
import type { PeerHash } from '../ports/peer-calls.js';

/** The hash that another member reported. */
export interface PeerAnswer {
  readonly id: bigint;
  /** Undefined if the member did not answer. */
  readonly hash: PeerHash | undefined;
}

/** An inconsistency between members. */
export interface Finding {
  /** The member whose data are assumed to be wrong. */
  readonly memberId: bigint;
  readonly message: string;
  readonly fields: LogFields;
}

export interface PeriodicComparison {
  readonly localMemberId: bigint;
  /** This member's hash before the other members were asked for theirs. */
  readonly before: KeyValueHash;
  /** The hashes of the other members at the same revision. */
  readonly peers: readonly PeerAnswer[];
  /** This member's hash after all answers and a linearizable read. */
  readonly after: KeyValueHash;
  /** This member's current revision at the time of `after`. */
  readonly revision: number;
  /**
   * Whether equal data are guaranteed to have equal hashes. If not, only revisions are compared.
   */
  readonly areHashesComparable: boolean;
}

/**
 * Evaluates the periodic check of a leader: no member may have a higher current or compacted
 * revision than the leader, and members with the same compacted revision must have the same hash
 * (etcd: server/etcdserver/corrupt.go).
 */
export function periodicFindings(comparison: PeriodicComparison): Finding[] {
  const findings: Finding[] = [];
  const own = ownFinding(comparison);
  if (own !== undefined) findings.push(own);
  for (const { id, hash } of comparison.peers) {
    if (hash !== undefined) findings.push(...peerFindings(comparison, id, hash));
  }
  return findings;
}

function ownFinding({
  localMemberId,
  before,
  after,
  areHashesComparable,
}: PeriodicComparison): Finding | undefined {
  const isSameState =
    after.revision === before.revision && after.compactRevision === before.compactRevision;
  if (!areHashesComparable || !isSameState || after.hash === before.hash) return undefined;
  return {
    memberId: localMemberId,
    message: 'found hash mismatch',
    fields: {
      'revision-1': before.revision,
      'compact-revision-1': before.compactRevision,
      'hash-1': before.hash,
      'revision-2': after.revision,
      'compact-revision-2': after.compactRevision,
      'hash-2': after.hash,
    },
  };
}

function* peerFindings(
  { before, after, revision, areHashesComparable }: PeriodicComparison,
  id: bigint,
  peer: PeerHash,
): Generator<Finding> {
  const finding = (message: string, fields: LogFields): Finding => ({
    memberId: id,
    message,
    fields: { ...fields, 'follower-peer-id': formatId(id) },
  });
  if (peer.revision > revision) {
    yield finding("revision from follower must be less than or equal to leader's", {
      'leader-revision': revision,
      'follower-revision': peer.revision,
    });
  }
  if (peer.compactRevision > after.compactRevision) {
    yield finding("compact revision from follower must be less than or equal to leader's", {
      'leader-compact-revision': after.compactRevision,
      'follower-compact-revision': peer.compactRevision,
    });
  }
  const isSameState = peer.compactRevision === before.compactRevision;
  if (areHashesComparable && isSameState && peer.hash !== before.hash) {
    yield finding('same compact revision then hashes must match', {
      'leader-compact-revision': before.compactRevision,
      'leader-hash': before.hash,
      'follower-compact-revision': peer.compactRevision,
      'follower-hash': peer.hash,
    });
  }
}

/** The result of comparing the members' hashes of one compaction. */
export type CompactionVerdict =
  | {
      readonly kind: 'equal';
      /** Whether all members took part in the comparison. */
      readonly isComplete: boolean;
    }
  | {
      readonly kind: 'different';
      /**
       * The members whose hash differs from the majority's hash. Undefined if there is no majority,
       * so that it is unknown which members are wrong.
       */
      readonly wrong: readonly bigint[] | undefined;
    };

/** Returns why a member's hash can't be compared; undefined if it can. */
export function whyNotCompared(
  own: Pick<KeyValueHash, 'compactRevision'>,
  { hash }: PeerAnswer,
): string | undefined {
  if (hash === undefined) return 'no response';
  if (hash.compactRevision === own.compactRevision) return undefined;
  return `the peer's CompactRevision ${hash.compactRevision} doesn't match leader's CompactRevision ${own.compactRevision}`;
}

/**
 * Compares this member's hash of a compaction with the other members' hashes (etcd:
 * server/etcdserver/corrupt.go).
 */
export function compactionVerdict(
  localMemberId: bigint,
  own: Pick<KeyValueHash, 'hash' | 'compactRevision'>,
  peers: readonly PeerAnswer[],
): CompactionVerdict {
  const membersByHash = new Map<number, bigint[]>([[own.hash, [localMemberId]]]);
  let compared = 0;
  for (const peer of peers) {
    if (peer.hash === undefined || whyNotCompared(own, peer) !== undefined) continue;
    compared++;
    const members = membersByHash.get(peer.hash.hash) ?? [];
    members.push(peer.id);
    membersByHash.set(peer.hash.hash, members);
  }
  if (membersByHash.size === 1) return { kind: 'equal', isComplete: compared === peers.length };
  // The quorum is a majority of all members, including members that did not answer.
  const quorum = Math.floor((peers.length + 1) / 2) + 1;
  const groups = [...membersByHash.values()];
  const right = groups.find((members) => members.length >= quorum);
  if (right === undefined) return { kind: 'different', wrong: undefined };
  return { kind: 'different', wrong: groups.filter((members) => members !== right).flat() };
}

import { DecodeError } from '../../protocol/proto/decode-error.js';
import { Metadata } from '../../protocol/proto/gen/etcdserverpb/etcdserver.js';
import { HardState as WireHardState } from '../../protocol/proto/gen/raftpb/raft.js';
import { Snapshot as WireSnapshot } from '../../protocol/proto/gen/walpb/record.js';
import { decodeEntry, type EntryFields } from '../../protocol/proto/hot/entry.js';
import { bigintVarintSize, varintSize } from '../../protocol/proto/wire/varint.js';
import { type ConfState, confStateFromWire, confStateToWire } from '../conf-state.js';

/** Record types, with the numbers that represent them on disk (etcd: server/storage/wal/wal.go). */
export const RecordType = { Metadata: 1, Entry: 2, State: 3, Crc: 4, Snapshot: 5 } as const;

/** The highest entry type: 0 is Normal, 1 ConfChange, 2 ConfChangeV2. */
const MAX_ENTRY_TYPE = 2;

/** Raft's term, vote and commit index. `vote` is 0 if the member did not vote in `term`. */
export interface HardState {
  readonly term: number;
  readonly vote: bigint;
  readonly commit: number;
}

export const EMPTY_HARD_STATE: HardState = { term: 0, vote: 0n, commit: 0 };

/** Records that the state up to `index` was saved in a snapshot. */
export interface SnapshotRecord {
  readonly index: number;
  readonly term: number;
  /**
   * Undefined in the first record of a log, whose index and term are 0, and in all records written
   * by etcd 3.4.
   */
  readonly confState: ConfState | undefined;
}

/** The member that the log belongs to, as stored in the metadata records. */
export interface WalIdentity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

export function isEmptyHardState(state: HardState): boolean {
  return state.term === 0 && state.vote === 0n && state.commit === 0;
}

/**
 * Length of an encoded hard state. All three fields are always written, even if they are zero, as
 * in etcd.
 */
export function hardStateBytes(state: HardState): number {
  return 3 + varintSize(state.term) + bigintVarintSize(state.vote) + varintSize(state.commit);
}

/**
 * Decodes a hard state and rejects data that is not a valid hard state. The CRC of a record does
 * not cover its type, so a record with a damaged type would otherwise be misread.
 *
 * @throws DecodeError
 */
export function decodeHardState(bytes: Uint8Array): HardState {
  const { term = 0, vote = 0n, commit = 0 } = WireHardState.decode(bytes);
  const state = { term, vote, commit };
  if (term === 0 || bytes.length !== hardStateBytes(state)) {
    throw new DecodeError('not a hard state', 0);
  }
  return state;
}

/** @throws DecodeError */
export function decodeLogEntry(bytes: Uint8Array): EntryFields {
  const entry = decodeEntry(bytes);
  const { type, term, index } = entry;
  if (index === 0 || term === 0 || type < 0 || type > MAX_ENTRY_TYPE) {
    throw new DecodeError('not an entry', 0);
  }
  return entry;
}

/**
 * Encodes a snapshot record. Index and term are always written, even if they are zero, as in etcd.
 */
export function encodeSnapshotRecord(snapshot: SnapshotRecord): Buffer {
  const { index, term, confState } = snapshot;
  return WireSnapshot.encode({
    index,
    term,
    confState: confState === undefined ? undefined : confStateToWire(confState),
  }).finish();
}

/** @throws DecodeError */
export function decodeSnapshotRecord(bytes: Uint8Array): SnapshotRecord {
  const { index = 0, term = 0, confState } = WireSnapshot.decode(bytes);
  return {
    index,
    term,
    confState: confState === undefined ? undefined : confStateFromWire(confState),
  };
}

export function encodeWalIdentity(identity: WalIdentity): Buffer {
  return Metadata.encode({ NodeID: identity.memberId, ClusterID: identity.clusterId }).finish();
}

/** @throws DecodeError */
export function decodeWalIdentity(metadata: Uint8Array): WalIdentity {
  const { NodeID = 0n, ClusterID = 0n } = Metadata.decode(metadata);
  return { memberId: NodeID, clusterId: ClusterID };
}

import { EMPTY_BYTES } from '../../base/bytes.js';
import { crc32c } from '../../base/crc32c.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { Snapshot as WireSnapshot } from '../../protocol/proto/gen/raftpb/raft.js';
import { snapshot as SnapshotEnvelope } from '../../protocol/proto/gen/snappb/snap.js';
import { type ConfState, confStateFromWire, confStateToWire } from '../conf-state.js';
import { hex16 } from '../wal/segment-name.js';
import { SnapError } from './snap-error.js';

/** The contents of a `.snap` file. */
export interface RaftSnapshot {
  /** The cluster membership in the JSON format of etcd's v2 store; see v2-store-json.ts. */
  readonly data: Buffer;
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

const EMPTY_WIRE_CONF_STATE = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: undefined,
};

/**
 * Encodes a `.snap` file: a CRC-32C and the encoded raftpb.Snapshot (etcd:
 * server/etcdserver/api/snap/snapshotter.go).
 */
export function encodeSnapshotFile(snapshot: RaftSnapshot): Buffer {
  const { data, index, term, confState } = snapshot;
  const metadata = { confState: confStateToWire(confState), index, term };
  const body = WireSnapshot.encode({ data, metadata }).finish();
  return SnapshotEnvelope.encode({ crc: crc32c(body), data: body }).finish();
}

/** @throws {SnapError} empty, crc-mismatch, undecodable */
export function decodeSnapshotFile(bytes: Uint8Array, file?: string): RaftSnapshot {
  if (bytes.length === 0) throw new SnapError('empty', 'snap: empty snapshot', file);
  const { crc = 0, data: body = EMPTY_BYTES } = decode(SnapshotEnvelope, bytes, file);
  if (crc === 0 || body.length === 0) throw new SnapError('empty', 'snap: empty snapshot', file);
  if (crc32c(body) !== crc) throw new SnapError('crc-mismatch', 'snap: crc mismatch', file);
  const { data = EMPTY_BYTES, metadata } = decode(WireSnapshot, body, file);
  const { index = 0, term = 0, confState = EMPTY_WIRE_CONF_STATE } = metadata ?? {};
  return { data, index, term, confState: confStateFromWire(confState) };
}

function decode<T>(codec: { decode(bytes: Uint8Array): T }, bytes: Uint8Array, file?: string): T {
  try {
    return codec.decode(bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new SnapError('undecodable', `snap: cannot decode: ${error.message}`, file, error);
  }
}

/** Returns `<term>-<index>.snap` in hexadecimal. The names sort by term, then by index. */
export function snapshotFileName(term: number, index: number): string {
  return `${hex16(term)}-${hex16(index)}.snap`;
}

/** The format of a snapshot's database: that of etcd, or a copy of an etcdkit member's own file. */
export type DatabaseFormat = 'bbolt' | 'lmdb';

export const DATABASE_SUFFIXES: Readonly<Record<DatabaseFormat, string>> = {
  bbolt: '.snap.db',
  lmdb: '.snap.lmdb',
};

/** Returns the name of the database that a leader sent with a snapshot. */
export function snapshotDatabaseName(index: number, format: DatabaseFormat = 'bbolt'): string {
  return hex16(index) + DATABASE_SUFFIXES[format];
}

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { DecodeError } from '../../../src/protocol/proto/decode-error.js';
import { Metadata, Request } from '../../../src/protocol/proto/gen/etcdserverpb/etcdserver.js';
import { InternalRaftRequest } from '../../../src/protocol/proto/gen/etcdserverpb/raft_internal.js';
import {
  ConfChange,
  Entry,
  HardState,
  Snapshot,
} from '../../../src/protocol/proto/gen/raftpb/raft.js';
import { snapshot as SnapshotFrame } from '../../../src/protocol/proto/gen/snappb/snap.js';
import {
  Record,
  Snapshot as SnapshotRecord,
} from '../../../src/protocol/proto/gen/walpb/record.js';
import { decodeEntry } from '../../../src/protocol/proto/hot/entry.js';
import {
  decodeInternalRaftRequest,
  encodeInternalRequest,
} from '../../../src/protocol/proto/hot/internal-request.js';
import { decodeRecord } from '../../../src/protocol/proto/hot/record.js';
import type { MessageCodec } from '../../../src/protocol/proto/wire/message.js';
import { unpackRealEtcd } from '../../support/recorded-directory.js';
import { tempDir } from '../../support/temp-dir.js';

async function memberFile(version: string, file: string): Promise<Buffer> {
  return readFileSync(join(unpackRealEtcd(version, await tempDir()), 'member', file));
}

/** Returns the records of a segment without their frames. */
function* frames(wal: Buffer): Generator<Buffer> {
  for (let offset = 0; offset + 8 <= wal.length;) {
    const length = wal.readUInt32LE(offset);
    const top = wal.readUInt32LE(offset + 4);
    if (length === 0 && top === 0) {
      return;
    }
    yield wal.subarray(offset + 8, offset + 8 + length);
    offset += 8 + length + (top >>> 31 === 1 ? (top >>> 24) & 7 : 0);
  }
}

function expectRoundTrip<T>(codec: MessageCodec<T>, bytes: Buffer): T {
  const message = codec.decode(bytes);
  expect(codec.encode(message).finish().equals(bytes)).toBe(true);
  return message;
}

/** Checks the data of a normal entry and returns what it contains. */
function checkPayload(data: Buffer): string {
  let request: ReturnType<typeof decodeInternalRaftRequest>;
  try {
    request = decodeInternalRaftRequest(data);
  } catch (error) {
    expect(error).toBeInstanceOf(DecodeError);
    return `v2 ${expectRoundTrip(Request, data).Method}`;
  }
  expectRoundTrip(InternalRaftRequest, data);
  const { header, kind } = request;
  if (header !== undefined && kind !== undefined) {
    expect(encodeInternalRequest(header, kind, request.request).equals(data)).toBe(true);
  }
  return String(kind);
}

describe.each(['3.4.23', '3.5.30'])('the log of a real etcd server, v%s', (version) => {
  it('is decoded and encoded without any difference', async () => {
    const held = new Set<string>();
    const types = new Set<number>();
    const wal = await memberFile(version, 'wal/0000000000000000-0000000000000000.wal');
    for (const frame of frames(wal)) {
      const record = decodeRecord(frame);
      expectRoundTrip(Record, frame);
      types.add(record.type);
      if (record.type === 1) {
        expectRoundTrip(Metadata, record.data);
      } else if (record.type === 2) {
        const entry = decodeEntry(record.data);
        const { Type, Term, Index, Data } = expectRoundTrip(Entry, record.data);
        expect(entry).toEqual({
          type: Type,
          term: Term,
          index: Index,
          data: Data ?? Buffer.alloc(0),
        });
        if (entry.type === 1) {
          expectRoundTrip(ConfChange, entry.data);
        } else if (entry.data.length > 0) {
          held.add(checkPayload(entry.data));
        }
      } else if (record.type === 3) {
        expectRoundTrip(HardState, record.data);
      } else if (record.type === 5) {
        expectRoundTrip(SnapshotRecord, record.data);
      }
    }
    expect([...types].sort()).toEqual([1, 2, 3, 4, 5]);
    expect([...held]).toEqual(expect.arrayContaining(['v2 PUT', 'put', 'txn', 'leaseGrant']));
  });

  it('contains a snapshot that can be decoded', async () => {
    const file = await memberFile(version, 'snap/0000000000000002-00000000000000c9.snap');
    const frame = expectRoundTrip(SnapshotFrame, file);
    const { metadata } = expectRoundTrip(Snapshot, frame.data ?? Buffer.alloc(0));
    expect(metadata).toMatchObject({ index: 0xc9, term: 2 });
    expect(metadata?.confState?.voters).toHaveLength(1);
  });
});

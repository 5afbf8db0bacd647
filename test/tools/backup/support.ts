import { createHash } from 'node:crypto';
import type { SnapshotSource } from '../../../src/tools/backup/snapshot-source.js';
import { bboltImage, keyRow } from '../files/support.js';

/** Returns a snapshot with this number of keys, each with its own revision. */
export function snapshotImage(keys: number): Buffer {
  const rows = Array.from({ length: keys }, (_, index) =>
    keyRow({ main: index + 2, key: `key-${index}`, value: `value-${index}` }),
  );
  const image = bboltImage({ key: rows, meta: [] });
  return Buffer.concat([image, createHash('sha256').update(image).digest()]);
}

/** Returns a fake member that sends `snapshot` in pieces. */
export function sourceOf(snapshot: Buffer, pieceBytes = 4096): SnapshotSource {
  return {
    clusterId: 0xcn,
    memberId: 0xan,
    serverVersion: '3.7.1',
    raftTerm: 7,
    async *snapshot() {
      for (let at = 0; at < snapshot.length; at += pieceBytes) {
        const blob = snapshot.subarray(at, at + pieceBytes);
        yield { blob, remainingBytes: snapshot.length - at - blob.length };
      }
    },
  };
}

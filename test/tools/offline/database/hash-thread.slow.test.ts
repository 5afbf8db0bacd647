import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { provesTrailingHash } from '../../../../src/tools/offline/database/hash-thread.js';
import {
  SnapshotChecksumError,
  snapshotStatus,
} from '../../../../src/tools/offline/snapshots/snapshot-status.js';
import { binaryPath } from '../../../support/binary.js';
import { tempDir } from '../../../support/temp-dir.js';
import { bboltImage } from '../support.js';

/** The compiled worker program. */
const program = new URL('../dist/tools/hash-worker.js', pathToFileURL(binaryPath('etcdctl')));
const never = new AbortController().signal;

async function snapshot(change: (bytes: Buffer) => Buffer = (bytes) => bytes): Promise<string> {
  const image = bboltImage({ meta: [[Buffer.from('key'), Buffer.alloc(3_000_000, 1)]] });
  const hash = createHash('sha256').update(image).digest();
  const path = join(await tempDir(), 'snapshot.db');
  await writeFile(path, change(Buffer.concat([image, hash])));
  return path;
}

const flipped = (bytes: Buffer): Buffer => {
  bytes.writeUInt8(0xff, bytes.length - 100);
  return bytes;
};

describe('the thread that checks the hash of a snapshot', () => {
  it('returns true for a correct hash', async () => {
    expect(await provesTrailingHash(program, await snapshot(), never)).toBe(true);
  });

  it.each([
    ['a wrong hash', () => snapshot(flipped)],
    ['no hash', () => snapshot((bytes) => bytes.subarray(0, -32))],
    ['a truncated file', () => snapshot((bytes) => bytes.subarray(0, -40))],
    ['no file', async () => join(await tempDir(), 'none.db')],
  ])('returns false for %s', async (_, path) => {
    expect(await provesTrailingHash(program, await path(), never)).toBe(false);
  });

  it('returns false if it is terminated or cannot start', async () => {
    const path = await snapshot();
    const ended = new AbortController();
    const proof = provesTrailingHash(program, path, ended.signal);
    ended.abort();
    expect(await proof).toBe(false);
    expect(await provesTrailingHash(program, path, ended.signal)).toBe(false);
    const none = new URL('../dist/tools/none.js', program);
    expect(await provesTrailingHash(none, path, never)).toBe(false);
  });

  it('lets the snapshot reader report a wrong hash', async () => {
    const provesHash = (path: string, _bytes: number, signal: AbortSignal) =>
      provesTrailingHash(program, path, signal);
    const sound = await snapshot();
    expect(await snapshotStatus(nodeFs, sound, { provesHash })).toEqual(
      await snapshotStatus(nodeFs, sound),
    );
    const damaged = await snapshot((bytes) => {
      bytes.writeUInt8(0xff, bytes.length - 1);
      return bytes;
    });
    await expect(snapshotStatus(nodeFs, damaged, { provesHash })).rejects.toThrow(
      SnapshotChecksumError,
    );
  });
});

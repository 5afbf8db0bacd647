import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import type { Bucket } from '../../../src/storage/backend/backend.js';
import { BboltError } from '../../../src/storage/bbolt/bbolt-error.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { readWal } from '../../../src/storage/wal/reader.js';
import { startEtcd } from '../../../src/testing.js';
import { changeDatabase, contents, expectRefusal, killedDirectory, serve } from './take-over.js';

describe('a data directory of a killed etcd', () => {
  it('is refused and left unchanged if its log is truncated, and served once the log is repaired', async () => {
    const directory = await killedDirectory('v3.5.30');
    const plain = await contents(await serve(await killedDirectory('v3.5.30')));
    const segment = join(directory, 'member/wal/0000000000000000-0000000000000000.wal');
    const whole = await readFile(segment);
    const { tail } = await readWal(nodeFs, join(directory, 'member/wal'));
    await writeFile(segment, whole.subarray(0, tail.offset / 2));
    await expectRefusal(directory, /does not match|is ahead of the log/);
    await writeFile(segment, whole);
    expect(await contents(await serve(directory))).toEqual(plain);
  });

  it.each([
    // The three lengths leave an empty log, only the first record, or part of the record that
    // contains the member id.
    [0, /the log in .*wal has no metadata with the member id/],
    [16, /the log in .*wal has no metadata with the member id/],
    [30, /unexpected EOF/],
  ])('is refused and left unchanged if %i bytes of its log are left', async (length, message) => {
    const directory = await killedDirectory('v3.5.30');
    const segment = join(directory, 'member/wal/0000000000000000-0000000000000000.wal');
    const start = (await readFile(segment)).subarray(0, length);
    await writeFile(segment, start);
    await expectRefusal(directory, message);
    expect(await readFile(segment)).toEqual(start);
  });

  it.each<readonly [Bucket, string | Buffer, string | Buffer, RegExp]>([
    ['key', encodeRevisionKey(9000, 0), 'x', /bucket key, row 0{12}2328/],
    ['key', 'no revision', '', /cannot parse revision key/],
    ['key', Buffer.from(`7fffffffffffffff5f${'00'.repeat(8)}`, 'hex'), '', /too large/],
    ['lease', 'a lease', Buffer.of(8), /bucket lease, row/],
    ['alarm', Buffer.of(8), '', /bucket alarm, row/],
    ['auth', 'authRevision', '1', /a number of 1 bytes/],
    ['authRoles', 'reader', Buffer.of(10, 9), /bucket authRoles, row/],
    ['authUsers', 'alice', Buffer.of(10, 9), /bucket authUsers, row/],
    ['cluster', 'downgrade', '{', /bucket cluster, row/],
    ['meta', 'finishedCompactRev', 'x', /bucket meta, row/],
    ['meta', 'term', 'x', /a number of 1 bytes/],
  ])(
    'is refused and left unchanged if it has a damaged row in %s (%s)',
    async (bucket, key, value, message) => {
      const directory = await killedDirectory('v3.5.30');
      await changeDatabase(directory, (backend) => {
        backend.put(bucket, Buffer.from(key), Buffer.from(value));
      });
      const error = await expectRefusal(directory, message);
      expect(error).toBeInstanceOf(BboltError);
      expect(error).toMatchObject({ file: join(directory, 'member/snap/db') });
    },
  );

  it.each([
    ['storageVersion', '3.8.0', 'version "3.8.0" is not supported'],
    ['storageVersion', '4.0.0', 'changing major storage version is not supported'],
    ['clusterVersion', '3.8.0', 'invalid downgrade; server version is lower'],
  ])('is refused, and not imported, if its %s is %s', async (row, version, message) => {
    const directory = await killedDirectory('v3.5.30');
    await changeDatabase(directory, (backend) => {
      const bucket = row === 'clusterVersion' ? 'cluster' : 'meta';
      backend.put(bucket, Buffer.from(row), Buffer.from(version));
    });
    await expect(startEtcd({ storage: { directory } })).rejects.toThrow(message);
    const names = await readdir(join(directory, 'member/snap'));
    expect(names.filter((name) => name.startsWith('db'))).toEqual(['db']);
  });

  it('is refused if its database is older than its last snapshot', async () => {
    const directory = await killedDirectory('v3.5.30');
    await changeDatabase(directory, (backend) => {
      const index = Buffer.alloc(8);
      index.writeUInt8(100, 7);
      backend.put('meta', Buffer.from('consistent_index'), index);
    });
    await expect(startEtcd({ storage: { directory } })).rejects.toThrow(
      /database file \(.*db index 100\) does not match with snapshot \(index 201\)/,
    );
  });

  it('is refused if its log is missing', async () => {
    const directory = await killedDirectory('v3.4.23');
    await rm(join(directory, 'member/wal'), { recursive: true });
    await expect(startEtcd({ storage: { directory } })).rejects.toThrow(
      /holds the database of another etcd .* name it with --wal-dir/,
    );
  });
});

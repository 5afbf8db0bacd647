/** A file of another tool yields its snapshot or is refused, before it can fill the disk. */

import { hash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { armor, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { Secret } from '../../../src/base/secret.js';
import { DATABASE_HEAD_BYTES } from '../../../src/tools/archives/database-head.js';
import { withoutLayers } from '../../../src/tools/backup/unpacking/foreign-snapshot.js';
import { ageOf } from '../../commands/sources/support.js';
import { snapshotImage } from './support.js';

/** It is long enough for its start to be judged. */
const SNAPSHOT = Buffer.concat([snapshotImage(10), Buffer.alloc(DATABASE_HEAD_BYTES)]);
/** Lines of the text form of age straddle chunks of this size. */
const CHUNK_BYTES = 1000;
const identity = await generateX25519Identity();

async function* chunksOf(file: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.length; at += CHUNK_BYTES) yield file.subarray(at, at + CHUNK_BYTES);
}

/** Returns the hash of the content, which keeps the report of a failure short. */
async function unpacked(file: Buffer, maxBytes = Number.POSITIVE_INFINITY): Promise<string> {
  const keys = { identities: [new Secret(identity)], passphrase: undefined };
  const options = { fs: new MemoryFs(), keys, maxBytes, temporaryPrefix: '/t', signal: undefined };
  return hash('sha256', await buffer(withoutLayers(chunksOf(file), options)));
}

async function expectSnapshot(file: Buffer, maxBytes?: number): Promise<void> {
  expect(await unpacked(file, maxBytes)).toBe(hash('sha256', SNAPSHOT));
}

it('a format that cannot be unpacked is refused', async () => {
  const xz = Buffer.concat([Buffer.from('\xfd7zXZ\0', 'latin1'), SNAPSHOT]);
  await expect(unpacked(xz)).rejects.toThrow('it is compressed with xz');
  await expectSnapshot(SNAPSHOT);
});

it.each([
  ['gzip', gzipSync],
  ['zstd', zstdCompressSync],
])('other data than a snapshot is refused in %s', async (_, compress) => {
  const other = compress(Buffer.alloc(DATABASE_HEAD_BYTES));
  await expect(unpacked(other)).rejects.toThrow('does not contain an etcd snapshot');
  await expectSnapshot(compress(SNAPSHOT));
});

it('a plain snapshot with a damaged start is left to the tools that explain it', async () => {
  const damaged = Buffer.alloc(DATABASE_HEAD_BYTES);
  expect(await unpacked(damaged)).toBe(hash('sha256', damaged));
});

it('a snapshot above the size limit is refused', async () => {
  const file = zstdCompressSync(SNAPSHOT);
  await expect(unpacked(file, SNAPSHOT.length - 1)).rejects.toThrow('larger than the limit');
  await expectSnapshot(file, SNAPSHOT.length);
});

it('the text form of age is refused if it has lost its line ends', async () => {
  const text = armor.encode(await ageOf(SNAPSHOT, await identityToRecipient(identity)));
  const joined = Buffer.from(text.replaceAll('\n', ' '));
  await expect(unpacked(joined)).rejects.toThrow('a line that is too long');
  await expectSnapshot(Buffer.from(text.replaceAll('\n', '\r\n')));
});

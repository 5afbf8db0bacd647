import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { decompressed } from '../../../src/tools/archives/compression.js';
import { BackupDamage } from '../../../src/tools/archives/damage.js';
import { isZlibError } from '../../../src/tools/backup/unpacking/unpack.js';

const CONTENT = Buffer.from('content '.repeat(100));
const MEMBER = gzipSync(CONTENT);
const ZEROS = Buffer.alloc(5000);

function unpack(parts: readonly Buffer[], chunkBytes: number): Promise<Buffer> {
  const file = Buffer.concat(parts);
  const chunks: Buffer[] = [];
  for (let at = 0; at < file.length; at += chunkBytes) {
    chunks.push(file.subarray(at, at + chunkBytes));
  }
  return buffer(decompressed(Readable.from(chunks)));
}

// With the second and third size, a member begins or ends with a chunk.
describe.each([7, MEMBER.length, MEMBER.length + ZEROS.length, 1 << 20])(
  'gzip in chunks of %i bytes',
  (chunkBytes) => {
    it('passes over the zeros that dd or a tape has added', async () => {
      const twice = Buffer.concat([CONTENT, CONTENT]);
      expect(await unpack([MEMBER, MEMBER], chunkBytes)).toEqual(twice);
      expect(await unpack([MEMBER, MEMBER, ZEROS], chunkBytes)).toEqual(twice);
    });

    it.each([
      ['a member after zeros', [MEMBER, ZEROS, MEMBER]],
      ['a byte after zeros', [MEMBER, ZEROS, Buffer.of(1)]],
      ['an early end', [MEMBER.subarray(0, -3)]],
      ['zeros in place of its end', [MEMBER.subarray(0, -8), ZEROS]],
      ['text after its end', [MEMBER, Buffer.from('text')]],
    ])('calls %s damage', async (_what, parts) => {
      await expect(unpack(parts, chunkBytes)).rejects.toSatisfy(
        (error) => error instanceof BackupDamage || isZlibError(error),
      );
    });
  },
);

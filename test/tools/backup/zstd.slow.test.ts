import { execFileSync, spawnSync } from 'node:child_process';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { compressed } from '../../../src/tools/archives/compression.js';
import { BackupDamage } from '../../../src/tools/archives/damage.js';
import { unzstd } from '../../../src/tools/archives/zstd.js';
import { frameParts } from '../../../src/tools/archives/zstd-frames.js';

const hasZstd = process.env.CI === 'true' || !spawnSync('zstd', ['--version']).error;
const MIB = 1024 * 1024;

/** Text, zeros and noise, so that there are blocks of all three kinds. */
function sample(bytes: number): Buffer {
  const data = Buffer.alloc(bytes);
  let state = 1;
  for (let at = 0; at < bytes; at++) {
    state = Math.imul(state, 0x2c9277b5) + 0xac564b05;
    const kind = (at >> 19) % 3;
    data[at] = kind === 0 ? 97 + (state >>> 30) : kind === 1 ? 0 : state >>> 24;
  }
  return data;
}

const LONG = sample(12 * MIB + 1);
const SHORT = LONG.subarray(0, 3000);

const zstd = (input: Buffer, ...flags: string[]) =>
  execFileSync('zstd', ['-q', ...flags], { input, maxBuffer: 64 * MIB });

async function* pieces(bytes: Buffer, length: number): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length);
}

async function all(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const chunk of chunks) parts.push(chunk);
  return Buffer.concat(parts);
}

const unpack = (file: Buffer, length = MIB) => all(unzstd(pieces(file, length)));

describe.skipIf(!hasZstd)('zstd', () => {
  it.each([0, 1, MIB, LONG.length])(
    'packs %d bytes so that the program and etcdkit read them',
    async (bytes) => {
      const data = LONG.subarray(0, bytes);
      const file = await all(compressed(pieces(data, 30_000), 'zstd'));
      expect(zstd(file, '-d')).toEqual(data);
      expect(await unpack(file)).toEqual(data);
    },
  );

  it.each([
    ['zstd', 70_001],
    ['zstd', MIB],
    ['gzip', 70_001],
    ['gzip', 3 * MIB + 1],
  ] as const)('packs with %s chunks of %d bytes that share their memory', async (kind, length) => {
    const memory = Buffer.alloc(length);
    async function* shared(): AsyncGenerator<Buffer> {
      for await (const piece of pieces(LONG, length)) yield memory.subarray(0, piece.copy(memory));
    }
    const file = await all(compressed(shared(), kind));
    expect(kind === 'zstd' ? zstd(file, '-d') : gunzipSync(file)).toEqual(LONG);
  });

  it.each(['-1', '--no-check', '--long=27', '--long=31', `--stream-size=${LONG.length}`])(
    'reads a long frame made with %s',
    async (flag) => {
      expect(await unpack(zstd(LONG, flag), 70_001)).toEqual(LONG);
    },
  );

  it('reads short, long, empty and skippable frames in their order', async () => {
    const skipped = Buffer.of(0x5e, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 7, 7);
    const [short, long] = [zstd(SHORT), zstd(LONG)];
    const file = Buffer.concat([skipped, short, long, zstd(Buffer.alloc(0)), skipped, long, short]);
    expect(await unpack(file)).toEqual(Buffer.concat([SHORT, LONG, LONG, SHORT]));
    expect(await unpack(Buffer.concat([short, skipped, short]), 1)).toEqual(
      Buffer.concat([SHORT, SHORT]),
    );
  });

  it('refuses a file that is cut at any byte, or has bytes after its last frame', async () => {
    const file = zstd(SHORT.subarray(0, 100));
    for (let length = 1; length < file.length; length++) {
      await expect(unpack(file.subarray(0, length))).rejects.toThrow(BackupDamage);
    }
    await expect(unpack(Buffer.concat([file, Buffer.from('rest')]))).rejects.toThrow('no frame');
  });

  it.each([
    ['short', SHORT],
    ['long', LONG],
  ])('refuses a %s frame with a changed byte', async (_name, data) => {
    const file = zstd(data);
    for (const at of [12, 100, file.length >> 1, file.length - 6, file.length - 1]) {
      const changed = Buffer.from(file);
      changed.writeUInt8(file.readUInt8(at) ^ 0x55, at);
      await expect(unpack(changed), `at ${at}`).rejects.toThrow(BackupDamage);
    }
  });

  it('gives its own frames a checksum', async () => {
    const noise = LONG.subarray(MIB, MIB + 1000);
    const file = await all(compressed(pieces(noise, MIB), 'zstd'));
    file.writeUInt8(file.readUInt8(500) ^ 1, 500);
    expect(spawnSync('zstd', ['-t'], { input: file }).status).toBe(1);
  });

  it('names a window that it cannot serve, and does not call the file damaged', async () => {
    const file = execFileSync('sh', ['-c', 'head -c 135000000 /dev/zero | zstd -q -1 --long=28']);
    const reading = async (): Promise<void> => {
      for await (const _part of frameParts(pieces(file, MIB)));
    };
    const hint = expect.stringContaining('zstd -d --long=28');
    await expect(reading()).rejects.toMatchObject({ name: 'UnpackRefusal', hint });
    expect(spawnSync('zstd', ['-t', '--long=28'], { input: file }).status).toBe(0);
  });

  it('passes on the error of its input', async () => {
    const failure = new Error('the store is gone');
    const input = async function* () {
      yield zstd(LONG).subarray(0, -1000);
      throw failure;
    };
    await expect(all(unzstd(input()))).rejects.toBe(failure);
  });
});

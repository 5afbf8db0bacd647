import fs from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { replaceBuiltin } from '../../../support/builtin-functions.js';
import { tempDir } from '../../../support/temp-dir.js';

/** The replaced writeSync writes at most this many bytes. */
const APPETITE = 7;
/** More writes than are needed to recognize a fast disk. */
const TRUST_WRITES = 20;
const BLOCKING = { mayBlock: true };

const direct = { writes: 0 };

// With a constant clock, all writes seem to take no time.
beforeEach(() => {
  const { writeSync } = fs;
  direct.writes = 0;
  replaceBuiltin('fs', {
    writeSync: (fd: number, bytes: Buffer, at: number, count: number, to: number) => {
      direct.writes++;
      return writeSync(fd, bytes, at, Math.min(count, APPETITE), to);
    },
  });
  vi.spyOn(performance, 'now').mockReturnValue(0);
});
afterEach(() => vi.restoreAllMocks());

async function openTrusted(durableWrites: boolean) {
  const path = join(await tempDir(), 'f');
  const file = await nodeFs.open(path, { read: true, write: true, create: true, durableWrites });
  for (let count = 0; count < TRUST_WRITES; count++) await file.write([Buffer.from('x')], 0);
  return file;
}

describe.skipIf(process.platform !== 'linux')('durable writes with mayBlock', () => {
  it('are made directly in this thread on a fast disk, and completed after a short write', async () => {
    const file = await openTrusted(true);
    expect(direct.writes).toBe(0);
    await file.write([Buffer.from('0123456789')], 3, BLOCKING);
    expect(direct.writes).toBe(1);
    expect((await file.read(3, 100)).toString()).toBe('0123456789');
    await file.close();
  });

  it('go through the thread pool if they are long, in several buffers, or not durable', async () => {
    const file = await openTrusted(true);
    await file.write([Buffer.alloc(16_385, 'l')], 0, BLOCKING);
    await file.write([Buffer.from('a'), Buffer.from('b')], 16_385, BLOCKING);
    expect((await file.read(0, 20_000)).toString()).toBe(`${'l'.repeat(16_385)}ab`);
    await file.close();
    const plain = await openTrusted(false);
    await plain.write([Buffer.from('c')], 0, BLOCKING);
    await plain.close();
    expect(direct.writes).toBe(0);
  });

  it('go through the thread pool until the disk has proved fast', async () => {
    const path = join(await tempDir(), 'f');
    const file = await nodeFs.open(path, { write: true, create: true, durableWrites: true });
    await file.write([Buffer.from('x')], 0, BLOCKING);
    expect(direct.writes).toBe(0);
    await file.close();
  });

  it('reject with the system error', async () => {
    const file = await nodeFs.open('/dev/full', { write: true, durableWrites: true });
    for (let count = 0; count < TRUST_WRITES; count++) await file.write([], 0);
    await expect(file.write([Buffer.from('x')], 0, BLOCKING)).rejects.toMatchObject({
      code: 'ENOSPC',
    });
    expect(direct.writes).toBe(1);
    await file.close();
  });
});

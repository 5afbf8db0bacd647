import fs from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { replaceBuiltin } from '../../../support/builtin-functions.js';
import { tempDir } from '../../../support/temp-dir.js';

/** The replaced write functions write at most this many bytes. */
const APPETITE = 7;

type Callback = (error: NodeJS.ErrnoException | null, written: number) => void;

beforeEach(() => {
  const { write, writev } = fs;
  replaceBuiltin('fs', {
    write: (fd: number, bytes: Buffer, at: number, count: number, to: number, done: Callback) =>
      write(fd, bytes, at, Math.min(count, APPETITE), to, done),
    writev: (fd: number, buffers: Buffer[], to: number, done: Callback) =>
      writev(fd, [Buffer.concat(buffers).subarray(0, APPETITE)], to, done),
  });
});

describe('nodeFs', () => {
  it('continues until the system has written all bytes', async () => {
    const path = join(await tempDir(), 'f');
    const file = await nodeFs.open(path, { read: true, write: true, create: true });
    const parts = ['ab', '', 'cdefg', 'h', 'ijklmnopqrstuvw', 'xyz'].map((part) =>
      Buffer.from(part),
    );
    await file.write(parts, 3);
    await file.write([Buffer.from('0123456789')], 29);
    expect((await file.read(3, 100)).toString()).toBe('abcdefghijklmnopqrstuvwxyz0123456789');
    await file.close();
  });

  it.skipIf(process.platform !== 'linux')('reports a full disk', async () => {
    const file = await nodeFs.open('/dev/full', { write: true, durableWrites: true });
    await expect(file.write([Buffer.from('x')], 0)).rejects.toMatchObject({ code: 'ENOSPC' });
    await file.close();
  });
});

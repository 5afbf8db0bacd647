import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { FileHandle } from '../../src/base/platform/files/fs.js';
import { seededRandom } from './seeded-random.js';
import { SimulatedFs } from './simulated-fs.js';

const SECTOR = 512;
const modes = fc.constantFrom('keep', 'lose', 'tear', 'garble' as const);

async function openFile(fs: SimulatedFs, path: string): Promise<FileHandle> {
  return fs.open(path, { read: true, write: true, create: true });
}

async function bytesOf(fs: SimulatedFs, path: string): Promise<Buffer> {
  const file = await fs.open(path, { read: true });
  return file.read(0, 1 << 22);
}

describe('SimulatedFs power loss', () => {
  it('keeps everything that was synced', async () => {
    await fc.assert(
      fc.property(modes, fc.integer(), fc.nat(5000), async (mode, seed, length) => {
        const fs = new SimulatedFs();
        const file = await openFile(fs, '/f');
        await fs.syncDirectory('/');
        const synced = seededRandom(seed).bytes(length + 1);
        await file.write([synced], 100);
        await file.datasync();
        await file.write([Buffer.alloc(3000, 0xee)], 100 + synced.length);
        const after = await bytesOf(fs.crash(seededRandom(seed), mode), '/f');
        expect(after.subarray(100, 100 + synced.length).equals(synced)).toBe(true);
      }),
    );
  });

  it('loses unsynced data, or keeps some of its sectors', async () => {
    const fs = new SimulatedFs();
    const file = await openFile(fs, '/f');
    await fs.syncDirectory('/');
    await file.truncate(1 << 20);
    await file.datasync();
    await file.write([Buffer.alloc(100 * SECTOR, 0xaa)], 0);
    const image = (mode: 'lose' | 'tear') => bytesOf(fs.crash(seededRandom(1), mode), '/f');
    expect((await image('lose')).every((byte) => byte === 0)).toBe(true);
    const torn = await image('tear');
    const kinds = new Set<string>();
    for (let at = 0; at < 100 * SECTOR; at += SECTOR) {
      const sector = torn.subarray(at, at + SECTOR);
      expect(sector.every((byte) => byte === sector[0])).toBe(true);
      kinds.add(String(sector[0]));
    }
    expect([...kinds].sort()).toEqual(['0', '170']);
  });

  it('garbles only unsynced bytes', async () => {
    const fs = new SimulatedFs();
    const file = await openFile(fs, '/f');
    await fs.syncDirectory('/');
    await file.write([Buffer.alloc(300, 1)], 0);
    await file.datasync();
    await file.write([Buffer.alloc(64 * SECTOR, 2)], 300);
    const after = await bytesOf(fs.crash(seededRandom(7), 'garble'), '/f');
    expect(after.subarray(0, 300).every((byte) => byte === 1)).toBe(true);
    expect(after.subarray(300).some((byte) => byte !== 0 && byte !== 2)).toBe(true);
  });

  it('loses new names if their directory was not synced', async () => {
    const fs = new SimulatedFs();
    await fs.makeDirectory('/d');
    await fs.syncDirectory('/');
    const file = await openFile(fs, '/d/f');
    await file.write([Buffer.from('x')], 0);
    await file.sync();
    expect(await fs.crash(seededRandom(1), 'lose').readDirectory('/d')).toEqual([]);
  });

  it('makes renames atomic', async () => {
    const outcomes = new Set<string>();
    for (let seed = 0; seed < 40; seed++) {
      const fs = new SimulatedFs();
      await openFile(fs, '/old');
      await openFile(fs, '/target');
      await fs.syncDirectory('/');
      await fs.rename('/old', '/target');
      await openFile(fs, '/later');
      outcomes.add((await fs.crash(seededRandom(seed), 'tear').readDirectory('/')).join());
    }
    expect([...outcomes].sort()).toEqual(['later,target', 'old,target', 'target']);
  });

  it('makes the old file system and its open files fail', async () => {
    const fs = new SimulatedFs();
    const file = await openFile(fs, '/f');
    const next = fs.crash(seededRandom(1), 'keep');
    await expect(file.write([Buffer.from('x')], 0)).rejects.toMatchObject({ code: 'EIO' });
    await expect(fs.readDirectory('/')).rejects.toMatchObject({ code: 'EIO' });
    expect(await next.readDirectory('/')).toEqual(['f']);
  });

  it('is reproducible with the same seed', async () => {
    const run = async (): Promise<Buffer> => {
      const fs = new SimulatedFs();
      const file = await openFile(fs, '/f');
      await fs.syncDirectory('/');
      for (let at = 0; at < 40; at++) await file.write([Buffer.alloc(700, at + 1)], at * 650);
      return bytesOf(fs.crash(seededRandom(11), 'garble'), '/f');
    };
    expect(await run()).toEqual(await run());
  });
});

describe('SimulatedFs faults', () => {
  it('limitSpace makes a write fail partway through', async () => {
    const fs = new SimulatedFs();
    const file = await openFile(fs, '/f');
    await file.write([Buffer.alloc(10)], 0);
    fs.limitSpace(8192);
    await expect(file.write([Buffer.alloc(20_000, 1)], 10)).rejects.toMatchObject({
      code: 'ENOSPC',
    });
    expect(await file.size()).toBe(3 * 4096);
    await file.write([Buffer.from('fits still')], 0);
    await fs.remove('/f');
    await (await openFile(fs, '/g')).write([Buffer.alloc(4096)], 0);
  });

  it('failNext makes the chosen operation fail once', async () => {
    const fs = new SimulatedFs();
    const file = await openFile(fs, '/f');
    fs.failNext({ operation: 'sync', code: 'EIO', skip: 1, pathContains: 'f' });
    await file.datasync();
    await expect(file.datasync()).rejects.toMatchObject({ code: 'EIO', path: '/f' });
    await file.datasync();
  });

  it('the pace callback receives each operation and its path', async () => {
    const seen: string[] = [];
    const fs = new SimulatedFs({
      pace: async (operation, path) => void seen.push(operation + path),
    });
    const file = await fs.open('/f', { write: true, create: true, durableWrites: true });
    await file.write([Buffer.from('x')], 0);
    expect(seen).toEqual(['open/f', 'write/f', 'sync/f']);
  });
});

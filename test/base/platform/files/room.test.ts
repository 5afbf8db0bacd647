import { describe, expect, it } from 'vitest';
import { failureText } from '../../../../src/base/platform/files/file-error-text.js';
import type { Fs } from '../../../../src/base/platform/files/fs.js';
import { isNoRoom } from '../../../../src/base/platform/files/no-room.js';
import { RoomGuard, requireRoom, shortageFor } from '../../../../src/base/platform/files/room.js';
import { replaceFile, withWholeFile } from '../../../../src/base/platform/files/whole-file.js';
import { SimulatedFs } from '../../../support/simulated-fs.js';

const MB = 1_000_000;

function diskOf(totalBytes: number, freeBytes: number): Fs {
  return Object.assign(new SimulatedFs(), { diskSpace: async () => ({ totalBytes, freeBytes }) });
}

function smallVolume(bytes: number): SimulatedFs {
  const fs = new SimulatedFs();
  fs.limitSpace(bytes);
  return fs;
}

/** Writes a file whose size the guard does not know beforehand. */
function stream(fs: Fs, megabytes: number, afterPart = async (_part: number) => {}): Promise<void> {
  return withWholeFile(fs, '/backup', { leavesRoom: true }, async (file) => {
    for (let part = 0; part < 4 * megabytes; part++) {
      await file.write([Buffer.alloc(MB / 4)]);
      await afterPart(part);
    }
  });
}

describe('the room for a file', () => {
  it.each([
    ['a large disk', 100_000, 1000, 904],
    ['a small volume', 80, 80, 64],
    ['a tiny volume', 8, 8, 7],
    ['a disk that others have filled', 100_000, 50, 4],
    ['a disk that is all but full', 100_000, 1, 0.5],
    ['a full disk', 100_000, 0, 0],
  ])('on %s of %d MB with %d MB free is %d MB', async (_disk, total, free, room) => {
    const fs = diskOf(total * MB, free * MB);
    expect(await shortageFor(fs, '/', room * MB)).toBeUndefined();
    expect(await shortageFor(fs, '/', room * MB + 1)).toBe('disk');
  });

  it.each([
    ['little memory', 2000, [[4000, 300]], 204, 'memory'],
    [
      'a container with a limit',
      2000,
      [
        [4000, 3000],
        [200, 150],
      ],
      104,
      'memory',
    ],
    ['no memory to spare', 2000, [[4000, 90]], 4, 'memory'],
    ['much memory', 2000, [[64_000, 50_000]], 1904, 'disk'],
    ['no size, as ramfs has', Infinity, [[4000, 300]], 204, 'memory'],
  ] as const)('on a tmpfs with %s', async (_title, size, limits, room, shortage) => {
    const memory = limits.map(([total, free]) => ({
      totalBytes: total * MB,
      freeBytes: free * MB,
    }));
    const space = { totalBytes: size * MB, freeBytes: size * MB, memory };
    const fs = Object.assign(new SimulatedFs(), { diskSpace: async () => space });
    await requireRoom(fs, '/file', room * MB);
    expect(await shortageFor(fs, '/', room * MB + 1)).toBe(shortage);
    const cause = shortage === 'memory' ? 'keeps its files in memory' : 'are free';
    await expect(new RoomGuard(fs, '/file').take(room * MB + 1)).rejects.toThrow(cause);
  });

  it('has no limit if the file system reports no size', async () => {
    const fs = new SimulatedFs();
    expect(await shortageFor(fs, '/', 2 ** 50)).toBeUndefined();
    await new RoomGuard(fs, '/file').take(2 ** 50);
  });
});

describe('a guarded file', () => {
  it('is written if it leaves the reserve', async () => {
    const fs = smallVolume(16 * MB);
    await stream(fs, 12);
    expect(await fs.readDirectory('/')).toEqual(['backup']);
  });

  it('is refused and removed before the disk is full', async () => {
    const fs = smallVolume(16 * MB);
    const error = await stream(fs, 15).catch((cause: unknown) => cause);
    expect(String(error)).toMatch(
      /no space left on device, write '\/backup' \(2\.\d MB are free, and 4\.0 MB are kept in reserve\)$/,
    );
    expect(isNoRoom(new Error('wrapped', { cause: error }))).toBe(true);
    expect(isNoRoom(new Error('another'))).toBe(false);
    expect(await fs.readDirectory('/')).toEqual([]);
  });

  it("is not a reason to restart the server, in the server's log", async () => {
    const text = await stream(diskOf(100 * MB, 0), 1).catch(failureText);
    expect(text).toMatch(/^[^;]*kept in reserve\)$/);
  });

  it('notices what another program writes meanwhile', async () => {
    const fs = smallVolume(16 * MB);
    const writing = stream(fs, 8, async (part) => {
      if (part === 1) await replaceFile(fs, '/wal', Buffer.alloc(12 * MB));
    });
    await expect(writing).rejects.toThrow('kept in reserve');
  });

  it('shares what it may use of the reserve with the files before it', async () => {
    const fs = diskOf(100_000 * MB, 90 * MB);
    const segment = () => new RoomGuard(fs, '/segment').take(MB / 10);
    for (let count = 0; count < 40; count++) await segment();
    await expect(segment()).rejects.toThrow('90 MB are free, and 100 MB are kept in reserve');
  });
});

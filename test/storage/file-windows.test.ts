import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { FileHandle } from '../../src/base/platform/files/fs.js';
import { FileWindows } from '../../src/storage/file-windows.js';

const WINDOW_BYTES = 16;

/**
 * An in-memory file that records the position of each read. Reads finish only when the test calls
 * `arrive`.
 */
class SlowFile {
  readonly content: Buffer;
  readonly positions: number[] = [];
  failsAt: number | undefined;
  #waiting: (() => void)[] = [];

  constructor(bytes: number) {
    this.content = Buffer.from(Array.from({ length: bytes }, (_, index) => index & 0xff));
  }

  read(position: number, length: number): Promise<Buffer> {
    this.positions.push(position);
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => {
        if (this.failsAt === position) reject(new Error('EIO'));
        else resolve(this.content.subarray(position, position + length));
      });
    });
  }

  /** Finishes all reads in progress. */
  async arrive(): Promise<void> {
    for (const end of this.#waiting.splice(0)) end();
    await nextTurn();
  }
}

function windowsOf(file: SlowFile, readsAhead: boolean): FileWindows {
  const handle: Pick<FileHandle, 'read'> = file;
  return new FileWindows(handle, WINDOW_BYTES, { readsAhead });
}

async function readNow(file: SlowFile, windows: FileWindows, offset: number): Promise<Buffer> {
  const reading = windows.read(offset, 4);
  await file.arrive();
  return reading;
}

describe('FileWindows', () => {
  it('reads one window ahead after two adjacent windows were read, up to the end of the file', async () => {
    const file = new SlowFile(3 * WINDOW_BYTES + 6);
    const windows = windowsOf(file, true);
    expect(await readNow(file, windows, 0)).toEqual(file.content.subarray(0, 4));
    expect(file.positions).toEqual([0]);
    expect(await readNow(file, windows, 16)).toEqual(file.content.subarray(16, 20));
    expect(file.positions).toEqual([0, 16, 32]);
    expect(await readNow(file, windows, 32)).toEqual(file.content.subarray(32, 36));
    expect(file.positions).toEqual([0, 16, 32, 48]);
    expect(await readNow(file, windows, 50)).toEqual(file.content.subarray(50, 54));
    expect(file.positions).toEqual([0, 16, 32, 48]);
  });

  it('does not read ahead unless requested', async () => {
    const file = new SlowFile(64);
    const windows = windowsOf(file, false);
    await readNow(file, windows, 0);
    await readNow(file, windows, 16);
    expect(file.positions).toEqual([0, 16]);
  });

  it('reports a read-ahead error only when that window is needed', async () => {
    const file = new SlowFile(64);
    file.failsAt = 32;
    const windows = windowsOf(file, true);
    await readNow(file, windows, 0);
    await readNow(file, windows, 16);
    await file.arrive();
    await windows.settled();
    expect(windows.peek(16, 4)).toEqual(file.content.subarray(16, 20));
    await expect(windows.read(32, 4)).rejects.toThrow('EIO');
  });

  it('returns cached windows without waiting', async () => {
    const file = new SlowFile(40);
    const windows = windowsOf(file, true);
    expect(windows.peek(0, 4)).toBeUndefined();
    await readNow(file, windows, 0);
    expect(windows.peek(4, 4)).toEqual(file.content.subarray(4, 8));
    expect(windows.peek(16, 4)).toBeUndefined();
  });

  it('does not return a window again after its memory was reused', async () => {
    const content = Buffer.from(Array.from({ length: 400 * WINDOW_BYTES }, (_, at) => at >> 4));
    const file: Pick<FileHandle, 'read'> = {
      read: async (position, length, into = Buffer.alloc(length)) => {
        content.copy(into, 0, position, position + length);
        return into;
      },
    };
    const windows = new FileWindows(file, WINDOW_BYTES, { readsAhead: true, reuses: true });
    const readScattered = async (first: number) => {
      for (let number = first; number < first + 80; number += 2) {
        await windows.read(number * WINDOW_BYTES, 4);
      }
    };
    // The second read triggers a read-ahead of window 2.
    for (const number of [0, 1]) await windows.read(number * WINDOW_BYTES, 4);
    for (const first of [100, 200, 300]) {
      await readScattered(first);
      expect(await windows.read(2 * WINDOW_BYTES, 4)).toEqual(Buffer.from([2, 2, 2, 2]));
    }
  });

  it('settles only when the window being read has arrived', async () => {
    const file = new SlowFile(64);
    const windows = windowsOf(file, true);
    await readNow(file, windows, 0);
    await readNow(file, windows, 16);
    let isSettled = false;
    const settled = windows.settled().then(() => {
      isSettled = true;
    });
    await nextTurn();
    expect(isSettled).toBe(false);
    await file.arrive();
    await settled;
  });
});

import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import type { BackendSnapshot } from '../../../src/storage/backend/backend.js';
import { MAX_BUFFERED_OPERATIONS } from '../../../src/storage/backend/commit-queue.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { LmdbEnvironment, MAX_SNAPSHOTS } from '../../../src/storage/backend/lmdb-environment.js';
import { checkLmdbFile } from '../../../src/storage/backend/lmdb-file-check.js';
import { MAX_WHOLE_ROWS, WRITTEN_AHEAD_KEY } from '../../../src/storage/backend/written-ahead.js';
import { openDatabase } from '../../../src/tools/files/database/database.js';
import { ManualClock } from '../../support/manual-clock.js';
import { makeTempDir, tempDir } from '../../support/temp-dir.js';
import { describeBackend } from './suite.js';

describeBackend('LmdbBackend', async () => {
  const directory = await makeTempDir();
  return {
    open: (options) => LmdbBackend.open({ ...options, directory: directory.path, noSync: true }),
    destroy: () => directory.remove(),
  };
});

const rowKey = (n: number): Buffer => Buffer.from(String(n).padStart(8, '0'));

function putRows(backend: LmdbBackend, from: number, to: number, bytes = 100): void {
  for (let n = from; n < to; n++) {
    backend.put('key', rowKey(n), Buffer.alloc(bytes, n % 251));
  }
}

describe('LmdbBackend', () => {
  it('commits with a real clock, to a file that only its owner can read and write', async () => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, batchIntervalMillis: 1 });
    await new Promise<void>((resolve) => {
      backend.setPreCommitHook(resolve);
      putRows(backend, 0, 10);
    });
    backend.setPreCommitHook(() => {});
    await backend.commit();
    await backend.close();
    expect((await readdir(directory)).sort()).toEqual([LMDB_FILE_NAME, `${LMDB_FILE_NAME}-lock`]);
    expect((await stat(join(directory, LMDB_FILE_NAME))).mode & 0o777).toBe(0o600);
  });

  it('commits a batch that is too large for one turn, including changes to older rows', async () => {
    const directory = await tempDir();
    const options = { directory, clock: nodeClock, noSync: true };
    const backend = await LmdbBackend.open(options);
    putRows(backend, 0, 10);
    await backend.commit();
    const rows = 3 * MAX_WHOLE_ROWS;
    putRows(backend, 10, rows);
    backend.delete('key', rowKey(5));
    backend.put('lease', rowKey(1), Buffer.from('lease'));
    await backend.commit();
    await backend.close();
    const again = await LmdbBackend.open(options);
    const keys = [...again.range('key', Buffer.alloc(1))].map(([key]) => Number(key));
    expect(keys).toEqual(Array.from({ length: rows }, (_, n) => n).filter((n) => n !== 5));
    expect(again.get('lease', rowKey(1))?.toString()).toBe('lease');
    expect(again.get('meta', WRITTEN_AHEAD_KEY)).toBeUndefined();
    await again.close();
  });

  it('removes the rows of an unfinished large batch after a crash', async () => {
    const directory = await tempDir();
    const options = { directory, clock: nodeClock, noSync: true };
    const backend = await LmdbBackend.open(options);
    putRows(backend, 0, 10);
    await backend.close();
    const path = join(directory, LMDB_FILE_NAME);
    const environment = await LmdbEnvironment.open(path, { noSync: true });
    const rows = Array.from({ length: MAX_WHOLE_ROWS + 5 }, (_, n) => {
      return [rowKey(10 + n), Buffer.from('half')] as const;
    });
    await environment.append([
      { bucket: 'key', rows },
      { bucket: 'meta', rows: [[WRITTEN_AHEAD_KEY, rowKey(10)]] },
    ]);
    await environment.close();
    const kept = Array.from({ length: 10 }, (_, n) => rowKey(n).toString());
    const database = await openDatabase(nodeFs, path);
    const read: string[] = [];
    for await (const bucket of database.buckets()) {
      for await (const batch of bucket.rows()) read.push(...batch.map(([key]) => String(key)));
    }
    await database.close();
    expect(read).toEqual(kept);
    const again = await LmdbBackend.open(options);
    expect([...again.range('key', Buffer.alloc(1))].map(([key]) => String(key))).toEqual(kept);
    expect(again.get('meta', WRITTEN_AHEAD_KEY)).toBeUndefined();
    await again.close();
  });

  it('checks the whole file at startup, except after a clean stop', async () => {
    const directory = await tempDir();
    const path = join(directory, LMDB_FILE_NAME);
    const isReadAtStart = async (): Promise<boolean> => {
      let isRead = false;
      const onCheckProgress = (): void => {
        isRead = true;
      };
      const options = { directory, clock: nodeClock, checkWholeFile: true, onCheckProgress };
      const backend = await LmdbBackend.open(options);
      // While the backend is open, there must be no clean-stop marker, because the marker would
      // survive a crash.
      expect(await readdir(directory)).not.toContain('clean-stop');
      if (backend.get('key', rowKey(0)) === undefined) putRows(backend, 0, 20_000);
      await backend.close();
      return isRead;
    };
    await isReadAtStart();
    expect(await isReadAtStart()).toBe(false);
    await writeFile(path, await readFile(path));
    expect(await isReadAtStart()).toBe(true);
    await rm(join(directory, 'clean-stop'));
    expect(await isReadAtStart()).toBe(true);
    expect(await isReadAtStart()).toBe(false);
  });

  it('reports metrics of commits and sizes', async () => {
    const directory = await tempDir();
    const seconds: number[] = [];
    let allocated = 0;
    let inUse = 0;
    const gauge = (set: (value: number) => void) => ({ set, inc: () => {}, dec: () => {} });
    const backend = await LmdbBackend.open({
      directory,
      clock: nodeClock,
      metrics: {
        commitSeconds: { observe: (value) => seconds.push(value) },
        allocatedBytes: gauge((value) => {
          allocated = value;
        }),
        inUseBytes: gauge((value) => {
          inUse = value;
        }),
      },
    });
    putRows(backend, 0, 1000);
    await backend.commit();
    expect(seconds).toHaveLength(1);
    expect(seconds[0]).toBeGreaterThan(0);
    expect({ allocated, inUse }).toEqual(backend.size());
    await backend.close();
    // LMDB's page count agrees with the length of the file.
    expect((await stat(join(directory, LMDB_FILE_NAME))).size).toBe(allocated);
  });

  it('keeps a snapshot unchanged while the file grows many times over', async () => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    putRows(backend, 0, 1000);
    const snapshot = await backend.snapshot();
    for (let round = 1; round <= 20; round++) {
      putRows(backend, 0, 1000, 1000 + round);
      putRows(backend, round * 1000, (round + 1) * 1000, 1000);
      await backend.commit();
    }
    let rows = 0;
    for (const [key, value] of snapshot.range('key', rowKey(0))) {
      expect(value.equals(Buffer.alloc(100, Number(key.toString()) % 251))).toBe(true);
      rows++;
    }
    expect(rows).toBe(1000);
    snapshot.close();
    await backend.close();
  });

  it('closes open snapshots and iterations when it is closed', async () => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    putRows(backend, 0, 100);
    await backend.commit();
    const snapshot = await backend.snapshot();
    const ofSnapshot = snapshot.range('key', rowKey(0))[Symbol.iterator]();
    const ofBackend = backend.range('key', rowKey(0))[Symbol.iterator]();
    ofSnapshot.next();
    ofBackend.next();
    await backend.close();
    expect(() => ofSnapshot.next()).toThrow(/closed/);
    expect(() => ofBackend.next()).toThrow(/closed/);
    expect(() => snapshot.get('key', rowKey(0))).toThrow(/closed/);
    snapshot.close();
  });

  it('rejects a snapshot beyond the limit without failing the backend', async () => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    const open: BackendSnapshot[] = [];
    let refused: unknown;
    // Each snapshot needs its own transaction, because the state changes in between.
    for (let n = 0; refused === undefined; n++) {
      putRows(backend, n, n + 1);
      await backend.snapshot().then(
        (snapshot) => open.push(snapshot),
        (error: unknown) => {
          refused = error;
        },
      );
    }
    expect(String(refused)).toMatch(/500 snapshots/);
    expect(open).toHaveLength(MAX_SNAPSHOTS);
    for (const snapshot of open) {
      snapshot.close();
    }
    const snapshot = await backend.snapshot();
    expect([...snapshot.range('key', rowKey(0))]).toHaveLength(open.length + 1);
    snapshot.close();
    await backend.close();
  });

  it('treats an error of the pre-commit hook as a failed commit', async () => {
    const directory = await tempDir();
    const errors: Error[] = [];
    const backend = await LmdbBackend.open({
      directory,
      clock: new ManualClock(),
      noSync: true,
      onFatal: (error) => errors.push(error),
    });
    backend.setPreCommitHook(() => {
      throw new Error('no index');
    });
    putRows(backend, 0, 5);
    await expect(backend.commit()).rejects.toThrow('no index');
    await expect(backend.commit()).rejects.toThrow('no index');
    await expect(backend.snapshot()).rejects.toThrow('no index');
    await expect(backend.defragment()).rejects.toThrow('no index');
    expect([...backend.range('key', rowKey(0))]).toHaveLength(5);
    await expect(backend.close()).rejects.toThrow('no index');
    expect(errors).toHaveLength(1);
  });

  it('makes producers wait if commits cannot keep up', async () => {
    const directory = await tempDir();
    const clock = new ManualClock();
    const backend = await LmdbBackend.open({ directory, clock, noSync: true });
    putRows(backend, 0, 10, 10);
    expect(backend.backpressure()).toBeUndefined();
    putRows(backend, 0, MAX_BUFFERED_OPERATIONS, 10);
    const relief = backend.backpressure();
    expect(relief).toBeInstanceOf(Promise);
    expect(backend.backpressure()).toBe(relief);
    clock.advance(0);
    await relief;
    expect(backend.backpressure()).toBeUndefined();
    await backend.close();
  });
});

describe('defragmentation', () => {
  it('does not interrupt snapshots, reads and writes', async () => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    putRows(backend, 0, 5000);
    await backend.commit();
    const snapshot = await backend.snapshot();
    const steady = snapshot.range('key', rowKey(0))[Symbol.iterator]();
    steady.next();
    for (let n = 100; n < 5000; n++) {
      backend.delete('key', rowKey(n));
    }
    const first = backend.defragment();
    const second = backend.defragment();
    putRows(backend, 9000, 9100);
    const committed = backend.commit();
    const during = backend.snapshot();
    expect([...backend.range('key', rowKey(0))]).toHaveLength(200);
    await Promise.all([first, second, committed]);
    expect([...(await during).range('key', rowKey(0))]).toHaveLength(200);
    let rows = 1;
    while (!steady.next().done) {
      rows++;
    }
    expect(rows).toBe(5000);
    snapshot.close();
    await backend.defragment();
    (await during).close();
    await backend.close();
    expect((await readdir(directory)).sort()).toEqual([LMDB_FILE_NAME, `${LMDB_FILE_NAME}-lock`]);
    const again = await LmdbBackend.open({ directory, clock: nodeClock });
    expect([...again.range('key', rowKey(0))]).toHaveLength(200);
    await again.close();
  });

  it.each([
    ['without a restart', false],
    ['after a restart', true],
  ])('lets a later commit free many pages and fill them again, %s', async (_when, restarts) => {
    const rows = 20_000;
    const directory = await tempDir();
    const open = () => LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    const before = await open();
    putRows(before, 0, rows);
    await before.commit();
    await before.defragment();
    if (restarts) await before.close();
    const backend = restarts ? await open() : before;
    for (let n = 0; n < rows; n += 3) backend.delete('key', rowKey(n));
    await backend.commit();
    putRows(backend, 0, rows);
    await backend.commit();
    expect([...backend.range('key', rowKey(0))]).toHaveLength(rows);
    expect([...backend.range('meta', Buffer.alloc(1))]).toEqual([]);
    await backend.close();
    await checkLmdbFile(nodeFs, join(directory, LMDB_FILE_NAME), { leaves: true });
  });

  it('allows closing while a snapshot of the replaced file is open', async () => {
    const directory = await tempDir();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    putRows(backend, 0, 10);
    const snapshot = await backend.snapshot();
    await backend.defragment();
    await backend.close();
    expect(() => snapshot.get('key', rowKey(0))).toThrow(/closed/);
  });

  it('continues with the old file if the new file cannot replace it', async () => {
    const directory = await tempDir();
    let failing = true;
    const backend = await LmdbBackend.open({
      directory,
      clock: nodeClock,
      noSync: true,
      fs: {
        ...nodeFs,
        rename: (from, to) =>
          failing ? Promise.reject(new Error('no rename today')) : nodeFs.rename(from, to),
      },
    });
    putRows(backend, 0, 100);
    await expect(backend.defragment()).rejects.toThrow('no rename today');
    expect((await readdir(directory)).sort()).toEqual([
      LMDB_FILE_NAME,
      `${LMDB_FILE_NAME}-lock`,
      `${LMDB_FILE_NAME}-pins`,
    ]);
    putRows(backend, 100, 200);
    await backend.commit();
    failing = false;
    await backend.defragment();
    expect([...backend.range('key', rowKey(0))]).toHaveLength(200);
    await backend.close();
  });

  it('removes a temporary file left by a crash at the next start', async () => {
    const directory = await tempDir();
    await writeFile(join(directory, 'db.lmdb.defragment'), 'half a file');
    await writeFile(join(directory, 'db.lmdb.defragment-lock'), '');
    const backend = await LmdbBackend.open({ directory, clock: nodeClock });
    putRows(backend, 0, 1);
    await backend.defragment();
    await backend.close();
    expect((await readdir(directory)).sort()).toEqual([LMDB_FILE_NAME, `${LMDB_FILE_NAME}-lock`]);
  });
});

import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { readdir, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import {
  MAX_IDLE_GROWTH_BYTES,
  PIN_IDLE_MILLIS,
} from '../../../src/storage/backend/foreign-readers.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { MAX_PINS } from '../../../src/storage/backend/lmdb-open.js';
import { type Database, findBucket } from '../../../src/storage/offline/database.js';
import { openDatabase } from '../../../src/tools/files/database/database.js';
import { buildChildProgram, type ChildProgram } from '../../support/child-program.js';
import { ManualClock } from '../../support/manual-clock.js';
import { tempDir } from '../../support/temp-dir.js';

const MIB = 2 ** 20;

let program: ChildProgram;

beforeAll(async () => {
  program = await buildChildProgram(join(import.meta.dirname, 'lmdb-reader.ts'));
});

afterAll(() => program.remove());

async function liveDatabase(existing?: string) {
  const directory = existing ?? (await tempDir());
  const clock = new ManualClock();
  const warn = vi.fn();
  const logger = { ...silentLogger, warn };
  const backend = await LmdbBackend.open({ directory, clock, noSync: true, logger });
  onTestFinished(() => backend.close());
  /** Replaces one value again and again, and returns how much the database has grown. */
  const rewrite = async (times: number, bytes: number): Promise<number> => {
    const before = backend.size().allocated;
    for (let time = 0; time < times; time++) {
      backend.put('lease', Buffer.from('row'), Buffer.alloc(bytes, time));
      await backend.commit();
    }
    return backend.size().allocated - before;
  };
  await rewrite(10, 100);
  const path = join(directory, LMDB_FILE_NAME);
  return { directory, path, pins: `${path}-pins`, backend, clock, rewrite, warn };
}

async function openReader(path: string) {
  const database = await openDatabase(nodeFs, path);
  onTestFinished(() => database.close());
  return database;
}

async function valuesOf(database: Database) {
  const values: Buffer[] = [];
  for await (const rows of (await findBucket(database, 'lease'))?.rows() ?? []) {
    values.push(...rows.map(([, value]) => value));
  }
  return values;
}

async function startTool(path: string) {
  const tool = fork(program.path, [path]);
  onTestFinished(() => void tool.kill('SIGKILL'));
  expect((await once(tool, 'message'))[0]).toBe(true);
  return tool;
}

describe('a tool that reads a live database', () => {
  it('keeps no page from being reused after it was killed', async () => {
    const { path, rewrite } = await liveDatabase();
    const tool = await startTool(path);
    const whileReading = await rewrite(50, 100);
    expect(whileReading).toBeGreaterThan(50 * 4096);
    tool.kill('SIGKILL');
    await once(tool, 'exit');
    expect(await rewrite(50, 100)).toBeLessThan(whileReading / 10);
  });

  it("is named in the server's log if it makes the database grow", async () => {
    const { path, rewrite, warn } = await liveDatabase();
    const tool = await startTool(path);
    await rewrite(20, 4 * MIB);
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining('another process reads it'), { pids: String(tool.pid) }],
    ]);
  });

  it("does not write to LMDB's reader table, which holds the number of the last commit", async () => {
    const { path } = await liveDatabase();
    // Closing the table in this process would drop LMDB's locks.
    const table = () => execFileSync('cat', [`${path}-lock`]);
    const before = table();
    await startTool(path);
    expect(table()).toEqual(before);
  });

  it.each([
    [0, false],
    [1, false],
    [2, true],
  ])(
    'knows whether a pin that the server finds %i commits late failed',
    async (late, hasFailed) => {
      const { path, pins, rewrite } = await liveDatabase();
      await rewrite(8, MIB);
      const reader = await openReader(path);
      await rename(pins, `${pins}.hidden`);
      await rewrite(late, MIB);
      await rename(`${pins}.hidden`, pins);
      await rewrite(7, MIB);
      expect(await reader.isChanged()).toBe(hasFailed);
      if (hasFailed) await expect(valuesOf(reader)).rejects.toThrow();
      else expect(await valuesOf(reader)).toEqual([Buffer.alloc(MIB, 7)]);
    },
  );

  it('finds the server through a link, and leaves nothing behind', async () => {
    const { directory, path, pins, backend, rewrite } = await liveDatabase();
    const link = join(await tempDir(), 'db');
    await symlink(path, link);
    const reader = await openDatabase(nodeFs, link);
    await rewrite(20, 100);
    expect(await reader.isChanged()).toBe(false);
    await reader.close();
    expect(await readdir(pins)).toEqual([]);
    expect(await rewrite(20, 100)).toBe(0);
    await backend.close();
    expect(await readdir(directory)).toEqual(['db.lmdb', 'db.lmdb-lock']);
  });

  it('keeps its pin through a defragmentation and a stop, but not a restart', async () => {
    const { directory, path, backend, rewrite } = await liveDatabase();
    const reader = await openReader(path);
    await rewrite(5, 100);
    await backend.defragment();
    await rewrite(5, 100);
    await backend.close();
    expect(await valuesOf(reader)).toEqual([Buffer.alloc(100, 9)]);
    expect(await reader.isChanged()).toBe(false);
    await liveDatabase(directory);
    expect(await reader.isChanged()).toBe(true);
  });

  it('loses its pin if it has stopped reading and the database grows', async () => {
    const { path, pins, clock, rewrite } = await liveDatabase();
    const reader = await openReader(path);
    await rewrite(1, 100);
    const waitAndGrow = async (): Promise<void> => {
      await clock.advance(PIN_IDLE_MILLIS);
      await rewrite(2, MAX_IDLE_GROWTH_BYTES + MIB);
    };
    const [name = ''] = await readdir(pins);
    await utimes(join(pins, name), 1, 1);
    await rewrite(1, 100);
    const later = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 1000);
    await valuesOf(reader).finally(() => later.mockRestore());
    await waitAndGrow();
    expect(await reader.isChanged()).toBe(false);
    await waitAndGrow();
    expect(await reader.isChanged()).toBe(true);
  });

  it('keeps a pin from another container, whose process cannot be seen', async () => {
    const { pins, rewrite } = await liveDatabase();
    await writeFile(join(pins, '999999999-1-ab'), '');
    expect(await rewrite(50, 100)).toBeGreaterThan(50 * 4096);
  });

  it('gets no pin beyond the limit', async () => {
    const { path, rewrite } = await liveDatabase();
    const readers: Database[] = [];
    while (readers.length <= MAX_PINS) {
      readers.push(await openReader(path));
      await rewrite(2, 100);
    }
    const changed = await Promise.all(readers.map((reader) => reader.isChanged()));
    expect(changed).toEqual([...Array(MAX_PINS).fill(false), true]);
  });

  it('gets no pin if the directory is unusable, which the server reports once', async () => {
    const { path, pins, rewrite, warn } = await liveDatabase();
    await rm(pins, { recursive: true });
    await writeFile(pins, '');
    const reader = await openReader(path);
    await rewrite(5, 100);
    expect(await reader.isChanged()).toBe(true);
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining('cannot keep pages'), expect.anything()],
    ]);
  });
});

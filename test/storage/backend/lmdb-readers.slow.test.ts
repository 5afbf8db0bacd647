import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { MAX_IDLE_GROWTH_BYTES, pinLmdbFile } from '../../../src/storage/backend/lmdb-pin.js';
import { buildChildProgram, type ChildProgram } from '../../support/child-program.js';
import { tempDir } from '../../support/temp-dir.js';

const MIB = 2 ** 20;

let program: ChildProgram;

beforeAll(async () => {
  program = await buildChildProgram(join(import.meta.dirname, 'lmdb-reader.ts'));
});

afterAll(() => program.remove());

async function liveDatabase() {
  const directory = await tempDir();
  const warn = vi.fn();
  const logger = { ...silentLogger, warn };
  const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true, logger });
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
  return { path: join(directory, LMDB_FILE_NAME), rewrite, warn };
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

  it('gives up its pin if it has stopped reading and the database grows', async () => {
    const { path, rewrite } = await liveDatabase();
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    onTestFinished(() => void vi.useRealTimers());
    const pin = await pinLmdbFile(nodeFs, path, 1000);
    const growAndWait = async (): Promise<void> => {
      await rewrite(1, MAX_IDLE_GROWTH_BYTES + MIB);
      vi.advanceTimersByTime(1000);
    };
    vi.advanceTimersByTime(60_000);
    pin?.touch();
    await growAndWait();
    expect(pin?.isHeld).toBe(true);
    await growAndWait();
    expect(pin?.isHeld).toBe(false);
    await pin?.release();
  });
});

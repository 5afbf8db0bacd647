import { cpSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type Logger, silentLogger } from '../../../src/base/logger.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { type Backend, BUCKETS } from '../../../src/storage/backend/backend.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { LmdbFile } from '../../../src/storage/backend/lmdb-file.js';
import { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { type StoredRow, writeStoredRows } from './format-1.js';
import { all, bytes } from './support.js';

const ROWS = 9000;
const DONE = 'added checksums to the database';

const contents = (backend: Backend) => JSON.stringify(BUCKETS.map((name) => all(backend, name)));

async function formatOf(directory: string): Promise<number> {
  const file = await LmdbFile.open(nodeFs, join(directory, LMDB_FILE_NAME));
  try {
    for await (const { tree } of file.tables()) if (tree.checked !== undefined) return 2;
    return 1;
  } finally {
    await file.close();
  }
}

/** Creates a database of format 1, and a model with the same rows. */
async function earlierDatabase() {
  const directory = await tempDir();
  const model = new MemoryBackend();
  const rows: StoredRow[] = [];
  for (let main = 2; main < ROWS; main++) {
    const value = Buffer.alloc(main % 1000 === 0 ? 9000 : 8, 97 + (main % 26));
    rows.push(['key', encodeRevisionKey(main, 0), value]);
    if (main < 100)
      for (const name of ['auth', 'meta'] as const) rows.push([name, bytes(`${main}`), value]);
  }
  for (const [bucket, key, value] of rows) model.put(bucket, key, value as Buffer);
  await writeStoredRows(directory, rows);
  return { directory, model };
}

async function migrating(directory: string, fs = nodeFs) {
  const lines: string[] = [];
  const note = (message: string) => void (message.includes('checksums') && lines.push(message));
  const logger: Logger = { ...silentLogger, info: note, warn: note };
  const options = { directory, fs, logger, clock: nodeClock, noSync: true, checkWholeFile: true };
  const backend = await LmdbBackend.open({ ...options, maintainsFile: true });
  const end = async (): Promise<string | undefined> => {
    await expect.poll(() => lines.length).toBe(2);
    return lines[1];
  };
  return { backend, lines, end };
}

describe('a database of format 1', () => {
  it('keeps its format if it is opened by a tool', async () => {
    const { directory, model } = await earlierDatabase();
    const backend = await LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
    for (const each of [backend, model]) each.put('meta', bytes('new'), bytes('row'));
    await backend.defragment();
    await backend.commit();
    expect(contents(backend)).toBe(contents(model));
    await backend.close();
    expect(await formatOf(directory)).toBe(1);
  });

  it('migrates while it is written, and survives a crash after each commit', async () => {
    const { directory, model } = await earlierDatabase();
    const { backend, lines } = await migrating(directory);
    const random = seededRandom(3);
    const crashes: { copy: string; expected: string }[] = [];
    for (let round = 0; !lines.includes(DONE); round++) {
      for (let change = 0; change < 60; change++) {
        const bucket = (['auth', 'key', 'key', 'meta'] as const)[change % 4] ?? 'key';
        const main = change % 3 === 0 ? ROWS + 60 * round + change : random.integer(ROWS);
        const key = bucket === 'key' ? encodeRevisionKey(main, 0) : bytes(`${main % 120}`);
        for (const each of [backend, model]) {
          if (change % 5 === 0) each.delete(bucket, key);
          else each.put(bucket, key, bytes(`round ${round}`));
        }
      }
      await backend.commit();
      if (!existsSync(join(directory, `${LMDB_FILE_NAME}.new`)) || crashes.length >= 4) continue;
      const copy = join(directory, `crash-${round}`);
      mkdirSync(copy);
      for (const name of [LMDB_FILE_NAME, `${LMDB_FILE_NAME}.new`]) {
        cpSync(join(directory, name), join(copy, name));
      }
      crashes.push({ copy, expected: contents(model) });
    }
    expect(contents(backend)).toBe(contents(model));
    await backend.close();
    expect(await formatOf(directory)).toBe(2);
    expect(crashes.length).toBeGreaterThan(2);
    for (const { copy, expected } of crashes) {
      const again = await migrating(copy);
      expect(await again.end()).toBe(DONE);
      expect(contents(again.backend)).toBe(expected);
      await again.backend.close();
    }
  });

  it('stays as it is if the server stops first', async () => {
    const { directory } = await earlierDatabase();
    await (await migrating(directory)).backend.close();
    expect(await formatOf(directory)).toBe(1);
    expect(readdirSync(directory).sort()).toEqual([LMDB_FILE_NAME, `${LMDB_FILE_NAME}-lock`]);
  });

  it('stays in use if the migration fails', async () => {
    const { directory, model } = await earlierDatabase();
    const rename = () => Promise.reject(new Error('no space left on device'));
    const { backend, end } = await migrating(
      directory,
      Object.create(nodeFs, { rename: { value: rename } }),
    );
    expect(await end()).toMatch(/failed to add checksums/);
    for (const each of [backend, model]) each.put('meta', bytes('new'), bytes('row'));
    await backend.commit();
    expect(contents(backend)).toBe(contents(model));
    await backend.close();
    expect(readdirSync(directory).sort()).toEqual([LMDB_FILE_NAME, `${LMDB_FILE_NAME}-lock`]);
  });
});

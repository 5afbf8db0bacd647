import { execFileSync } from 'node:child_process';
import { mkdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { BackendOpenError } from '../../../src/storage/backend/backend.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { LmdbEnvironment } from '../../../src/storage/backend/lmdb-environment.js';
import { mapBytesFor, requireRoomToGrow } from '../../../src/storage/backend/lmdb-map.js';
import { openFailure } from '../../../src/storage/backend/lmdb-open.js';
import { MAX_WHOLE_ROWS } from '../../../src/storage/backend/written-ahead.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { tempDir } from '../../support/temp-dir.js';

const GIB = 2 ** 30;
const revision = (main: number): Buffer => encodeRevisionKey(main, 0);

/** Creates a closed database with the revision 10. */
async function closedDatabase() {
  const directory = await tempDir();
  const open = () => LmdbBackend.open({ directory, clock: nodeClock, noSync: true });
  const backend = await open();
  backend.put('key', revision(10), Buffer.from('kept'));
  await backend.close();
  const path = join(directory, LMDB_FILE_NAME);
  return { open, path, table: `${path}-lock` };
}

async function changeMetaPages(path: string, change: (page: Buffer) => void): Promise<void> {
  const bytes = await readFile(path);
  for (const at of [0, 4096]) change(bytes.subarray(at));
  await writeFile(path, bytes);
}

describe('opening an LMDB file', () => {
  it('keeps no more of earlier files if each has a new name, as received snapshots do', async () => {
    const directory = await tempDir();
    const { allDbs } = (await import('lmdb')) as unknown as { allDbs: Map<string, unknown> };
    const kept = new Set<number>();
    for (const name of ['1.snap.lmdb', '2.snap.lmdb', '3.snap.lmdb']) {
      await (await LmdbEnvironment.open(join(directory, name), { noSync: true })).close();
      kept.add(allDbs.size);
    }
    expect([...kept]).toHaveLength(1);
  });

  it.each<[string, (table: string) => unknown]>([
    ['is missing', () => {}],
    ['is empty', (table) => writeFile(table, '')],
    ['holds garbage', (table) => writeFile(table, Buffer.alloc(40_000, 0xa5))],
    ['is a link to nowhere', (table) => symlink('/absent/table', table)],
    ['is a link to itself', (table) => symlink(table, table)],
    ['is a pipe', (table) => execFileSync('mkfifo', [table])],
  ])('works if the reader table %s', async (_, make) => {
    const { open, table } = await closedDatabase();
    await rm(table);
    await make(table);
    const backend = await open();
    expect(String(backend.get('key', revision(10)))).toBe('kept');
    await backend.close();
    expect((await stat(table)).isFile()).toBe(true);
  });

  it.each<[string, (path: string) => Promise<unknown>, RegExp]>([
    [
      'the reader table is a directory',
      (path) => rm(`${path}-lock`).then(() => mkdir(`${path}-lock`)),
      /is a directory.*db\.lmdb-lock/,
    ],
    [
      'the file is a pipe',
      (path) => rm(path).then(() => execFileSync('mkfifo', [path])),
      /it is not a regular file/,
    ],
    [
      'the meta pages name more pages than any machine can map',
      (path) => changeMetaPages(path, (page) => page.writeBigUInt64LE(2n ** 48n, 144)),
      /it ends long before its last page/,
    ],
    [
      'the meta pages say that the file is encrypted',
      (path) => changeMetaPages(path, (page) => page.writeUInt16LE(0x2008, 52)),
      /encrypt/i,
    ],
  ])('says why it fails if %s', async (_, spoil, message) => {
    const { open, path } = await closedDatabase();
    await spoil(path);
    const error = await open().catch((failure: unknown) => failure);
    expect(error).toBeInstanceOf(BackendOpenError);
    expect(String(error)).toMatch(message);
  });

  it('explains a file system that cannot map files', async () => {
    const refusal = Object.assign(new Error('No such device'), { code: 19 });
    expect((await openFailure('/data/db.lmdb', refusal)).message).toContain(
      'No such device; the database needs a file system with file locks and shared memory maps',
    );
  });

  it.each([1, MAX_WHOLE_ROWS + 1])(
    'finds the last revision, so that %i rows before it are not taken for new ones',
    async (count) => {
      const { open } = await closedDatabase();
      const backend = await open();
      for (let sub = 0; sub < count; sub++) {
        backend.put('key', encodeRevisionKey(5, sub), Buffer.from('older'));
      }
      backend.put('key', revision(10), Buffer.from('changed'));
      backend.put('key', revision(11), Buffer.from('newer'));
      await backend.commit();
      const values = [...backend.range('key', revision(1))].map(([, value]) => String(value));
      expect(values).toEqual([...Array(count).fill('older'), 'changed', 'newer']);
      await backend.close();
    },
  );
});

describe('the map of an LMDB file', () => {
  it('leaves half of a limited address space free, unless the file needs more', () => {
    expect(mapBytesFor(0, Number.POSITIVE_INFINITY)).toBe(16 * GIB);
    expect(mapBytesFor(GIB, 14 * GIB) / GIB).toBeCloseTo(7, 0);
    expect(mapBytesFor(3 * GIB, 4 * GIB)).toBeGreaterThan(3 * GIB);
    expect(() => mapBytesFor(4 * GIB, 4 * GIB)).toThrow(/needs 4.3 GB of address space.*ulimit -v/);
  });

  it('grows only if there is room for a second map', () => {
    expect(() => requireRoomToGrow(GIB / 2, GIB, () => 0)).not.toThrow();
    expect(() => requireRoomToGrow(GIB, GIB, () => 3 * GIB)).not.toThrow();
    expect(() => requireRoomToGrow(GIB, GIB, () => 2 * GIB)).toThrow('ulimit -v');
  });
});

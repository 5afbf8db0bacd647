import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Fs } from '../../../src/base/platform/files/fs.js';
import type { RowSource } from '../../../src/storage/backend/backend.js';
import {
  LMDB_FILE_NAME,
  LmdbBackend,
  SNAPSHOT_WAIT_MILLIS,
} from '../../../src/storage/backend/lmdb.js';
import { ManualClock } from '../../support/manual-clock.js';
import { tempDir } from '../../support/temp-dir.js';
import { windowsRules } from '../../support/windows-rules.js';
import { all, bytes, get, put } from './support.js';

async function open(directory: string, fs: Fs = windowsRules) {
  const clock = new ManualClock();
  const failures: Error[] = [];
  const onFatal = (error: Error) => void failures.push(error);
  const backend = await LmdbBackend.open({ directory, fs, clock, noSync: true, onFatal });
  onTestFinished(() => backend.close().catch((error) => expect(failures).toContain(error)));
  return { backend, clock, failures };
}

/** Opens a new database with the committed row `a`. */
async function filled(fs?: Fs) {
  const directory = await tempDir();
  const opened = await open(directory, fs);
  put(opened.backend, 'a', 'old');
  await opened.backend.commit();
  return { directory, ...opened };
}

async function rowsAfterRestart(backend: LmdbBackend, directory: string) {
  await backend.close();
  expect(readdirSync(directory).sort()).toEqual([LMDB_FILE_NAME, `${LMDB_FILE_NAME}-lock`]);
  return all((await open(directory)).backend);
}

async function* newRows(): RowSource {
  yield { bucket: 'key', rows: [[bytes('a'), bytes('new')]] };
}

/** Returns the rules, and calls `visit` while the new file is renamed. */
function watchingRename(visit: () => void): Fs {
  return {
    ...windowsRules,
    async rename(from, to) {
      visit();
      await windowsRules.rename(from, to);
      visit();
    },
  };
}

describe.skipIf(process.platform !== 'linux')("LmdbBackend under Windows' rules", () => {
  it('could not replace its file as it does elsewhere', async () => {
    const { backend } = await filled({ ...windowsRules, guardsOpenFiles: false });
    await expect(backend.defragment()).rejects.toMatchObject({ code: 'EBUSY' });
  });

  it('shrinks in a defragmentation, and serves reads and writes meanwhile', async () => {
    const seen: unknown[] = [];
    const { backend, directory } = await filled(
      watchingRename(() => {
        put(backend, 'b', 'meanwhile');
        seen.push([get(backend, 'a'), get(backend, 'absent'), all(backend).length]);
      }),
    );
    put(backend, 'large', 'x'.repeat(2_000_000));
    await backend.commit();
    backend.delete('key', bytes('large'));
    await backend.commit();
    await backend.defragment();
    expect(seen).toEqual(Array(2).fill(['old', undefined, 2]));
    expect(backend.size().allocated).toBeLessThan(200_000);
    expect((await rowsAfterRestart(backend, directory)).join()).toBe('a,old,b,meanwhile');
  });

  it('defragments when the last snapshot is closed, or gives up', async () => {
    const { backend, directory, clock } = await filled();
    const snapshot = await backend.snapshot();
    let refusal: unknown;
    void backend.defragment().catch((error: unknown) => {
      refusal = error;
    });
    await expect
      .poll(async () => {
        await clock.advance(SNAPSHOT_WAIT_MILLIS);
        return String(refusal);
      })
      .toContain('try again');
    expect(get(snapshot, 'a')).toBe('old');
    const done = backend.defragment();
    await expect.poll(() => readdirSync(directory)).toContain('db.lmdb.defragment');
    snapshot.close();
    await done;
    expect(await rowsAfterRestart(backend, directory)).toEqual([['a', 'old']]);
  });

  it('keeps serving from the old file if another reader has it open', async () => {
    const { backend, directory, failures } = await filled();
    const reader = await windowsRules.open(join(directory, LMDB_FILE_NAME), { read: true });
    await expect(backend.defragment()).rejects.toMatchObject({ code: 'EPERM' });
    await reader.close();
    put(backend, 'b', 'later');
    await backend.commit();
    expect(failures).toEqual([]);
    expect((await rowsAfterRestart(backend, directory)).join()).toBe('a,old,b,later');
  });

  it('switches to new contents in one turn, and ends the snapshots of the old ones', async () => {
    const seen: unknown[] = [];
    const look = () => void seen.push(get(backend, 'a'));
    const { backend, directory } = await filled(watchingRename(look));
    const snapshot = await backend.snapshot();
    put(backend, 'dropped', '');
    await backend.replaceWith(newRows(), () => {
      look();
      put(backend, 'b', 'adopted');
    });
    expect(seen).toEqual(['new', 'new', 'new']);
    expect(() => get(snapshot, 'a')).toThrow('closed');
    expect((await rowsAfterRestart(backend, directory)).join()).toBe('a,new,b,adopted');
  });

  it('stops, and keeps the old file whole, if new contents cannot replace it', async () => {
    const { backend, directory, failures } = await filled();
    const reader = await windowsRules.open(join(directory, LMDB_FILE_NAME), { read: true });
    const replaced = backend.replaceWith(newRows(), () => put(backend, 'b', 'adopted'));
    await expect(replaced).rejects.toMatchObject({ code: 'EPERM' });
    await reader.close();
    expect(failures).toHaveLength(1);
    await expect(backend.close()).rejects.toBe(failures[0]);
    expect(all((await open(directory)).backend)).toEqual([['a', 'old']]);
  });
});

import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type CCalls, loadCLibrary } from '../../../../src/base/platform/c-library.js';
import { mappingsOf } from '../../../../src/base/platform/process/file-mappings.js';
import {
  PageRelease,
  RELEASE_STEP_BYTES,
} from '../../../../src/base/platform/process/page-release.js';
import { ManualClock } from '../../../../src/base/platform/time/manual-clock.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../../src/storage/backend/lmdb.js';
import { SCRUB_REST_MILLIS } from '../../../../src/storage/backend/scrub.js';
import { encodeRevisionKey } from '../../../../src/storage/mvcc/revision-key.js';
import { tempDir } from '../../../support/temp-dir.js';

const MIB = 2 ** 20;

/** Opens a database with rows of one MiB. */
async function filled(rows: number, directory: string) {
  const failures: unknown[] = [];
  const release = new PageRelease((await loadCLibrary()) as CCalls, (error) =>
    failures.push(error),
  );
  const clock = new ManualClock();
  const releasePages = (path: string) => release.step(path);
  const backend = await LmdbBackend.open({
    directory,
    clock,
    noSync: true,
    maintainsFile: true,
    releasePages,
  });
  onTestFinished(() => backend.close());
  for (let row = 1; row <= rows; row++) {
    backend.put('key', encodeRevisionKey(row, 0), Buffer.alloc(MIB, row));
  }
  await backend.commit();
  const path = join(directory, LMDB_FILE_NAME);
  const readAll = () => {
    for (let row = 1; row <= rows; row++) {
      expect(backend.get('key', encodeRevisionKey(row, 0))?.equals(Buffer.alloc(MIB, row))).toBe(
        true,
      );
    }
  };
  const residentMib = () => {
    const entry = new RegExp(`^${mappingsOf(path)[0]?.start.toString(16)}-.*?^Rss: +(\\d+)`, 'ms');
    return Number(entry.exec(readFileSync('/proc/self/smaps', 'utf8'))?.[1]) / 1024;
  };
  return { backend, clock, release, path, failures, readAll, residentMib };
}

describe.runIf(process.platform === 'linux')('the release of mapped pages', () => {
  it('takes a bounded part in each step, and loses no row', async () => {
    const { release, path, failures, readAll, residentMib } = await filled(
      RELEASE_STEP_BYTES / MIB + 16,
      await tempDir(),
    );
    readAll();
    release.step(path);
    expect(residentMib()).toBeGreaterThan(0);
    expect(residentMib()).toBeLessThan(20);
    release.step(path);
    expect(residentMib()).toBe(0);
    readAll();
    expect(failures).toEqual([]);
  });

  it('runs in the background, also after a defragmentation and under an odd path', async () => {
    const top = await tempDir();
    mkdirSync(join(top, 'a b\nü\r'));
    symlinkSync(join(top, 'a b\nü\r'), join(top, 'link'));
    const { backend, clock, failures, readAll, residentMib } = await filled(16, join(top, 'link'));
    await backend.defragment();
    readAll();
    expect(residentMib()).toBeGreaterThan(0);
    await clock.advance(SCRUB_REST_MILLIS);
    await expect.poll(residentMib).toBe(0);
    readAll();
    expect(failures).toEqual([]);
  });

  it('never touches writable or private mappings', async () => {
    const { path } = await filled(1, await tempDir());
    expect(mappingsOf(`${path}-lock`)).toEqual([]);
    expect(mappingsOf(process.execPath)).toEqual([]);
  });

  it('tries again after a failure', async () => {
    const { release, path, failures, readAll, residentMib } = await filled(16, await tempDir());
    readAll();
    release.step(`${path}.moved`);
    expect(String(failures)).toMatch(/ENOENT/);
    release.step(path);
    expect(residentMib()).toBe(0);
  });

  it('reports a refusal once', async () => {
    const { path, readAll } = await filled(16, await tempDir());
    const failures: unknown[] = [];
    const refusing = { library: { func: () => () => -1 }, errno: () => 1, callback: () => {} };
    const release = new PageRelease(refusing, (error) => failures.push(error));
    release.step(path);
    readAll();
    release.step(path);
    expect(String(failures)).toBe('Error: madvise: EPERM');
  });
});

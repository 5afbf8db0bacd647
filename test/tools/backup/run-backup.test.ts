import { beforeEach, describe, expect, it } from 'vitest';
import type { FsOperation } from '../../../src/base/platform/files/memory-fs.js';
import { nodeRandom } from '../../../src/base/platform/random/node-random.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { readCatalog } from '../../../src/tools/backup/catalog.js';
import { DirectoryStore } from '../../../src/tools/backup/directory-store.js';
import { runBackup } from '../../../src/tools/backup/run-backup.js';
import { SimulatedFs } from '../../support/simulated-fs.js';
import { snapshotImage, sourceOf } from './support.js';

const OPERATIONS: readonly FsOperation[] = ['open', 'write', 'sync', 'rename', 'syncDirectory'];
/** A backup calls each operation fewer times than this. */
const MAX_SKIPPED = 50;

let fs: SimulatedFs;
let store: DirectoryStore;
let wallMillis: number;

beforeEach(async () => {
  fs = new SimulatedFs();
  wallMillis = Date.UTC(2026, 0, 31);
  const clock = { ...nodeClock, wallMillis: () => wallMillis };
  store = new DirectoryStore({ fs, clock, random: nodeRandom, path: '/backups' });
  await store.prepare();
});

function backUp(source = sourceOf(snapshotImage(100)), signal?: AbortSignal) {
  const clock = { ...nodeClock, wallMillis: () => wallMillis++ };
  const temporaryPath = store.temporaryPath('snapshot');
  return runBackup({ fs, clock, source, store, temporaryPath, signal });
}

describe('runBackup', () => {
  it('describes the backup in the manifest', async () => {
    const manifest = await backUp();
    expect(manifest).toMatchObject({
      name: '2026-01-31T00-00-00.000Z',
      clusterId: 'c',
      memberId: 'a',
      revision: 101,
      keys: 100,
      raftTerm: 7,
    });
    expect(await readCatalog(store)).toMatchObject([{ name: manifest.name, manifest }]);
    expect(await fs.readDirectory('/backups')).toEqual([
      '2026-01-31T00-00-00.000Z.db.gz',
      '2026-01-31T00-00-00.000Z.json',
    ]);
  });

  it.each(OPERATIONS)('leaves nothing behind, whichever %s fails', async (operation) => {
    await backUp();
    const before = await fs.readDirectory('/backups');
    let failures = 0;
    for (let skip = 0; skip < MAX_SKIPPED; skip++) {
      fs.failNext({ operation, code: 'ENOSPC', skip, pathContains: '/backups' });
      // Use new data each time, because a backup of unchanged data needs fewer operations.
      const error = await backUp(sourceOf(snapshotImage(101 + skip))).then(
        () => undefined,
        (reason: unknown) => reason,
      );
      if (error === undefined) break;
      failures++;
      expect(String(error)).toContain('no space left on device');
      expect(await fs.readDirectory('/backups')).toEqual(before);
    }
    expect(failures).toBeGreaterThan(0);
    expect(failures).toBeLessThan(MAX_SKIPPED);
  });

  it('refuses a snapshot that is truncated or corrupted in transit', async () => {
    const image = snapshotImage(100);
    await expect(backUp(sourceOf(image.subarray(0, 8192)))).rejects.toThrow('sha256');
    const changed = Buffer.from(image);
    changed[5000] = (changed[5000] ?? 0) ^ 1;
    await expect(backUp(sourceOf(changed))).rejects.toThrow('expected sha256');
    expect(await fs.readDirectory('/backups')).toEqual([]);
  });

  it('removes its files when it is aborted', async () => {
    const controller = new AbortController();
    const source = sourceOf(snapshotImage(100));
    const snapshot = async function* () {
      for await (const part of source.snapshot(undefined)) {
        yield part;
        controller.abort('SIGTERM');
      }
    };
    await expect(backUp({ ...source, snapshot }, controller.signal)).rejects.toBe('SIGTERM');
    expect(await fs.readDirectory('/backups')).toEqual([]);
  });
});

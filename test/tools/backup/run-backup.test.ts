import { createHash } from 'node:crypto';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import type { FsOperation } from '../../../src/base/platform/files/memory-fs.js';
import { newPartPath } from '../../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { readCatalog } from '../../../src/tools/backup/catalog.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { SimulatedFs } from '../../support/simulated-fs.js';
import { readChains, snapshotImage, sourceOf, storeBackup } from './support.js';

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
  store = new DirectoryStore({ fs, clock, path: '/backups' });
  await store.prepare();
});

function backUp(source = sourceOf(snapshotImage(100)), signal?: AbortSignal) {
  const clock = { ...nodeClock, wallMillis: () => wallMillis++ };
  const temporaryPath = newPartPath(store.locate('snapshot'));
  return storeBackup({ fs, clock, source, store, temporaryPath, signal });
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

  it.each(OPERATIONS)('leaves nothing or a whole backup, whichever %s fails', async (operation) => {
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
      // Another program may have seen a manifest whose name was not synced, and pruned for it.
      const [, published] = await readChains(store);
      if (published !== undefined) {
        expect([operation, published.restorable !== undefined]).toEqual(['syncDirectory', true]);
        await store.removeBackup(published.manifest.name);
      }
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

  it('packs while the snapshot arrives, but sends nothing if the data may be unchanged', async () => {
    const image = snapshotImage(100);
    const create = vi.spyOn(store, 'create');
    const createdBeforeTheEnd = async (revision: number): Promise<number> => {
      create.mockClear();
      let created = 0;
      const snapshot = async function* () {
        yield* sourceOf(image).snapshot(undefined);
        created = create.mock.calls.length;
      };
      await backUp({ ...sourceOf(image), revision, snapshot });
      return created;
    };
    expect(await createdBeforeTheEnd(101)).toBe(1);
    expect(await createdBeforeTheEnd(101)).toBe(0);
    expect(create.mock.calls.map(([name]) => name.slice(24))).toEqual(['.json']);
    expect(await createdBeforeTheEnd(102)).toBe(1);
  });

  it('ends the download as soon as the store fails', async () => {
    vi.spyOn(store, 'create').mockRejectedValue(new Error('the store is gone'));
    const snapshot = async function* (signal: AbortSignal | undefined) {
      yield { blob: Buffer.alloc(4096), remainingBytes: 4096 };
      if (!signal?.aborted)
        await new Promise((resolve) => signal?.addEventListener('abort', resolve));
      throw new Error('cancelled');
    };
    await expect(backUp({ ...sourceOf(Buffer.alloc(0)), snapshot })).rejects.toThrow(
      'the store is gone',
    );
    expect(await fs.readDirectory('/backups')).toEqual([]);
  });

  it('publishes nothing of a damaged database, although its hash is right', async () => {
    const pages = snapshotImage(1000)
      .subarray(0, -32)
      .fill(0, 5 * 4096, 6 * 4096);
    const snapshot = Buffer.concat([pages, createHash('sha256').update(pages).digest()]);
    await expect(backUp(sourceOf(snapshot))).rejects.toThrow('page 5');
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

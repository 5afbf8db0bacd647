import { createHash } from 'node:crypto';
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import type { FsOperation } from '../../../../src/base/platform/files/memory-fs.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { validSnapshots } from '../../../../src/storage/wal/reader.js';
import {
  BboltError,
  RestoreError,
  SnapshotChecksumError,
  type SnapshotRestoreOptions,
} from '../../../../src/tools/files/snapshot-restore/snapshot-restore.js';
import { snapshotStatus } from '../../../../src/tools/files/snapshots/snapshot-status.js';
import { seededRandom } from '../../../support/seeded-random.js';
import type { CrashMode } from '../../../support/simulated-file.js';
import { tempDir } from '../../../support/temp-dir.js';
import { diskWithSnapshot, restore, SOURCE, snapshotBytes, treeOf } from './snapshot-restore.js';

const CRASH_MODES: readonly CrashMode[] = ['keep', 'lose', 'tear', 'garble'];

/** Options with which a restore fails, and the expected message. */
const REFUSED: readonly [string, Partial<SnapshotRestoreOptions>, RegExp | string][] = [
  ['a missing file', { path: '/backup/none.db' }, /ENOENT.*none\.db/],
  [
    'a directory that holds something',
    { dataDirectory: '/backup' },
    'data-dir "/backup" not empty or could not be read',
  ],
  [
    'a file in the place of a directory',
    { dataDirectory: SOURCE },
    `data-dir "${SOURCE}" not empty or could not be read`,
  ],
  ['a log directory that exists', { walDirectory: '/out' }, 'wal-dir "/out" exists'],
  ['too high a revision', { bumpRevision: 2n ** 63n }, /--bump-revision \d+ is too large/],
];

describe('a failed restore', () => {
  it.each(REFUSED)('because of %s leaves nothing behind', async (_, options, message) => {
    const fs = await diskWithSnapshot();
    const before = await treeOf(fs, '/');
    await expect(restore(fs, options)).rejects.toThrow(message);
    expect(await treeOf(fs, '/')).toEqual(before);
  });

  it.each(['etcd', 'etcdkit'] as const)(
    'because of a wrong or missing hash leaves nothing behind (%s)',
    async (format) => {
      const directory = await tempDir();
      const path = join(directory, 's.db');
      const sound = snapshotBytes();
      const options = {
        path,
        dataDirectory: join(directory, 'data'),
        walDirectory: join(directory, 'data/member/wal'),
        format,
      };
      await writeFile(path, sound.subarray(0, -32));
      const missing = await restore(nodeFs, options).catch((error: unknown) => error);
      expect(missing).toBeInstanceOf(RestoreError);
      expect(missing).toMatchObject({
        message: 'snapshot missing hash but --skip-hash-check=false',
        hint: "a copy of a member's db has no hash: restore it with --skip-hash-check",
      });
      const flipped = Buffer.from(sound);
      flipped[sound.length - 1] = (flipped[sound.length - 1] ?? 0) ^ 1;
      await writeFile(path, flipped);
      const numbers = (bytes: Buffer) => `[${[...bytes].join(' ')}]`;
      const right = createHash('sha256').update(sound.subarray(0, -32)).digest();
      await expect(restore(nodeFs, options)).rejects.toThrow(
        new SnapshotChecksumError(
          `expected sha256 ${numbers(flipped.subarray(-32))}, got ${numbers(right)}`,
        ),
      );
      expect(await readdir(directory)).toEqual(['s.db']);
      // If the hash check is skipped, the hash is removed without being compared, and a file
      // without a hash is accepted.
      await restore(nodeFs, { ...options, skipsHashCheck: true });
      await writeFile(path, sound.subarray(0, -32));
      const other = join(directory, 'other');
      await restore(nodeFs, {
        ...options,
        skipsHashCheck: true,
        dataDirectory: other,
        walDirectory: join(other, 'member/wal'),
      });
    },
  );

  it.each([
    ['etcd', 0n],
    ['etcdkit', 0n],
    ['etcd', 5n],
  ] as const)('because of damage leaves nothing behind (%s, %d)', async (format, bumpRevision) => {
    const directory = await tempDir();
    const sound = snapshotBytes().subarray(0, -32);
    const random = seededRandom(11);
    let refused = 0;
    for (let round = 0; round < 60; round++) {
      const damaged = Buffer.from(sound);
      const at = Math.floor(random.float() * damaged.length);
      damaged[at] = (damaged[at] ?? 0) ^ (1 << Math.floor(random.float() * 8));
      const path = join(directory, 's.db');
      await writeFile(path, damaged);
      const data = join(directory, `data-${round}`);
      try {
        await restore(nodeFs, {
          path,
          dataDirectory: data,
          walDirectory: join(data, 'member/wal'),
          format,
          bumpRevision,
          skipsHashCheck: true,
        });
      } catch (error) {
        if (!(error instanceof BboltError)) throw error;
        refused++;
        expect((await readdir(directory)).filter((name) => name.includes(`-${round}`))).toEqual([]);
      }
    }
    expect(refused).toBeGreaterThan(3);
  });

  it('leaves no files behind, whichever disk operation fails', async () => {
    const operations: readonly FsOperation[] = [
      'open',
      'read',
      'write',
      'sync',
      'truncate',
      'makeDirectory',
      'rename',
      'syncDirectory',
    ];
    for (const operation of operations) {
      let failures = 0;
      for (let skip = 0; ; skip++) {
        const fs = await diskWithSnapshot();
        const before = await treeOf(fs, '/');
        fs.failNext({ operation, code: 'EIO', skip });
        const options = { dataDirectory: '/out/data', walDirectory: '/out/logs' };
        const error = await restore(fs, options).catch((reason: unknown) => reason);
        if (error === undefined) break;
        failures++;
        expect(error, `${operation} ${skip}`).toBeInstanceOf(Error);
        expect(await treeOf(fs, '/'), `${operation} ${skip}`).toEqual(before);
      }
      expect(failures, operation).toBeGreaterThan(0);
    }
  });

  it.each(['etcd', 'etcdkit'] as const)(
    'leaves no files when it is interrupted (%s)',
    async (format) => {
      const directory = await tempDir();
      const path = join(directory, 's.db');
      await writeFile(path, snapshotBytes());
      const data = join(directory, 'data');
      let steps = 0;
      for (let last = 0; ; last++) {
        const controller = new AbortController();
        steps = 0;
        const stopped = await restore(nodeFs, {
          path,
          dataDirectory: data,
          walDirectory: join(data, 'member/wal'),
          format,
          signal: controller.signal,
          onProgress: () => {
            if (steps++ === last) controller.abort('stop');
          },
        }).catch((reason: unknown) => reason);
        if (stopped === undefined) break;
        expect(stopped).toBe('stop');
        expect(await readdir(directory)).toEqual(['s.db']);
      }
      expect(steps).toBeGreaterThan(0);
    },
  );

  it('spares what another restore has put into a parent that both had to create', async () => {
    const fs = await diskWithSnapshot();
    const before: string[] = [];
    const makeDirectory = fs.makeDirectory.bind(fs);
    // The other restore finishes after this one has found the parent missing.
    vi.spyOn(fs, 'makeDirectory').mockImplementationOnce(async (path, options) => {
      await restore(fs, { dataDirectory: '/out/new/m1', walDirectory: '/out/new/m1/member/wal' });
      before.push(...(await treeOf(fs, '/out')));
      fs.failNext({ operation: 'syncDirectory', code: 'EIO' });
      return makeDirectory(path, options);
    });
    const places = { dataDirectory: '/out/new/m2', walDirectory: '/out/new/m2/member/wal' };
    await expect(restore(fs, places)).rejects.toThrow('mkdir /out/new/m2');
    expect(before).toContain('/out/new/m1/member/snap/db');
    expect(await treeOf(fs, '/out')).toEqual(before);
  });

  it('reports a full disk like etcd and leaves no files behind', async () => {
    const fs = await diskWithSnapshot();
    const before = await treeOf(fs, '/');
    fs.limitSpace(40_000);
    await expect(restore(fs)).rejects.toThrow(/^write \/out\/.*\/db: no space left on device$/);
    expect(await treeOf(fs, '/')).toEqual(before);
  });

  it('leaves either a complete directory or no directory after a power failure', async () => {
    const random = seededRandom(5);
    const seen = { whole: 0, none: 0 };
    for (let round = 0; round < 60; round++) {
      const left = { operations: Number.POSITIVE_INFINITY };
      const first = await diskWithSnapshot(snapshotBytes(), {
        pace: async () => {
          if (left.operations-- < 0) throw new Error('power is lost');
        },
      });
      left.operations = Math.floor(random.float() * 140);
      await restore(first).catch(() => {});
      left.operations = Number.POSITIVE_INFINITY;
      const fs = first.crash(random, CRASH_MODES[round % CRASH_MODES.length] ?? 'lose');
      if ((await fs.stat('/out/data')) === undefined) {
        seen.none++;
        continue;
      }
      seen.whole++;
      await snapshotStatus(fs, '/out/data/member/snap/db');
      expect((await validSnapshots(fs, '/out/data/member/wal')).at(-1)?.index).toBe(3);
    }
    expect(seen.none).toBeGreaterThan(5);
  });
});

import { describe, expect, it, vi } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { silentGauge, silentHistogram } from '../../src/base/metrics.js';
import { errnoError } from '../../src/base/platform/errno.js';
import type { Fs } from '../../src/base/platform/files/fs.js';
import { publishFile, replaceFile } from '../../src/base/platform/files/whole-file.js';
import { saveSnapshotDatabase } from '../../src/storage/snap/snapshot-database.js';
import { snapshotDatabaseName } from '../../src/storage/snap/snapshot-file.js';
import { Snapshotter } from '../../src/storage/snap/snapshotter.js';
import { purgeOldest, removeSnapshotDatabasesBefore } from '../../src/storage/wal/purge.js';
import { repairWal } from '../../src/storage/wal/repair.js';
import { ManualClock } from '../support/manual-clock.js';
import { seededRandom } from '../support/seeded-random.js';
import { SimulatedFs } from '../support/simulated-fs.js';
import {
  createWriter,
  entry,
  fileBytes,
  putFile,
  readEntries,
  reopen,
  state,
  VOTERS,
  WAL,
} from './wal/support.js';

const clock = new ManualClock();
const DATABASE = `/${snapshotDatabaseName(7)}`;
const SEGMENT = `${WAL}/0000000000000000-0000000000000000.wal`;
const SNAPSHOT = { index: 7, term: 2, confState: VOTERS, data: Buffer.from('members') };
const BLOCKS = [1, 2, 3, 4, 5].map((byte) => Buffer.alloc(600_000, byte));

async function* blocks(list = BLOCKS) {
  yield* list;
}

/** A disk that knows its open files, and on which the operation with a given number fails. */
function watchedDisk() {
  const disk = { left: -1, failed: '', open: 0, log: [] as string[] };
  const fs = new SimulatedFs({
    async pace(operation, path) {
      disk.log.push(operation);
      if (operation === 'close') disk.open--;
      if (operation === 'close' || disk.left-- !== 0) return;
      disk.failed = `${operation} ${path}`;
      throw errnoError('EIO', operation, path);
    },
  });
  const open = fs.open.bind(fs);
  fs.open = async (...args) => {
    const file = await open(...args);
    disk.open++;
    return file;
  };
  return { fs, disk };
}

async function writeLog(fs: Fs) {
  const writer = await createWriter(fs);
  try {
    await writer.save(state(1, 0), [entry(1)]);
    await writer.save(undefined, [entry(2, 'x'.repeat(3000))]);
  } finally {
    await writer.close();
  }
}

async function tearLog(fs: Fs) {
  await writeLog(fs);
  await putFile(fs, SEGMENT, (await fileBytes(fs, SEGMENT)).fill(0, 1024));
}

interface Job {
  before?(fs: Fs): Promise<unknown>;
  run(fs: Fs): Promise<unknown>;
  read(fs: Fs): Promise<unknown>;
  result: unknown;
  /** Operations that the job can do without. */
  optional?: RegExp;
}

const newText = { read: async (fs: Fs) => String(await fileBytes(fs, '/file')), result: 'new' };
const JOBS: Record<string, Job> = {
  'a replaced file': {
    before: (fs) => replaceFile(fs, '/file', 'the old text'),
    run: (fs) => replaceFile(fs, '/file', 'new'),
    optional: /^readDirectory/,
    ...newText,
  },
  'a file that must be new': {
    run: (fs) => replaceFile(fs, '/file', 'new', { isNew: true }),
    optional: /^(readDirectory|link)/,
    ...newText,
  },
  'a file that other code wrote': {
    async before(fs) {
      const file = await fs.open('/written', { write: true, create: true });
      await file.write([Buffer.from('new')], 0);
      await file.close();
    },
    run: (fs) => publishFile(fs, '/written', '/file'),
    ...newText,
  },
  'a received database': {
    run: (fs) => saveSnapshotDatabase({ fs, clock, directory: '/' }, 7, blocks()),
    read: (fs) => fileBytes(fs, DATABASE),
    result: Buffer.concat(BLOCKS),
  },
  'a snapshot file over a longer one': {
    before: (fs) =>
      new Snapshotter(fs, '/', { clock }).save({ ...SNAPSHOT, data: Buffer.alloc(99) }),
    run: (fs) => new Snapshotter(fs, '/', { clock }).save(SNAPSHOT),
    read: (fs) => new Snapshotter(fs, '/', { clock }).load(),
    result: SNAPSHOT,
  },
  'a new log': {
    run: writeLog,
    read: async (fs) => (await readEntries(fs)).length,
    result: 2,
    optional: /\/0\.tmp$/,
  },
  'a continued log': {
    before: writeLog,
    async run(fs) {
      const { writer } = await reopen(fs);
      await writer.save(undefined, [entry(3)]).finally(() => writer.close());
    },
    read: async (fs) => (await readEntries(fs)).length,
    result: 3,
    optional: /\/0\.tmp$/,
  },
  'a repaired log': {
    before: tearLog,
    run: (fs) => repairWal(fs, WAL),
    read: async (fs) => [await repairWal(fs, WAL), (await fs.stat(`${SEGMENT}.broken`))?.size],
    result: [false, 1 << 16],
  },
};

describe.each(Object.entries(JOBS))('%s', (_name, job) => {
  it('is durable, or the failure of any one operation is reported; no file stays open', async () => {
    for (let step = 0, isDone = false; !isDone; step++) {
      const { fs, disk } = watchedDisk();
      await job.before?.(fs);
      disk.left = step;
      const [outcome] = await Promise.allSettled([job.run(fs)]);
      disk.left = -1;
      isDone = disk.failed === '';
      expect(disk.open, disk.failed).toBe(0);
      expect((await fs.readDirectory('/')).join(), disk.failed).not.toMatch(/tmp|\.part/);
      if (outcome.status === 'rejected') {
        expect(String(outcome.reason), disk.failed).toMatch(/EIO|input\/output/);
        continue;
      }
      if (!isDone) expect(disk.failed).toMatch(job.optional ?? /^$/);
      expect(await job.read(fs.crash(seededRandom(1), 'lose')), disk.failed).toEqual(job.result);
    }
  });
});

describe('a received database', () => {
  it('is written in large parts, and replaces neither its twin nor a transfer', async () => {
    const { fs, disk } = watchedDisk();
    const options = { fs, clock, directory: '/' };
    const others = ['tmp0000000000000007.0', 'tmp0000000000000007.1'];
    for (const name of others) await putFile(fs, name, Buffer.of(1));
    disk.log.length = 0;
    expect(await saveSnapshotDatabase(options, 7, blocks())).toBe(true);
    expect(disk.log.filter((operation) => operation === 'write')).toHaveLength(3);
    expect(await saveSnapshotDatabase(options, 7, blocks([Buffer.of(9)]))).toBe(false);
    expect(await fs.stat(DATABASE)).toMatchObject({ size: 3_000_000, mode: 0o600 });
    expect(await fs.readDirectory('/')).toEqual([DATABASE.slice(1), ...others]);
  });

  it('and a snapshot file report the seconds of their sync, and of all', async () => {
    const millis: Record<string, number> = { sync: 2000, syncDirectory: 1000 };
    const fs = new SimulatedFs({
      pace: async (operation) => clock.advance(millis[operation] ?? 0),
    });
    const seen: number[] = [];
    const histogram = { observe: (seconds: number) => void seen.push(seconds) };
    const metrics = { encodeSeconds: histogram, syncSeconds: histogram, saveSeconds: histogram };
    clock.advance(500);
    await saveSnapshotDatabase({ fs, clock, directory: '/', metrics }, 7, blocks());
    await new Snapshotter(fs, '/', { clock, metrics }).save(SNAPSHOT);
    expect(seen).toEqual([2, 3, 0, 2, 3]);
  });
});

it('a log reports the time that each record takes to encode', async () => {
  const seen: unknown[] = [];
  const writeSeconds = { observe: (...sample: unknown[]) => void seen.push(sample) };
  const metrics = { writeSeconds, syncSeconds: silentHistogram, writtenBytes: silentGauge };
  const slow = new ManualClock();
  let millis = 0;
  slow.monotonicMillis = () => (millis += 6000);
  const writer = await createWriter(new SimulatedFs(), { clock: slow, metrics });
  await writer.save(state(1, 0), [entry(1), entry(2)]);
  expect(seen).toEqual([[2, 3]]);
});

it('a log in an existing directory needs no access to the one above', async () => {
  const fs = new SimulatedFs();
  await fs.makeDirectory(WAL, { recursive: true });
  const sync = fs.syncDirectory.bind(fs);
  fs.syncDirectory = (path) =>
    path === '/member' ? Promise.reject(errnoError('EACCES', 'open', path)) : sync(path);
  await writeLog(fs);
  expect(await readEntries(fs)).toHaveLength(2);
});

it('a log is repaired without a copy if the disk fills up during it', async () => {
  const fs = new SimulatedFs();
  await tearLog(fs);
  fs.failNext({ operation: 'write', code: 'ENOSPC' });
  expect(await repairWal(fs, WAL)).toBe(true);
  expect(await fs.stat(`${SEGMENT}.broken`)).toBeUndefined();
});

it.each([
  [
    'of the oldest files',
    (fs: Fs, logger = silentLogger) => purgeOldest(fs, '/', { suffix: '.db', max: 1, logger }),
  ],
  [
    'of databases',
    (fs: Fs, logger = silentLogger) => removeSnapshotDatabasesBefore(fs, '/', 3, logger),
  ],
])('a purge %s passes over one that is gone, and over no other failure', async (_name, purge) => {
  const fs = new SimulatedFs();
  for (const name of ['1.snap.db', '2.snap.db', '3.snap.db', '1.snap.db.kept', 'x1.snap.lmdb'])
    await putFile(fs, name, Buffer.of(1));
  fs.failNext({ operation: 'remove', code: 'EIO' });
  await expect(purge(fs)).rejects.toThrow('EIO');
  fs.failNext({ operation: 'remove', code: 'ENOENT' });
  const info = vi.fn();
  expect(await purge(fs, { ...silentLogger, info })).toEqual(['2.snap.db']);
  expect(info.mock.calls).toEqual([[expect.any(String), { path: '/2.snap.db' }]]);
});

import { describe, expect, it, vi } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { silentGauge, silentHistogram } from '../../src/base/metrics.js';
import { errnoError } from '../../src/base/platform/errno.js';
import type { Fs } from '../../src/base/platform/files/fs.js';
import { publishFile, readWhole, replaceFile } from '../../src/base/platform/files/whole-file.js';
import { WRITEBACK_BYTES } from '../../src/base/platform/files/writeback.js';
import { saveSnapshotDatabase } from '../../src/storage/snap/snapshot-database.js';
import { snapshotDatabaseName, snapshotFileName } from '../../src/storage/snap/snapshot-file.js';
import { Snapshotter } from '../../src/storage/snap/snapshotter.js';
import { requireNoLostEntries } from '../../src/storage/wal/lost-entries.js';
import { NextSegment } from '../../src/storage/wal/next-segment.js';
import { purgeOldest, removeSnapshotDatabasesBefore } from '../../src/storage/wal/purge.js';
import { readWal } from '../../src/storage/wal/reader.js';
import { repairWal } from '../../src/storage/wal/repair.js';
import { WalWriter } from '../../src/storage/wal/writer.js';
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

function recordingLogger() {
  const fields: unknown[] = [];
  const note = (_text: string, each: unknown) => void fields.push(each);
  return { fields, logger: { ...silentLogger, info: note, warn: note } };
}

const writesAndSyncs = (log: string[]) =>
  log
    .splice(0)
    .filter((operation) => /^(write|sync)$/.test(operation))
    .join(' ');

it('readers close their files', async () => {
  const { fs, disk } = watchedDisk();
  await replaceFile(fs, '/file', 'text', { access: { uid: 1, gid: 1, mode: 0o600 } });
  expect(String(await readWhole(fs, '/file'))).toBe('text');
  const snapshotter = new Snapshotter(fs, '/', { clock });
  await snapshotter.save(SNAPSHOT);
  await snapshotter.load();
  await writeLog(fs);
  await requireNoLostEntries(fs, WAL, await readWal(fs, WAL));
  expect(disk.open).toBe(0);
});

describe('a transfer of a database', () => {
  it.each([
    [2 ** 20, 'write write sync'],
    [WRITEBACK_BYTES / 2, 'write write sync sync'],
  ])('in two blocks of %i bytes takes: %s', async (bytes, expected) => {
    const { fs, disk } = watchedDisk();
    const block = Buffer.alloc(bytes);
    await saveSnapshotDatabase({ fs, clock, directory: '/' }, 7, blocks([block, block]));
    expect(writesAndSyncs(disk.log)).toBe(expected);
  });

  it.each([false, true])(
    'that fails its check leaves nothing (removed by it: %s)',
    async (removes) => {
      const fs = new SimulatedFs();
      const verify = async (path: string) => {
        if (removes) await fs.remove(path);
        throw new Error('damaged');
      };
      await expect(
        saveSnapshotDatabase({ fs, clock, directory: '/' }, 7, blocks(), { verify }),
      ).rejects.toThrow('damaged');
      expect(await fs.readDirectory('/')).toEqual([]);
    },
  );

  it('takes the first free name', async () => {
    const [fs, verify] = [new SimulatedFs(), vi.fn()];
    await putFile(fs, '/tmp0000000000000007.0', Buffer.of(1));
    await saveSnapshotDatabase({ fs, clock, directory: '/' }, 7, blocks([]), { verify });
    expect(verify).toHaveBeenCalledWith('/tmp0000000000000007.1');
  });
});

it('snapshot files that are unexpected, broken or not written are logged', async () => {
  const [fs, { fields, logger }] = [new SimulatedFs(), recordingLogger()];
  const snapshotter = new Snapshotter(fs, '/', { clock, logger });
  const path = `/${snapshotFileName(2, 7)}`;
  for (const name of ['/db', '/notes', path]) await putFile(fs, name, Buffer.alloc(0));
  await expect(snapshotter.loadNewestOf([SNAPSHOT])).rejects.toThrow('no available');
  fs.failNext({ operation: 'open', code: 'EIO' });
  await expect(snapshotter.save(SNAPSHOT)).rejects.toThrow('EIO');
  expect(fields).toEqual([
    { path: 'notes' },
    { path, error: 'snap: empty snapshot' },
    { path, error: expect.stringContaining('EIO') },
  ]);
});

it('a snapshot file is not set aside for an error that says nothing about it', async () => {
  const fs = new SimulatedFs();
  const snapshotter = new Snapshotter(fs, '/', { clock });
  await snapshotter.save(SNAPSHOT);
  const file = await fs.open(`/${snapshotFileName(2, 7)}`, { read: true });
  const get = () => {
    throw new RangeError('out of memory');
  };
  file.read = async () => Object.defineProperty(Buffer.alloc(1), 'length', { get });
  vi.spyOn(fs, 'open').mockResolvedValueOnce(file);
  await expect(snapshotter.load()).rejects.toThrow('out of memory');
  expect(await snapshotter.load()).toEqual(SNAPSHOT);
});

describe('a repair', () => {
  it.each([
    [0, false],
    [1, true],
    [undefined, true],
  ])('with %s bytes above its reserve keeps a copy: %s', async (spare, isCopied) => {
    const [fs, { fields, logger }] = [new SimulatedFs(), recordingLogger()];
    await tearLog(fs);
    const availableBytes = spare === undefined ? undefined : async () => 2 ** 28 + 2 ** 16 + spare;
    Object.assign(fs, { availableBytes });
    await repairWal(fs, WAL, { logger });
    const path = `${SEGMENT}.broken`;
    expect((await fs.stat(path)) !== undefined).toBe(isCopied);
    expect(fields).toEqual([
      { path: SEGMENT },
      ...(isCopied ? [] : [{ path }]),
      { path: SEGMENT, error: 'unexpected EOF' },
    ]);
  });

  it('replaces an earlier copy with an exact one, and writes no zeros', async () => {
    const { fs, disk } = watchedDisk();
    await tearLog(fs);
    const torn = Buffer.concat([await fileBytes(fs, SEGMENT), Buffer.alloc(70_000)]);
    await putFile(fs, SEGMENT, torn);
    await putFile(fs, `${SEGMENT}.broken`, Buffer.alloc(200_000, 1));
    disk.log.length = 0;
    await repairWal(fs, WAL);
    expect(writesAndSyncs(disk.log)).toBe('write sync sync');
    expect(await fileBytes(fs, `${SEGMENT}.broken`)).toEqual(torn);
  });

  it('needs a segment', async () => {
    await expect(repairWal(new SimulatedFs(), '/')).rejects.toMatchObject({
      fault: 'file-not-found',
    });
  });
});

describe('a log', () => {
  it('is cut at exactly its size, and syncs the old segment and the new one', async () => {
    const sample = new SimulatedFs();
    await (await createWriter(sample)).save(undefined, [entry(1)]);
    const segmentBytes = (await readWal(sample, WAL)).tail.offset;
    const [{ fs, disk }, { fields, logger }] = [watchedDisk(), recordingLogger()];
    const writer = await createWriter(fs, { segmentBytes, logger });
    disk.log.length = 0;
    await writer.save(undefined, [entry(1)]);
    expect(writesAndSyncs(disk.log)).toBe('write sync sync write sync');
    expect(fields).toEqual([{ path: `${WAL}/0000000000000001-0000000000000002.wal` }]);
    const { tail, hardState } = await readWal(fs.crash(seededRandom(1), 'lose'), WAL);
    expect([tail.segments.length, hardState]).toEqual([2, undefined]);
  });

  it('begins a segment behind its last snapshot, and with its hard state', async () => {
    const fs = new SimulatedFs();
    const writer = await createWriter(fs, { segmentBytes: 1 });
    await writer.saveSnapshot(SNAPSHOT);
    await writer.saveSnapshot({ index: 0, term: 0, confState: undefined });
    await writer.save(undefined, []);
    expect(writer.heldSegments).toHaveLength(1);
    await writer.save(state(2, 7), []);
    expect(writer.heldSegments[1]).toBe('0000000000000001-0000000000000008.wal');
    expect((await readWal(fs, WAL, { index: 8, term: 2 })).hardState).toEqual(state(2, 7));
    writer.releaseTo(0);
    expect(writer.holds('0000000000000000-0000000000000000.wal')).toBe(true);
  });

  it('syncs a new term at once, and commit indexes only when many are waiting', async () => {
    const { fs, disk } = watchedDisk();
    const writer = await createWriter(fs, { segmentBytes: 2 ** 20 });
    // With this vote, each record takes 32 bytes.
    const vote = 2n ** 50n;
    await writer.save(state(1, 0, vote), []);
    disk.log.length = 0;
    const save = (commit: number) => writer.save(state(2, commit, vote), []);
    await save(0);
    expect(writesAndSyncs(disk.log)).toBe('write sync');
    await writer.sync();
    for (let bytes = 0; bytes < 128 * 1024; bytes += 32) await save(1);
    expect(writesAndSyncs(disk.log)).toBe('');
    await save(2);
    expect(writesAndSyncs(disk.log)).toBe('write sync');
    await save(3);
    await writer.sync();
    expect((await readWal(fs, WAL)).hardState?.commit).toBe(3);
  });

  it.each([
    [false, [[1]]],
    [true, []],
  ])('does not warn of a write of a second (unsafe: %s)', async (unsafeNoFsync, observed) => {
    const fs = new SimulatedFs({
      pace: async (operation) => clock.advance(operation === 'write' ? 1000 : 0),
    });
    const [observe, { fields, logger }] = [vi.fn(), recordingLogger()];
    const metrics = {
      syncSeconds: { observe },
      writeSeconds: silentHistogram,
      writtenBytes: silentGauge,
    };
    const writer = await createWriter(fs, { clock, logger, metrics, unsafeNoFsync });
    await writer.save(undefined, [entry(1)]);
    expect([observe.mock.calls, fields]).toEqual([observed, []]);
  });

  it('creates the directories above it, and names its own once it is closed', async () => {
    const writer = await WalWriter.create(new SimulatedFs(), WAL, Buffer.of(1), { clock });
    await writer.close();
    await expect(writer.sync()).rejects.toMatchObject({ fault: 'closed', file: WAL });
  });

  it('reports its last write if closing fails too', async () => {
    const fs = new SimulatedFs();
    const writer = await createWriter(fs);
    for (const commit of [0, 1]) await writer.save(state(1, commit), []);
    fs.failNext({ operation: 'write', code: 'ENOSPC' });
    fs.failNext({ operation: 'remove', code: 'EIO' });
    await expect(writer.close()).rejects.toThrow('ENOSPC');
  });

  it('names the place where it cannot be created or continued', async () => {
    const fs = new SimulatedFs();
    await writeLog(fs);
    await expect(createWriter(fs)).rejects.toMatchObject({ file: WAL });
    const { tail } = await readWal(fs, WAL);
    await expect(
      WalWriter.resume(fs, WAL, { ...tail, segments: [] }, { clock }),
    ).rejects.toMatchObject({ fault: 'file-not-found' });
    fs.failNext({ operation: 'sync', code: 'EIO' });
    await expect(reopen(fs)).rejects.toMatchObject({ file: tail.segments[0]?.name });
  });

  it('is refused if an earlier segment is torn, or the disk cannot read its end', async () => {
    const fs = new SimulatedFs();
    await tearLog(fs);
    const contents = await readWal(fs, WAL);
    const { segments, offset } = contents.tail;
    const tail = {
      ...contents.tail,
      segments: [...segments, { name: 'next', sequence: 1, index: 3 }],
    };
    await expect(requireNoLostEntries(fs, WAL, { ...contents, tail })).rejects.toMatchObject({
      message: expect.stringContaining('later files exist'),
      file: segments[0]?.name,
      offset,
    });
    const file = await fs.open(SEGMENT, { read: true });
    file.read = () => Promise.reject(errnoError('EIO', 'read', SEGMENT));
    await expect(requireNoLostEntries({ open: async () => file }, WAL, contents)).rejects.toThrow(
      'cannot read',
    );
  });

  it('prepares one segment ahead, under two names in turn', async () => {
    const fs = new SimulatedFs();
    const next = new NextSegment(fs, '/', { segmentBytes: 10, durableWrites: true });
    next.prepare();
    next.prepare();
    await new Promise(setImmediate);
    expect(await fs.readDirectory('/')).toEqual(['0.tmp']);
    for (const path of ['/0.tmp', '/1.tmp', '/0.tmp']) expect((await next.take()).path).toBe(path);
    await next.discard();
    expect(await fs.readDirectory('/')).toEqual(['0.tmp', '1.tmp']);
  });
});

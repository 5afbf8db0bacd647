import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { errnoError } from '../../../src/base/platform/errno.js';
import type { Fs } from '../../../src/base/platform/files/fs.js';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { isComplete } from '../../../src/storage/offline/log-outline.js';
import {
  type EntryRange,
  type LogEntry,
  LogReader,
} from '../../../src/storage/offline/log-reader.js';
import { readWal } from '../../../src/storage/wal/reader.js';
import { encodeWalIdentity } from '../../../src/storage/wal/record-types.js';
import { WalWriter } from '../../../src/storage/wal/writer.js';
import {
  createWriter,
  entries,
  fileBytes,
  METADATA,
  putFile,
  state,
  texts,
  VOTERS,
  WAL,
} from '../../storage/wal/support.js';
import { tempDir } from '../../support/temp-dir.js';

async function read(fs: Fs, path: string | string[] = WAL, range: EntryRange = {}) {
  const log = await LogReader.open(fs, path);
  const found: LogEntry[] = [];
  try {
    await log.entries(
      (entry) => void found.push({ ...entry, data: Buffer.from(entry.data) }),
      range,
    );
  } finally {
    await log.close();
  }
  return { outline: log.outline, found, indexes: found.map(({ index }) => index) };
}

const upTo = (from: number, to: number): number[] =>
  Array.from({ length: to - from + 1 }, (_, at) => from + at);

/** Returns a disk with entries 1 to `count`, each committed when the next one is written. */
async function disk(count: number, segmentBytes: number) {
  const fs = new MemoryFs();
  const writer = await createWriter(fs, { segmentBytes });
  for (let at = 1; at <= count; at++) await writer.save(state(2, at - 1), entries(at, at, 2));
  await writer.save(state(2, count), []);
  await writer.close();
  const names = (await fs.readDirectory(WAL)).filter((name) => name.endsWith('.wal'));
  return { fs, paths: names.map((name) => `${WAL}/${name}`) };
}

async function change(fs: Fs, path: string, edit: (bytes: Buffer) => Buffer): Promise<void> {
  const bytes = edit(Buffer.from(await fileBytes(fs, path)));
  await fs.remove(path);
  await putFile(fs, path, bytes);
}

describe('a sound log', () => {
  it('has the entries that a member finds, however often they were replaced', async () => {
    const step = fc.record({ back: fc.nat(5), count: fc.integer({ min: 1, max: 4 }) });
    const steps = fc.array(step, { maxLength: 25 });
    await fc.assert(
      fc.property(steps, fc.nat(12), async (steps, start) => {
        const fs = new MemoryFs();
        const writer = await createWriter(fs, { segmentBytes: 400 });
        let last = 0;
        let written = 0;
        for (const [at, { back, count }] of steps.entries()) {
          const from = Math.max(1, last + 1 - back);
          last = from + count - 1;
          written += count;
          await writer.save(state(at + 1, 0), entries(from, last, at + 1));
        }
        await writer.close();
        const expected = texts((await readWal(fs, WAL)).entries);
        const { found, outline } = await read(fs);
        expect(texts(found)).toEqual(expected);
        expect([outline.lastIndex, isComplete(outline)]).toEqual([last, true]);
        const later = await read(fs, WAL, { from: start + 1 });
        expect(texts(later.found)).toEqual(expected.slice(start));
        const all = (await read(fs, WAL, { withReplaced: true })).found;
        expect(all).toHaveLength(written);
        expect(texts(all.filter(({ status }) => status !== 'replaced'))).toEqual(expected);
      }),
      { numRuns: 100, seed: 42 },
    );
  });

  it('is read from the first entry that purging has left, and file by file', async () => {
    const { fs, paths } = await disk(40, 500);
    await fs.remove(paths[0] as string);
    const { indexes, outline } = await read(fs);
    const first = Number.parseInt(paths[1]?.slice(-20, -4) ?? '', 16);
    expect(indexes).toEqual(upTo(first, 40));
    expect(outline).toMatchObject({ gaps: [], damage: [], beginsEmpty: false });
    await fs.rename(paths[1] as string, '/copy');
    await fs.rename(paths[2] as string, `${paths[2]}.broken`);
    const pieces = ['/copy', `${paths[2]}.broken`, paths.slice(3).reverse()];
    const found: number[] = [];
    for (const piece of pieces) found.push(...(await read(fs, piece)).indexes);
    expect(found).toEqual(indexes);
  });

  it('lacks the entries of a snapshot from the leader, and doubts those that were not committed', async () => {
    const fs = new MemoryFs();
    const writer = await createWriter(fs);
    await writer.save(state(2, 3), entries(1, 5, 2));
    await writer.saveSnapshot({ index: 3, term: 2, confState: VOTERS });
    await writer.save(state(2, 5), entries(6, 7, 2));
    await writer.saveSnapshot({ index: 20, term: 3, confState: VOTERS });
    await writer.save(state(3, 21), entries(21, 22, 3));
    await writer.close();
    const { outline, found } = await read(fs);
    expect(outline.gaps).toEqual([{ from: 8, to: 20, cause: 'snapshot' }]);
    expect(isComplete(outline)).toBe(true);
    expect(found.slice(4).map(({ index, status }) => `${index} ${status}`)).toEqual([
      '5 committed',
      '6 uncertain',
      '7 uncertain',
      '21 committed',
      '22 pending',
    ]);
  });

  it('is read as it was when it was opened, while the member purges and writes', async () => {
    const fs = new MemoryFs();
    const writer = await createWriter(fs, { segmentBytes: 300 });
    for (let at = 1; at <= 30; at++) await writer.save(state(1, at - 1), entries(at, at));
    const log = await LogReader.open(fs, WAL);
    for (const name of (await fs.readDirectory(WAL)).slice(0, 3)) await fs.remove(`${WAL}/${name}`);
    await writer.save(state(1, 30), entries(31, 33));
    const found: number[] = [];
    await log.entries(({ index }) => void found.push(index));
    expect(found).toEqual(upTo(1, 30));
    await log.close();
    await writer.close();
  });

  it('never looks damaged while it is written', async () => {
    const directory = `${await tempDir()}/wal`;
    const options = { clock: nodeClock, segmentBytes: 20_000 };
    const writer = await WalWriter.create(nodeFs, directory, METADATA, options);
    const total = 3000;
    let saved = 0;
    const writing = (async () => {
      for (; saved < total; saved += 10) {
        await writer.save(state(1, saved), entries(saved + 1, saved + 10));
      }
    })();
    let rounds = 0;
    for (; saved < total; rounds++) {
      const before = saved;
      const { indexes, outline } = await read(nodeFs, directory);
      expect(indexes.length).toBeGreaterThanOrEqual(before);
      expect(indexes.at(-1) ?? 0).toBe(indexes.length);
      expect(outline).toMatchObject({ damage: [], gaps: [] });
    }
    await writing;
    await writer.close();
    expect(rounds).toBeGreaterThan(1);
    expect((await read(nodeFs, directory)).indexes).toHaveLength(total);
  });
});

describe('a damaged log', () => {
  const COUNT = 120;

  it('gives only true entries as verified, and accounts for every other one', async () => {
    const fault = fc.record({
      kind: fc.constantFrom('flip', 'zero', 'noise', 'length', 'cut', 'empty', 'remove'),
      file: fc.nat(),
      at: fc.nat(),
      bit: fc.nat(7),
    });
    await fc.assert(
      fc.property(fc.array(fault, { minLength: 1, maxLength: 2 }), async (faults) => {
        const { fs, paths } = await disk(COUNT, 2000);
        // Nothing in a log shows that its first or last file is gone.
        const inner = paths.slice(1, -1);
        for (const { kind, file, at, bit } of faults) {
          const [path = ''] = inner.splice(file % inner.length, 1);
          await change(fs, path, (bytes) => {
            const offset = at % bytes.length;
            const sector = offset - (offset % 512);
            const end = Math.min(bytes.length, sector + 512);
            if (kind === 'flip') bytes[offset] = (bytes[offset] as number) ^ (1 << bit);
            if (kind === 'zero') bytes.fill(0, sector, end);
            if (kind === 'noise') bytes.fill(`\x08noise${at}`, sector, end);
            if (kind === 'length') bytes.writeUInt32LE(0xf000_0000, offset - (offset % 8));
            return bytes.subarray(0, kind === 'cut' ? offset : kind === 'empty' ? 0 : undefined);
          });
          if (kind === 'remove') await fs.remove(path);
        }
        const { outline, found, indexes } = await read(fs);
        const verified = found.filter(({ isVerified }) => isVerified);
        expect(texts(verified)).toEqual(verified.map(({ index }) => `2/${index} entry ${index}`));
        const missing = outline.gaps.flatMap(({ from, to }) => upTo(from, to));
        expect([...indexes, ...missing].sort((a, b) => a - b)).toEqual(upTo(1, COUNT));
        if (verified.length < COUNT) expect(isComplete(outline)).toBe(false);
        const isLocal = faults.every(({ kind }) => kind === 'flip' || kind === 'length');
        if (isLocal) expect(verified.length).toBeGreaterThanOrEqual(COUNT - 2 * faults.length);
      }),
      { numRuns: 300, seed: 7 },
    );
  });

  it('marks an entry with a wrong checksum, and verifies the one after it', async () => {
    const { fs, paths } = await disk(9, 4000);
    await change(fs, paths[0] as string, (bytes) => {
      bytes.write('E', bytes.indexOf('entry 5'));
      return bytes;
    });
    const { outline, found } = await read(fs);
    expect(texts(found.filter(({ isVerified }) => !isVerified))).toEqual(['2/5 Entry 5']);
    expect(outline).toMatchObject({ gaps: [], damage: [{ kind: 'checksum' }], lastIndex: 9 });
  });

  it('is only torn if it ends within a record', async () => {
    const { fs, paths } = await disk(9, 4000);
    await change(fs, paths[0] as string, (bytes) => bytes.subarray(0, bytes.indexOf('entry 9')));
    const { outline } = await read(fs);
    expect(outline).toMatchObject({ torn: { kind: 'cut' }, damage: [], gaps: [], lastIndex: 8 });
  });

  it('leaves out the file of another member', async () => {
    const { fs, paths } = await disk(40, 500);
    const metadata = encodeWalIdentity({ memberId: 77n, clusterId: 78n });
    const other = await WalWriter.create(fs, '/other', metadata, {
      clock: nodeClock,
      segmentBytes: 500,
    });
    await other.save(state(2, 1), entries(1, 2, 2));
    await other.close();
    await fs.rename(`/other/${(await fs.readDirectory('/other'))[0]}`, paths[0] as string);
    const { outline } = await read(fs);
    expect(outline).toMatchObject({ damage: [{ kind: 'foreign' }], lastIndex: 40 });
    expect(outline.firstIndex).toBeGreaterThan(2);
  });

  it('goes on behind a page that the disk cannot read', async () => {
    const { fs } = await disk(300, 40_000);
    const open = fs.open.bind(fs);
    fs.open = async (path, options) => {
      const file = await open(path, options);
      const read = file.read.bind(file);
      file.read = (at, length, memory) =>
        at < 12_288 && at + length > 8192
          ? Promise.reject(errnoError('EIO', 'read', path))
          : read(at, length, memory);
      return file;
    };
    const { outline, indexes } = await read(fs);
    expect(outline.damage.at(-1)).toMatchObject({ kind: 'unreadable', offset: 8192, end: 12_288 });
    expect([indexes[0], indexes.at(-1), outline.gaps.length]).toEqual([1, 300, 1]);
  });
});

it('notices a change of an entry after a skipped one, and needs nothing of the skipped one', async () => {
  const fs = new MemoryFs();
  const writer = await createWriter(fs);
  const named = entries(1, 3).map((each) => ({
    ...each,
    data: Buffer.from(`value ${each.index}`),
  }));
  await writer.save(state(1, 3), named);
  await writer.close();
  const log = await LogReader.open(fs, WAL);
  const { path } = log.outline.segments[0] ?? expect.unreachable();
  const readAfterChanging = async (index: number): Promise<string[]> => {
    const file = await fs.open(path, { write: true });
    await file.write([Buffer.from('V')], (await fileBytes(fs, path)).indexOf(`value ${index}`));
    await file.close();
    const found: string[] = [];
    const isWantedIndex = (each: number) => each !== 2;
    await log.entries(({ data }) => void found.push(`${data}`), { isWantedIndex });
    return found;
  };
  expect(await readAfterChanging(2)).toEqual(['value 1', 'value 3']);
  await expect(readAfterChanging(3)).rejects.toThrow('changed while it was read');
  await log.close();
});

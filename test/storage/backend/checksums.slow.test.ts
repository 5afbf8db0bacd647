import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { crc32c } from '../../../src/base/crc32c.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { encodeKeyValue } from '../../../src/protocol/proto/hot/key-value.js';
import { BackendDamageError, damageIn } from '../../../src/storage/backend/backend.js';
import { RECORD_KEY } from '../../../src/storage/backend/format-record.js';
import {
  LMDB_FILE_NAME,
  LmdbBackend,
  type LmdbBackendOptions,
} from '../../../src/storage/backend/lmdb.js';
import { hasRightPageCounts } from '../../../src/storage/backend/lmdb-builder.js';
import { allocateValue } from '../../../src/storage/backend/row-checksum.js';
import { SCRUB_REST_MILLIS, SCRUB_STEP_MILLIS } from '../../../src/storage/backend/scrub.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import { scanLeaves } from '../../../src/tools/files/database/scan-keys.js';
import { verifyFile } from '../../../src/tools/replay/examination/file-verdict.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { writeStoredRows } from './format-1.js';
import { all, bytes, put } from './support.js';

const PAGE = 4096;
const rowKey = (main: number) => encodeRevisionKey(main, 0);

function keyValue(main: number, padding = 200): Buffer {
  const [key, value] = [bytes(`key-${main}`), bytes(`value-${main}-${'x'.repeat(padding)}`)];
  const revisions = { createRevision: main, modRevision: main, version: 1 };
  return encodeKeyValue({ key, value, lease: 0n, ...revisions }, allocateValue);
}

async function openIn(directory: string, options: Partial<LmdbBackendOptions> = {}) {
  const clock = new ManualClock();
  const failures: Error[] = [];
  const onFatal = (error: Error) => failures.push(error);
  const backend = await LmdbBackend.open({ directory, clock, noSync: true, onFatal, ...options });
  onTestFinished(() => backend.close().catch((error) => expect(failures).toContain(error)));
  return { backend, clock, failures };
}

/** Creates a database with the revisions 2 to `last`, of which every 50th has a large value. */
async function filled(last = 200, options: Partial<LmdbBackendOptions> = {}) {
  const directory = await tempDir();
  const opened = await openIn(directory, options);
  for (let main = 2; main <= last; main++) {
    opened.backend.put('key', rowKey(main), keyValue(main, main % 50 === 0 ? 9000 : 200));
  }
  put(opened.backend, 'authEnabled', '\x01', 'auth');
  await opened.backend.commit();
  const path = join(directory, LMDB_FILE_NAME);
  /** Changes the file in place. `at` is the position of `text`. */
  const change = (text: string | Buffer, act: (file: Buffer, at: number) => void): void => {
    const file = readFileSync(path);
    act(file, file.lastIndexOf(text));
    writeFileSync(path, file, { flag: 'r+' });
  };
  return { ...opened, directory, path, change };
}

const flip = (file: Buffer, at: number) => file.writeUInt8(file.readUInt8(at) ^ 1, at);

async function verdictOn(path: string): Promise<string> {
  const verdict = await verifyFile(nodeFs, path);
  return verdict.isSound ? 'sound' : verdict.damage.reason;
}

describe('format 2', () => {
  it('has these bytes for ever', async () => {
    const directory = await tempDir();
    const { backend } = await openIn(directory);
    put(backend, 'k', 'value', 'meta');
    await backend.close();
    const file = readFileSync(join(directory, LMDB_FILE_NAME));
    const checksum = Buffer.alloc(4);
    checksum.writeUInt32LE(crc32c(bytes('meta\x01\x00kvalue')));
    expect(file.includes(Buffer.concat([bytes('kvalue'), checksum]))).toBe(true);
    const record = Buffer.concat([
      bytes('Data directory format 2, which needs a newer etcdkit'),
      Buffer.alloc(9 * 12),
      Buffer.of(1, 0, 0, 0, 0, 0, 0, 0),
      checksum,
    ]);
    expect(file.readUInt32LE(file.indexOf(record) + record.length)).toBe(crc32c(record));
    // Earlier releases refuse a table with flags.
    const guard = file.lastIndexOf('format\0') + 'format\0'.length;
    expect(file.readUInt16LE(guard + 4)).toBe(2);
  });

  it('tells a later format from damage', async () => {
    const { backend, directory, change } = await filled(3);
    await backend.defragment();
    await backend.close();
    const refusal = () => openIn(directory).catch((error: unknown) => error);
    change(RECORD_KEY, (file, at) => flip(file, at + RECORD_KEY.indexOf('2')));
    expect(damageIn(await refusal())?.message).toMatch(/record of the format/);
    change('Data directory format 3', (file, at) => {
      const end = at + RECORD_KEY.length + 120;
      file.writeUInt32LE(crc32c(file.subarray(at, end)), end);
    });
    const error = await refusal();
    expect(String(error)).toMatch(/it has format 3, which needs a newer etcdkit/);
    expect(damageIn(error)).toBeUndefined();
  });

  it('stores one large value under two keys', async () => {
    const { backend } = await openIn(await tempDir());
    const value = keyValue(2, 20_000);
    for (const main of [2, 3]) backend.put('key', rowKey(main), value);
    await backend.commit();
    expect([2, 3].map((main) => backend.get('key', rowKey(main)))).toEqual([value, value]);
  });
});

describe('a damaged row', () => {
  it.each([70, 100])('of revision %i is never returned, and stops the backend', async (main) => {
    const reads = [
      (backend: LmdbBackend) => backend.get('key', rowKey(main)),
      (backend: LmdbBackend) => all(backend),
      async (backend: LmdbBackend) => [
        ...((await backend.snapshot()).visit?.('key', () => {}, false) ?? []),
      ],
    ];
    for (const read of reads) {
      const { backend, failures, change, path } = await filled();
      change(`value-${main}-`, flip);
      const reason = `the key "key-${main}" at revision ${main} does not match its checksum`;
      await expect(async () => read(backend)).rejects.toThrow(reason);
      expect(failures).toEqual([expect.any(BackendDamageError)]);
      expect(() => backend.get('key', rowKey(2))).toThrow(reason);
      await expect(backend.commit()).rejects.toThrow(reason);
      expect(await verdictOn(path)).toBe(reason);
    }
  });

  it('is also one whose pages LMDB would free wrongly', async () => {
    const { backend, change } = await filled();
    // The header of a large value's first page ends with its number of pages.
    change('value-100-', (file, at) => flip(file, at - (at % PAGE) + 20));
    expect(() => all(backend)).toThrow(/is not the first page of a value/);
  });

  it('is found by the first visit if the check of the file leaves out the values', async () => {
    const { backend, change, directory } = await filled();
    await backend.close();
    change('value-100-', (file, at) => flip(file, at - (at % PAGE) + 20));
    const reason = /is not the first page of a value/;
    await expect(openIn(directory, { checkWholeFile: true })).rejects.toThrow(reason);
    const opened = await openIn(directory, { checkWholeFile: true, visitsAllRows: true });
    const view = await opened.backend.snapshot();
    expect(() => [...(view.visit?.('key', () => {}, false) ?? [])]).toThrow(reason);
  });

  it('is not taken for a missing row if the damage is in its key', async () => {
    const { backend, change, directory } = await filled();
    change('authEnabled', flip);
    expect(() => backend.get('auth', bytes('authEnabled'))).toThrow(/does not match its checksum/);
    await expect(backend.close()).rejects.toThrow(BackendDamageError);
    await expect(openIn(directory)).rejects.toThrow(/of the bucket auth does not match/);
  });

  it('is reported and left out by a scan of the pages', async () => {
    const { backend, change, path } = await filled(3);
    await backend.close();
    change('value-2-', flip);
    const found = [];
    for await (const page of scanLeaves(nodeFs, path)) {
      found.push(...('rows' in page ? page.rows : [page.problem]));
    }
    expect(found).toEqual([expect.stringContaining('"key-2"'), [rowKey(3), keyValue(3)]]);
  });

  it('is found in another bucket or under another key', async () => {
    for (const [bucket, key] of [
      ['auth', 'authDisabled'],
      ['meta', 'authEnabled'],
    ] as const) {
      const { backend, directory, path } = await filled(3);
      put(backend, key, 'other', bucket);
      await backend.close();
      const checksum = Buffer.alloc(4);
      checksum.writeUInt32LE(crc32c(bytes('auth\x0b\x00authEnabled\x01')));
      await writeStoredRows(directory, [[bucket, bytes(key), Buffer.of(1, ...checksum)]]);
      expect(await verdictOn(path)).toMatch(`"${key}" of the bucket ${bucket} does not match`);
    }
  });
});

describe('rows that have the right checksums', () => {
  it('are refused if one is missing', async () => {
    const { backend, directory, path } = await filled();
    await backend.close();
    await writeStoredRows(directory, [['key', rowKey(70), undefined]]);
    await expect(openIn(directory)).rejects.toThrow(/bucket key are missing or outdated/);
    expect(await verdictOn(path)).toMatch(/bucket key are missing or outdated/);
  });

  it('are refused if the disk lost the last write of their page', async () => {
    const { backend, change, path } = await filled(3);
    let before = Buffer.alloc(0);
    change('value-3-', (file, at) => {
      before = Buffer.from(file.subarray(at - (at % PAGE)).subarray(0, PAGE));
    });
    backend.put('key', rowKey(4), keyValue(4));
    await backend.commit();
    // The page's header, with its number, stays.
    change('value-4-', (file, at) => before.copy(file, at - (at % PAGE) + 16, 16));
    expect(() => [...backend.range('key', rowKey(3))]).toThrow(/missing or outdated/);
    expect(await verdictOn(path)).toMatch(/2 rows instead of 3/);
  });

  it('are all returned by a range, or none, whichever bit of a page is flipped', async () => {
    const { backend, path, directory } = await filled(400);
    await backend.defragment();
    const expected = all(backend);
    await backend.close();
    const sound = readFileSync(path);
    const random = seededRandom(1);
    const outcomes = { same: 0, refused: 0 };
    for (let round = 0; round < 150; round++) {
      const opened = await openIn(directory);
      const file = Buffer.from(sound);
      // Headers and offsets are at the start of a page, and the keys of a branch at its end.
      const inPage = (PAGE + random.integer(200) - 140) % PAGE;
      const at = (2 + random.integer(file.length / PAGE - 2)) * PAGE + inPage;
      file.writeUInt8(file.readUInt8(at) ^ (1 << random.integer(8)), at);
      writeFileSync(path, file, { flag: 'r+' });
      const from = random.integer(200);
      let found: string[] | undefined;
      try {
        const rows = opened.backend.range('key', rowKey(from + 2), rowKey(from + 192));
        found = Array.from(rows, ([, value]) => value.toString('latin1'));
      } catch (error) {
        expect(error).toBeInstanceOf(BackendDamageError);
      }
      outcomes[found === undefined ? 'refused' : 'same']++;
      if (found) expect(found).toEqual(expected.slice(from, from + 190).map(([, value]) => value));
      writeFileSync(path, sound, { flag: 'r+' });
      await opened.backend.close().catch((error) => expect(opened.failures).toContain(error));
    }
    expect(Math.min(outcomes.same, outcomes.refused)).toBeGreaterThan(20);
  });
});

describe('the scrub', () => {
  async function scrubbed() {
    let passes = 0;
    const lastScrubSeconds = { set: () => passes++, inc() {}, dec() {} };
    const opened = await filled(10_000, { maintainsFile: true, metrics: { lastScrubSeconds } });
    const step = async (): Promise<void> => {
      await opened.clock.advance(SCRUB_STEP_MILLIS);
      await new Promise(setImmediate);
    };
    return { ...opened, step, passes: () => passes };
  }

  it('passes a sound file that changes meanwhile, in several steps', async () => {
    const { backend, step, passes, failures } = await scrubbed();
    const random = seededRandom(2);
    for (let rest = 1; rest < SCRUB_REST_MILLIS / SCRUB_STEP_MILLIS; rest++) await step();
    let steps = 0;
    for (; passes() === 0 && failures.length === 0; steps++) {
      await step();
      for (let change = 0; change < 50; change++) {
        const main = 2 + random.integer(10_100);
        if (change % 2 === 0) backend.delete('key', rowKey(main));
        else backend.put('key', rowKey(main), keyValue(main, change));
      }
      await backend.commit();
    }
    expect(failures).toEqual([]);
    expect(steps).toBeGreaterThan(3);
  });

  it('begins the next pass of a large file without a rest', async () => {
    const { step, passes } = await scrubbed();
    const stepsOfPass = async () => {
      let steps = 0;
      for (const before = passes(); passes() === before; steps++) await step();
      return steps;
    };
    const withRest = await stepsOfPass();
    expect(await stepsOfPass()).toBeLessThan(withRest);
  });

  it('finds damage that nobody reads', async () => {
    const { step, passes, failures, change } = await scrubbed();
    change('value-3999-', flip);
    while (passes() === 0 && failures.length === 0) await step();
    expect(String(failures)).toMatch(/"key-3999" at revision 3999 does not match/);
  });
});

describe('a file whose list of free pages is lost', () => {
  async function leaking() {
    const { backend, directory, change } = await filled();
    for (let main = 2; main < 100; main++) backend.delete('key', rowKey(main));
    const rows = all(backend);
    await backend.close();
    change('', (file) => {
      // In both meta pages: no levels, no pages, no rows and no root.
      for (const tree of [48, PAGE + 48])
        file.fill(0, tree + 6, tree + 40).fill(255, tree + 40, tree + 48);
    });
    return { ...(await openIn(directory)), rows, change };
  }

  it('is made whole by a defragmentation', async () => {
    const { backend, rows, failures } = await leaking();
    await backend.defragment();
    put(backend, 'k', 'value', 'meta');
    await backend.commit();
    expect(all(backend)).toEqual(rows);
    expect(failures).toEqual([]);
  });

  it('does not give a damaged row a new checksum', async () => {
    const { backend, change } = await leaking();
    change('value-150-', flip);
    await expect(backend.defragment()).rejects.toThrow(BackendDamageError);
  });
});

describe('values with pages of their own', () => {
  it('are read whole, in runs and after their pages were reused', async () => {
    const { backend } = await openIn(await tempDir());
    const random = seededRandom(5);
    const lengths = [100, 2500, 4000, 9000, 30_000, 70_000, 300_000];
    const rows = new Map<number, Buffer>();
    for (let main = 2; main < 900; main++) {
      // The first leaves refer to more windows than the reader keeps.
      const length =
        main < 200 ? 28_000 : lengths[Math.floor(random.float() ** 2 * lengths.length)];
      const value = keyValue(main, length);
      rows.set(main, value);
      backend.put('key', rowKey(main), value);
      if (main > 400 && rows.delete(main - 201 + (main % 3))) {
        backend.delete('key', rowKey(main - 201 + (main % 3)));
      }
      if (main % 100 === 0) await backend.commit();
    }
    const expected = [...rows].map(([main, value]) => crc32c(value, crc32c(rowKey(main))));
    const view = await backend.snapshot();
    const kept = [...view.range('key', rowKey(0))];
    const visited: number[] = [];
    const visit = (source: Buffer, keyAt: number, _valueAt: number, end: number) => {
      visited.push(crc32c(source.subarray(keyAt, end)));
    };
    for (const _ of view.visit?.('key', visit, false) ?? []);
    expect(visited).toEqual(expected);
    expect(kept.map(([key, value]) => crc32c(value, crc32c(key)))).toEqual(expected);
  });
});

describe("LMDB's numbers of pages", () => {
  /** Offsets in a table's record: the numbers of branch, leaf and overflow pages. */
  const FIELDS = [8, 16, 24];

  it.each(FIELDS.flatMap((field) => [field, field + 2, field + 6]))(
    'do not use up the quota if byte %d of a table is wrong, and a defragmentation corrects them',
    async (byte) => {
      const first = await filled();
      await first.backend.defragment();
      const { allocated } = first.backend.size();
      await first.backend.close();
      expect(hasRightPageCounts(first.path)).toBe(true);
      first.change('key\0', (file, at) => flip(file, at + 'key\0'.length + byte));
      expect(hasRightPageCounts(first.path)).toBe(false);
      const { backend } = await openIn(first.directory);
      expect(backend.size().allocated).toBeLessThanOrEqual(allocated + PAGE);
      expect(backend.size().inUse).toBeLessThanOrEqual(allocated + PAGE);
      await backend.defragment();
      // The rebuilt file has free pages, which a plain copy then drops.
      await backend.defragment();
      expect(hasRightPageCounts(first.path)).toBe(true);
      expect([...backend.range('key', rowKey(0))]).toHaveLength(199);
    },
  );

  it('stop the commits if the number of the last page changes in an open file', async () => {
    const { backend, change } = await filled();
    const before = backend.size();
    change('', (file) => [146, PAGE + 146].map((at) => flip(file, at)));
    put(backend, 'k', 'v', 'meta');
    expect(damageIn(await backend.commit().catch((error) => error))?.message).toMatch(/last page/);
    expect(backend.size()).toEqual(before);
  });
});

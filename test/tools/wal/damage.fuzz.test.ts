import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LogReader } from '../../../src/storage/offline/log-reader.js';
import { inspectLog } from '../../../src/tools/wal/verify-log.js';
import { WAL } from '../../storage/wal/support.js';
import { unpackRealEtcd } from '../../support/recorded-directory.js';
import { scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';
import { diskWith, dump, SEGMENT, usedSegment } from './support.js';

const FLIPS = scaled(1500);
/** Unused space after the log, as in a segment that is being written. */
const TAIL = Buffer.alloc(1024);

describe.each(['3.4.23', '3.5.30'])('the damaged log of etcd %s', (version) => {
  let directory: TempDir;
  let bytes: Buffer;
  let boundaries: readonly { offset: number; entries: number }[];
  let whole: string[];

  beforeAll(async () => {
    directory = await makeTempDir();
    const wal = join(unpackRealEtcd(version, directory.path), 'member/wal');
    ({ bytes, boundaries } = await usedSegment(wal));
    whole = (await dump(await diskWith(bytes))).entries;
  });

  afterAll(() => directory.remove());

  it('yields the entries before a truncation, and is torn unless it ends at a record boundary', async () => {
    expect(boundaries.length).toBeGreaterThan(700);
    for (const [at, { offset, entries }] of boundaries.entries()) {
      // Test both sides of every boundary. At every sixteenth boundary, test all offsets within
      // eight bytes.
      const reach =
        at % 16 === 0
          ? [-8, -7, -6, -5, -4, -3, -2, -1, 0, 1, 2, 3, 4, 5, 6, 7, 8]
          : [-8, -1, 0, 1, 8];
      for (const by of reach) {
        const length = offset + by;
        if (length <= 0 || length > bytes.length) continue;
        const fs = await diskWith(bytes.subarray(0, length));
        const found = await dump(fs);
        const before = boundaries.findLast((boundary) => boundary.offset <= length)?.entries ?? 0;
        expect(found.entries.length, `length ${length}`).toBe(
          by >= 0 ? Math.max(entries, before) : before,
        );
        expect(found.entries.at(-1)).toBe(whole[found.entries.length - 1]);
        const isBetween = boundaries.some((boundary) => boundary.offset === length);
        // A segment gets its name after its first record is written, so no crash cuts that one.
        const { torn, damage } = found.outline;
        const isInFirst = length < (boundaries[1]?.offset ?? 0);
        expect(damage, `length ${length}`).toHaveLength(isInFirst ? 1 : 0);
        expect(torn === undefined, `length ${length}`).toBe(isBetween || isInFirst);
      }
    }
  });

  it('is reported as torn after its last complete record, unless it ends exactly there', async () => {
    const random = seededRandom(7);
    for (let round = 0; round < 300; round++) {
      const length = 1 + random.integer(bytes.length - 1);
      const verdict = await inspectLog(await diskWith(bytes.subarray(0, length)), WAL);
      const at = boundaries.findLastIndex(({ offset }) => offset <= length);
      const { offset = 0, entries = 0 } = boundaries[at] ?? {};
      expect(verdict).toMatchObject({ isSound: true, damage: undefined, behind: undefined });
      expect(verdict.extent.entries).toBe(entries);
      if (offset === length) expect(verdict.torn).toBeUndefined();
      else expect(verdict.torn).toMatchObject({ file: SEGMENT, offset, record: at + 1 });
    }
  });

  it('yields the position of any flipped bit that matters, and the entries around it', async () => {
    const random = seededRandom(11);
    const kinds = new Set<string>();
    const known = new Set(whole);
    for (let round = 0; round < FLIPS; round++) {
      const broken = Buffer.concat([bytes, TAIL]);
      const bit = random.integer(bytes.length * 8);
      broken[bit >> 3] = (broken[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      const fs = await diskWith(broken);
      const { outline, entries } = await dump(fs);
      const first = outline.damage[0] ?? outline.torn;
      if (first === undefined) {
        expect(entries, `bit ${bit}`).toEqual(whole);
      } else {
        kinds.add(first.kind);
        expect(first.file, `bit ${bit}`).toBe(SEGMENT);
        expect(first.offset).toBe(boundaries.findLast(({ offset }) => offset <= bit >> 3)?.offset);
        expect(entries.filter((entry) => !known.has(entry))).toEqual([]);
        expect(entries.length).toBeGreaterThanOrEqual(whole.length - 2);
      }
      const { isSound, damage, torn, extent } = await inspectLog(fs, WAL);
      if (isSound && torn === undefined) expect(extent.lastIndex).toBe(whole.length);
      const site = damage ?? torn;
      if (site === undefined) continue;
      expect(site.file).toBe(SEGMENT);
      expect(site.offset, `bit ${bit}`).toBeLessThanOrEqual(bit >> 3);
      expect(boundaries[site.record - 1]?.offset).toBe(site.offset);
      const upTo = site.reason.startsWith('wrong padding') ? site.record : site.record - 1;
      expect(extent.entries).toBe(boundaries[upTo]?.entries);
    }
    expect(kinds).toContain('checksum');
    expect(kinds).toContain('garbage');
  });

  it('reports the readable records after the damage, and --raw prints them', async () => {
    const random = seededRandom(3);
    for (let round = 0; round < 100; round++) {
      const broken = Buffer.concat([bytes, TAIL]);
      const at = 3 + random.integer(boundaries.length - 10);
      const site = boundaries[at]?.offset ?? 0;
      // Damage the middle of the record, so that its length and CRC fields stay intact.
      const middle = (site + 16 + (boundaries[at + 1]?.offset ?? 0)) >> 1;
      broken[middle] = (broken[middle] ?? 0) ^ 0x10;
      const fs = await diskWith(broken);
      const verdict = await inspectLog(fs, WAL);
      expect(verdict.isSound).toBe(false);
      expect(verdict.damage).toMatchObject({ file: SEGMENT, offset: site, record: at + 1 });
      expect(verdict.behind).toMatchObject({
        offset: boundaries[at + 1]?.offset,
        records: boundaries.length - at - 2,
        lastIndex: whole.length,
      });
      const log = await LogReader.open(fs, WAL);
      await log.close();
      const records = log.outline.segments[0]?.records;
      expect(records).toBe(boundaries.length - 1);
    }
  });

  it('is reported as damaged, not torn, if part of it is zeroed', async () => {
    const { offset = 0 } = boundaries[200] ?? {};
    const broken = Buffer.concat([bytes, TAIL]);
    broken.fill(0, offset, offset + 600);
    const verdict = await inspectLog(await diskWith(broken), WAL);
    expect(verdict.isSound).toBe(false);
    expect(verdict.damage).toMatchObject({ offset, record: 201 });
    expect(verdict.behind?.lastIndex).toBe(whole.length);
  });
});

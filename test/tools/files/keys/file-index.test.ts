import { readdir, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { DatabaseRowError } from '../../../../src/storage/offline/row-error.js';
import { openDatabase } from '../../../../src/tools/files/database/database.js';
import { FileIndex } from '../../../../src/tools/files/keys/index/file-index.js';
import { RowTable } from '../../../../src/tools/files/keys/index/row-table.js';
import { scaledSeeds } from '../../../support/scale.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { tempDir } from '../../../support/temp-dir.js';
import { bboltImage, type KeyChange, keyRow } from '../support.js';

const ALL = { start: '', end: undefined };
const LATEST = { bounds: ALL, revision: Number.POSITIVE_INFINITY };

async function indexOf(changes: readonly KeyChange[], memoryBytes?: number) {
  const temporary = await tempDir();
  const path = join(temporary, 'db');
  await writeFile(path, bboltImage({ key: changes.map(keyRow), meta: [] }));
  const database = await openDatabase(nodeFs, path);
  const index = new FileIndex(database, { temporary, memoryBytes });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await index.close();
    await database.close();
  });
  const reads = vi.spyOn(database, 'bytesAt');
  const bytesRead = () => reads.mock.calls.reduce((sum, [, memory]) => sum + memory.length, 0);
  return { index, path, temporary, reads, bytesRead };
}

/** Puts of distinct keys, which are not written in their order. */
function scattered(count: number, valueBytes: number): KeyChange[] {
  return Array.from({ length: count }, (_, at) => {
    const key = String((at * 7919) % count).padStart(6, '0');
    return { main: at + 2, key, value: key.padEnd(valueBytes, '.') };
  });
}

describe.each([
  ['in memory', undefined],
  ['mostly in its temporary file', 1],
])('an index whose rows are %s', (_, memoryBytes) => {
  it.each(scaledSeeds(3))('has every state of a random history (seed %i)', async (seed) => {
    const random = seededRandom(seed);
    // The revisions pass 2^32, as after several restores.
    const first = 2 ** 32 - 5_000;
    const changes = Array.from({ length: 14_000 }, (_, at): KeyChange => {
      const key = `${'k'.repeat(random.integer(2) * 200)}/${random.integer(2 ** random.integer(12))}`;
      const put = { value: random.bytes(random.integer(40)), lease: -BigInt(random.integer(2)) };
      const numbers = { main: first + at, create: first - 1, version: at + 1 };
      return { ...numbers, key, ...(random.integer(5) > 0 && put) };
    });
    const { index, temporary } = await indexOf(changes, memoryBytes);
    for (const count of [0, 1, random.integer(changes.length), changes.length]) {
      const revision = first + count - 1;
      const last = new Map(changes.slice(0, count).map((change) => [change.key, change]));
      const expected = [...last.keys()].sort().flatMap((key) => {
        const { main, create, version, value, lease } = last.get(key) as KeyChange;
        const numbers = { createRevision: create, modRevision: main, version, lease };
        return value === undefined ? [] : { key: Buffer.from(key), value, ...numbers };
      });
      const request = { bounds: ALL, revision, limit: Number.POSITIVE_INFINITY };
      expect((await index.page(request)).keyValues).toEqual(expected);
      expect(await index.page({ ...request, keysOnly: true })).toEqual({
        keyValues: expected.map((each) => ({ ...each, value: Buffer.alloc(0) })),
        valueBytes: expected.map(({ value }) => value.length),
      });
      expect(await index.count(request)).toBe(expected.length);
      const filter = (_key: Buffer, value: Uint8Array | string) => value.length % 3 === 0;
      expect((await index.page({ ...request, filter })).keyValues).toEqual(
        expected.filter(({ key, value }) => filter(key, value)),
      );
    }
    const asked = changes.filter(() => random.integer(10) === 0);
    const lookups = asked.map(({ key, main }) => ({ key: Buffer.from(key), revision: main }));
    const found = await index.lookUp(lookups, Number.POSITIVE_INFINITY);
    expect(found.map((each) => each?.value)).toEqual(asked.map(({ value }) => value));
    expect(await readdir(temporary)).toEqual(['db']);
  });
});

describe('an index', () => {
  it('reads no value for a count or for names, and only those of the answer for a limit', async () => {
    const { index, bytesRead } = await indexOf(scattered(2_000, 1_000));
    expect(await index.count(LATEST)).toBe(2_000);
    await index.page({ ...LATEST, limit: 2_000, keysOnly: true });
    expect(bytesRead()).toBe(0);
    const { keyValues, next } = await index.page({ ...LATEST, limit: 10 });
    expect(String(next)).toBe('000010');
    expect(bytesRead()).toBeLessThan(11_000);
    // A value may lie in Node's pool of 64 KiB, but in nothing larger.
    for (const { value } of keyValues) expect(value.buffer.byteLength).toBeLessThan(66_000);
  });

  it('ends a page and a lookup when their values are large enough', async () => {
    const { index } = await indexOf(scattered(20, 300_000));
    const { keyValues, next } = await index.page({ ...LATEST, limit: 20, maxBytes: 1_000_000 });
    expect([keyValues.length, String(next)]).toEqual([4, '000004']);
    const lookups = keyValues.map(({ key }) => ({ key, revision: 100 }));
    expect(await index.lookUp(lookups, 1)).toEqual(keyValues.slice(0, 1));
  });

  it('tests each value once for all pages of a search, in few reads', async () => {
    const { index, reads } = await indexOf(scattered(5_000, 100));
    const filter = vi.fn((key: Buffer) => String(key).endsWith('000'));
    const found = [];
    for (let start: string | undefined = ''; start !== undefined;) {
      const page = await index.page({ ...LATEST, bounds: { ...ALL, start }, limit: 2, filter });
      found.push(...page.keyValues.map(({ key }) => Number(key)));
      start = page.next?.toString();
    }
    expect(found).toEqual([0, 1_000, 2_000, 3_000, 4_000]);
    expect(filter).toHaveBeenCalledTimes(5_000);
    expect(reads.mock.calls.length).toBeLessThan(20);
  });

  it('finds any version of a hot key in few steps', async () => {
    const puts = Array.from({ length: 20_000 }, (_, at) => ({ main: at + 2, key: 'k', value: '' }));
    const { index } = await indexOf(puts);
    await index.count(LATEST);
    const select = vi.spyOn(RowTable.prototype, 'select');
    for (const revision of [2, 3, 8_193, 12_345, 20_000]) {
      select.mockClear();
      const [found] = await index.lookUp([{ key: Buffer.from('k'), revision }], 1);
      expect(found?.modRevision).toBe(revision);
      expect(select.mock.calls.length).toBeLessThan(300);
    }
  });

  it('shows the first keys while the file is still being read', async () => {
    const { index } = await indexOf(scattered(8_000, 1_000));
    let isDone = false;
    const counting = index.count(LATEST).finally(() => {
      isDone = true;
    });
    const sizes = new Set<number>();
    for (; !isDone; await new Promise(setImmediate))
      sizes.add(index.preview(ALL, 8_000).keyValues.length);
    await counting;
    expect([...sizes].filter((size) => size > 0 && size < 8_000)).not.toEqual([]);
    expect(index.preview(ALL, 8_000).keyValues).toHaveLength(8_000);
  });

  it('fails if the file has lost a row since the pass', async () => {
    const { index, path } = await indexOf(scattered(500, 1_000));
    await index.count(LATEST);
    await truncate(path, 100_000);
    await expect(index.page({ ...LATEST, limit: 500 })).rejects.toThrow(DatabaseRowError);
  });
});

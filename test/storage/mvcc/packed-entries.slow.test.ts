import { describe, expect, it } from 'vitest';
import { finish } from '../../../src/base/steps.js';
import { IDLE_PASSES } from '../../../src/storage/mvcc/idle-leaves.js';
import {
  DeletedRevision,
  KeyHistory,
  SingleRevision,
} from '../../../src/storage/mvcc/key-history.js';
import { KeyIndex } from '../../../src/storage/mvcc/key-index.js';
import { historyOf, type KeyRecord, weightOf } from '../../../src/storage/mvcc/key-record.js';
import { KeyTree } from '../../../src/storage/mvcc/key-tree.js';
import { MAX_PACKED_BYTES, packEntries } from '../../../src/storage/mvcc/packed-entries.js';
import { seededRandom } from '../../support/seeded-random.js';

const keyOf = (number: number): string => `key/${String(number).padStart(6, '0')}`;

/** Returns the class and all revisions of a record, including those in private fields. */
function described(record: KeyRecord) {
  return [record.constructor.name, historyOf(record).generations.map((one) => ({ ...one }))];
}

describe('packEntries', () => {
  it('keeps all bytes of the keys and all kinds of records', () => {
    const large = Number.MAX_SAFE_INTEGER;
    const lives = new KeyHistory(2, 7, [127, 0, 128, 1, 128, 2 ** 32]);
    lives.tombstone(2 ** 31, 0);
    lives.append(2 ** 40 + 1, 3);
    lives.tombstone(2 ** 40 + 1, 4);
    lives.append(large, 0);
    const single = new SingleRevision(2 ** 33 + 129, 5, 2 ** 32 - 1, 300);
    const keys = ['\0', '\0\0', 'a'.repeat(500), `${'a'.repeat(200)}b`, 'b\x80', '\xff'];
    const deleted = new DeletedRevision(single, 2 ** 34, 1);
    const values = [2, large, single, deleted, lives, KeyHistory.ofTombstone(9, 1)];
    const packed = packEntries({ keys, values });
    // Other leaves use the same buffers in between.
    packEntries({ keys: ['other'], values: [3] })?.createEntries();
    const entries = packed?.createEntries();
    expect(packed?.firstKey).toBe('\0');
    expect(entries?.keys).toEqual(keys);
    expect(entries?.values.map(described)).toEqual(values.map(described));
  });

  it('packs up to its limit', () => {
    // The lengths of the key take four bytes, and the record takes two.
    const key = 'k'.repeat(MAX_PACKED_BYTES - 6);
    expect(packEntries({ keys: [key], values: [2] })?.createEntries().keys[0] === key).toBe(true);
    expect(packEntries({ keys: [`${key}k`], values: [2] })).toBeUndefined();
    const half = key.slice(MAX_PACKED_BYTES / 2 - 6);
    expect(packEntries({ keys: [half, `${half}k`], values: [2, 3] })).toBeUndefined();
    const history = new KeyHistory();
    for (let main = 2; main < MAX_PACKED_BYTES; main++) history.append(main, 0);
    expect(packEntries({ keys: ['k'], values: [history] })).toBeUndefined();
  });

  it('does not pack the negative numbers of a damaged row', () => {
    expect(packEntries({ keys: ['k'], values: [new SingleRevision(5, 0, -1, 1)] })).toBeUndefined();
  });
});

describe('a pass over the leaves', () => {
  /**
   * Returns a tree with 1,000 full leaves, and a function that runs one pass and returns the first
   * key of each leaf that it tried to pack.
   */
  function treeOfManyLeaves(pack = packEntries) {
    const tree = new KeyTree<KeyRecord>({ weightOf, clear: (value) => value, dropNote: () => {} });
    for (let number = 0; number < 64_000; number++) {
      tree.seek(keyOf(number));
      tree.insertAtCursor(keyOf(number), number + 2, 1, number + 2);
    }
    const pass = (): string[] => {
      const packed: string[] = [];
      for (let next: string | undefined = ''; next !== undefined;) {
        next = tree.packIdle(next, (entries) => {
          packed.push(entries.keys[0] as string);
          return pack(entries);
        });
      }
      return packed;
    };
    return { tree, pass };
  }

  it('packs only the leaves that were not used, and each of them once', () => {
    const { tree, pass } = treeOfManyLeaves();
    const counts = Array.from({ length: 5 }, () => {
      expect(tree.seek(keyOf(70))).toBe(72);
      return pass().length;
    });
    expect(counts).toEqual([0, 0, 999, 0, 0]);
    tree.seek(keyOf(130));
    expect([pass(), pass(), pass()]).toEqual([[], [keyOf(64)], [keyOf(128)]]);
  });

  it('does not retry an unused leaf that could not be packed', () => {
    const { tree, pass } = treeOfManyLeaves(() => undefined);
    expect(Array.from({ length: 7 }, () => pass().length)).toEqual([0, 0, 1000, 0, 0, 0, 0]);
    expect(tree.seek(keyOf(70))).toBe(72);
  });

  it('processes fewer leaves per step if they are large', () => {
    const { tree, pass } = treeOfManyLeaves();
    pass();
    pass();
    const next = tree.packIdle('', (entries) => {
      const packed = packEntries(entries);
      return packed && Object.assign(packed, { bytes: MAX_PACKED_BYTES });
    });
    expect(next).toBe(keyOf(2 * 64));
  });

  it('keeps an empty index usable', () => {
    const index = new KeyIndex();
    for (let pass = 0; pass < IDLE_PASSES; pass++) finish(index.packIdle());
    index.put('k', 2, 0);
    expect(index.get('k', 2)?.main).toBe(2);
  });
});

it.each([1, 2, 3])('a packed index behaves like an unpacked index, seed %i', (seed) => {
  const random = seededRandom(seed);
  const [packed, plain] = [new KeyIndex(), new KeyIndex()];
  const both = (work: (index: KeyIndex) => unknown) => expect(work(packed)).toEqual(work(plain));
  const pack = (): void => {
    for (let pass = 0; pass < IDLE_PASSES; pass++) finish(packed.packIdle());
  };
  const rows = { fetch: ({ main }: { main: number }) => Buffer.from(`row ${main}`) };
  let compacted = 1;
  for (let main = 2; main < 4000; main++) {
    const first = random.integer(1500);
    const [key, end] = [keyOf(first), keyOf(first + random.integer(200))];
    const at = compacted + random.integer(main - compacted);
    const choice = random.integer(200);
    if (choice < 130) {
      // The cursor may refer to a leaf that is packed afterwards.
      if (choice < 10) packed.get(key, main);
      if (choice < 20) pack();
      both((index) => ({ ...index.put(key, main, 0) }));
    } else if (choice < 150) {
      both((index) => index.tombstone(key, main, 0));
    } else if (choice < 153) {
      for (let next: string | undefined = key; next !== undefined; pack()) {
        const step = plain.tombstoneSome(next, end, main, 0);
        expect(packed.tombstoneSome(next, end, main, 0)).toEqual(step);
        next = step.next;
      }
    } else if (choice < 155) {
      compacted = at;
      for (let next: string | undefined = ''; next !== undefined; pack()) {
        const step = plain.compactChunk(next, at, 100);
        expect(packed.compactChunk(next, at, 100)).toEqual(step);
        next = step.next;
      }
    } else if (choice < 180) {
      both((index) => index.newestRow(key, main, true, rows));
    } else {
      both((index) => [index.count(key, end, at), index.range(key, end, at, 0)]);
    }
  }
  pack();
  both((index) => [index.size, index.liveKeys, index.range('', undefined, 4000, 0)]);
});

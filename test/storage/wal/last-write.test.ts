import { expect, it } from 'vitest';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { requireNoLostEntries } from '../../../src/storage/wal/lost-entries.js';
import { readWal } from '../../../src/storage/wal/reader.js';
import { RecordEncoder } from '../../../src/storage/wal/record-encoder.js';
import { encodeSnapshotRecord, RecordType } from '../../../src/storage/wal/record-types.js';

/**
 * Returns why a start refuses a log. `e4` is entry 4, `c4` a hard state that commits it, `c4,3,7`
 * one of term 3 with a vote for member 7, `snap` a snapshot record, `?` an entry that cannot be
 * decoded, and `_` a hole.
 */
async function verdictOn(records: string, writer?: 'etcd'): Promise<string> {
  const encoder = new RecordEncoder();
  const holes: [number, number][] = [];
  encoder.crcRecord();
  encoder.record(RecordType.Metadata, Buffer.from('member'));
  for (const word of records.split(' ')) {
    const [index = 0, term = 2, vote = 1] = word.slice(1).split(',').map(Number);
    const start = encoder.length;
    if (word.startsWith('e')) encoder.entry({ type: 0, term, index, data: Buffer.from('x') });
    else if (word === '?') encoder.record(RecordType.Entry, Buffer.of(0xff));
    else if (word.startsWith('c')) encoder.state({ term, vote: BigInt(vote), commit: index });
    else
      encoder.record(
        RecordType.Snapshot,
        encodeSnapshotRecord({ index: 1, term, confState: undefined }),
      );
    if (word === '_') holes.push([start, encoder.length]);
  }
  const bytes = Buffer.concat([...encoder.parts(), Buffer.alloc(512)]);
  for (const [start, end] of holes) bytes.fill(0, start, end);
  const fs = new MemoryFs();
  await fs.makeDirectory('/wal');
  const file = await fs.open('/wal/0000000000000000-0000000000000000.wal', {
    write: true,
    create: true,
  });
  await file.write([bytes], 0);
  return requireNoLostEntries(fs, '/wal', await readWal(fs, '/wal'), writer).then(
    () => TORN,
    (error: Error) => error.message.replace(/.*, but /, ''),
  );
}

const TORN = 'a torn write';
const LATER = 'records of later writes follow';

it.each([
  ['entries', 'e5 e6', TORN],
  ['entries, and the commit of what is there', 'e5 c3', TORN],
  ['the commit of a missing entry', 'e5 c4', 'entry 4 was committed'],
  ['such a commit without entries', 'c3 c4', 'entry 4 was committed'],
  ['such a commit in the first write of a cluster', 'e5 c4,1', TORN],
  ['a write that commits its own entries, as in etcd', 'e5 e6 c5', TORN],
  ['the commit of entries before a second hole', 'e5 e6 _ e8 c6', 'entry 6 was committed'],
  ['a single record, which nothing confirms', 'c9', TORN],
  ['two such records', 'c9 _ c9', TORN],
  ['a hard state behind the end of a write', 'e5 c3 c3', LATER],
  ['entries behind the end of a write and a hole', 'e5 c3 _ e7 e8', LATER],
  ['commit indexes that waited, and the next entry', 'c3 c3 e4 c3', TORN],
  ['a commit index between a missing entry and a later one', 'c3 e5', LATER],
  ['commit indexes, a second hole and later entries', 'c3 c3 _ e5 e6', TORN],
  ['entries around one that cannot be decoded', 'e5 ? e7', TORN],
  ['such an entry, which confirms a commit', '? c9', 'entry 9 was committed'],
  ['the end of a write, a hole and a single record', 'e5 c3 _ e7', TORN],
  ['a new term', 'c3 c3,3', TORN],
  ['an entry behind a new term', 'c3,3 e4', LATER],
  ['an entry behind a new vote', 'c3,2,7 e4', LATER],
  ['a snapshot record', 'c3 snap', TORN],
  ['a snapshot record behind entries', 'e5 snap', LATER],
  ['an entry behind a snapshot record', 'snap e4', LATER],
])('judges a hole behind entry 3 that is followed by %s (%s)', async (_, records, verdict) => {
  expect(await verdictOn(`e1 e2 e3 c2 _ ${records}`)).toBe(verdict);
});

it('accepts a log whose last entry is committed, and none whose next entry is', async () => {
  expect(await verdictOn('e1 c1')).toBe(TORN);
  expect(await verdictOn('e1 c2')).toBe('entry 2 was committed');
});

it('accepts a log without a hard state', async () => {
  expect(await verdictOn('e1 _ e3 c0')).toBe(TORN);
});

it.each([
  ['e5 c4', TORN],
  ['c3 c4', 'entry 4 was committed'],
  ['e5 c4 e6', LATER],
])(
  'lets a write of etcd commit its own missing entries, but no later write: %s',
  async (records, verdict) => {
    expect(await verdictOn(`e1 e2 e3 c2 _ ${records}`, 'etcd')).toBe(verdict);
  },
);

import { expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import {
  compareWithOutcomes,
  type KnownDamage,
  OutcomeComparison,
} from '../../../src/member/replay/comparison/compare-with-outcomes.js';
import type { StoredFacts } from '../../../src/member/replay/outcomes/stored-facts.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { LogReader } from '../../../src/storage/offline/log-reader.js';
import { rowsOf } from './rows.js';
import { dataOf, writeMember } from './written-member.js';

const OUTCOMES: Record<string, object> = {
  '': { kind: 'applied', succeeded: true },
  '-': { kind: 'comparison-failed', succeeded: false },
  '?': { kind: 'unknown' },
};

interface Setting extends Partial<StoredFacts> {
  readonly fits?: boolean;
  readonly lost?: readonly (readonly [number, number])[];
}

/**
 * @param log entries from 1 on, with commas between them: the revision after the entry, `-` if its
 *   condition failed or `?` if its outcome is unknown, and the request. `_` is a missing entry
 */
async function judge(log: string, rows: string, { fits = true, lost = [], ...more }: Setting = {}) {
  const entries = log.split(', ').map((text, at) => {
    const [, revision, mark = '', request = ''] = /(\d+)(\S?) (.*)/.exec(text) ?? [];
    const [after, step] = [Number(revision), Number(mark === '' && /^(put|del|if)/.test(request))];
    const around = revision && [after - step, after].map((low) => ({ low, high: low }));
    return { index: at + 1, type: 0, data: dataOf(request.split(' '), at + 1), around, mark };
  });
  const outcomes = {
    revisionsAround: (index: number) => entries[index - 1]?.around,
    of: ({ mark }: { mark: string }) => OUTCOMES[mark],
  };
  const revision = Number.parseInt(rows.split(' ').at(-1) ?? '', 10);
  const facts = {
    appliedIndex: entries.length,
    revision,
    compacted: 0,
    isIndexExact: true,
    hasAllLeases: true,
    leases: new Set(),
    ...more,
  };
  const bounds = lost.map(([low, high]) => ({ low, high }));
  const comparison = new OutcomeComparison(facts as StoredFacts, outcomes as never, fits, {
    lost: bounds,
  });
  const read = async (take: () => void, { to }: { to: number }) =>
    entries.slice(0, to).forEach(take);
  await comparison.readLog({ entries: read } as never);
  for (const [key, row] of rowsOf(rows).reverse()) comparison.take(key, KeyValue.decode(row));
  comparison.finish();
  return {
    ...comparison,
    lacking: [...comparison.lacking]
      .map((each) => each.join(''))
      .sort()
      .join(' '),
  };
}

type Case = [title: string, log: string, rows: string, Setting, expected: object];
const text = (part: string) => expect.stringContaining(part);

it.each<Case>([
  [
    'all rows',
    '2 put a x, 3 put b y, 4 del a',
    '2a=x 3b=y 4a',
    {},
    { uncheckedRevision: 0, lastIndex: 2, isUnrelated: false },
  ],
  ['rows before the log', '5 put b y', '2a=x 4c=x 5b=y', {}, { uncheckedRevision: 4 }],
  ['one row before the log', '3 put b y', '2a=x 3b=y', {}, { uncheckedRevision: 2 }],
  [
    'fewer entries than the log',
    '2 put a x, 3 put b y',
    '2a=x',
    { appliedIndex: 1 },
    { uncheckedRevision: 0 },
  ],
  [
    'a row from a missing entry',
    '2 put a x, _, 4 put b y',
    '2a=x 3a=z,2,2 4b=y',
    {},
    { uncheckedRevision: 3 },
  ],
  ['a row from a lost end', '2 put a x, _', '2a=x 3b=z', {}, { uncheckedRevision: 3 }],
  [
    'a row from an entry that cannot be decoded',
    '2 put a x, 3 garbage',
    '2a=x 3a=z,2,2',
    {},
    { uncheckedRevision: 3 },
  ],
  [
    'a deletion from a missing entry, compacted',
    '2 put a x, _, 4 put b y',
    '4b=y',
    { compacted: 3 },
    {},
  ],
  ['compacted rows', '2 put b y, 3 put a x, 4 put a z', '2b=y 4a=z,2,3', { compacted: 4 }, {}],
  ['a write of unknown outcome', '2 put a x, 2? put a y', '2a=x', {}, { lastIndex: 1 }],
  ['no row of any logged put', '3? put a y', '2a=x 3b=x', {}, { isUnrelated: true, lastIndex: 0 }],
  [
    'a row of a put of unknown outcome',
    '3? put a x',
    '2a=x 3b=x',
    {},
    { isUnrelated: false, lastIndex: 1 },
  ],
  ['a log without puts', '3 del a', '2a=x 3a', {}, { isUnrelated: false }],
  ['a condition that failed for a stale revision', '3- if 2 a y', '2a=x 3a=z,2,2', {}, {}],
  [
    'a condition that failed before the key got its revision',
    '2- if 3 a y, _',
    '2b=x 3a=z',
    {},
    {},
  ],
  [
    'a creation that failed before a compacted deletion',
    '3- if 0 a y',
    '3b=x',
    { compacted: 3 },
    {},
  ],
  ['a condition that names a deletion', '3- if 3 a y', '2a=x 3a', {}, {}],
  [
    'the leases of its log',
    '2 grant 5, 2 revoke 6, 2? grant 7',
    '2a=x',
    { leases: new Set([5n]) },
    {},
  ],
  ['a lease that a missing entry may have revoked', '2 grant 5, _, 2 term 3', '2a=x', {}, {}],
  ['an index that may lag', '2 grant 5', '2a=x', { isIndexExact: false }, {}],
  ['more leases than are read', '2 grant 5', '2a=x', { hasAllLeases: false }, {}],
  ['a key that is created again', '_', '2a=x 3a=y,2,2 4a 5a=z', {}, {}],
])('a database with %s is sound', async (_, log, rows, setting, expected) => {
  expect(await judge(log, rows, setting)).toMatchObject({
    fault: undefined,
    faults: [],
    hasDiverged: false,
    lacking: '',
    ...expected,
  });
});

it.each<Case>([
  [
    'a wrong first row',
    '3 put a x, 4 put b y',
    '2c=x 3a=z 4b=y',
    {},
    { fault: text('a at revision 3'), faults: [{ revision: 3, row: { key: 'a' } }], lacking: 'a1' },
  ],
  [
    'a wrong row before a gap',
    '2 put a x, _, 4 put b y',
    '2a=z 3c=x 4b=y',
    {},
    { fault: text('a at revision 2'), lacking: 'a1' },
  ],
  ['a wrong row over a right one', '2 put a x, 3 put a y', '2a=x 3a=z,2,2', {}, { lacking: 'a2' }],
  [
    'missing revisions',
    '2 put a x, 3 put b y, 4 put c y, 5 put d z',
    '2a=x 5d=z',
    {},
    { fault: 'revision 3 is missing', lacking: 'b2 c3' },
  ],
  [
    'a missing revision after its compaction',
    '4 put b y, 5 put c z',
    '2a=x 5c=z',
    { compacted: 3 },
    { fault: 'revision 4 is missing' },
  ],
  [
    'a version that does not follow',
    '_',
    '2a=x 3a=y,3,2',
    {},
    { fault: text('a at revision 3 does not follow') },
  ],
  [
    'a create revision that does not follow',
    '_',
    '2a=x 3a=y,2,1',
    {},
    { fault: text('does not follow') },
  ],
  [
    'a second version without a first',
    '_',
    '3a=y,2,3',
    { compacted: 2 },
    { fault: text('does not follow') },
  ],
  [
    'a first version that was created earlier',
    '_',
    '3a=y,1,2',
    {},
    { fault: text('does not follow') },
  ],
  ['deletions of nothing', '_', '3a 4b', {}, { fault: text('b at revision 4 does not follow') }],
  [
    'a known loss',
    '3 put a x, 4 put b y',
    '4b=y',
    {
      lost: [
        [3, 3],
        [9, 9],
      ],
    },
    { lacking: 'a1' },
  ],
  [
    'a known loss and a later failure',
    '3 put a x, 4 put b y, 4- if 9 a z',
    '4b=y',
    { lost: [[3, 3]] },
    { lacking: 'a1' },
  ],
])(
  'a database with %s is damaged, but has not diverged',
  async (_, log, rows, setting, expected) => {
    expect(await judge(log, rows, setting)).toMatchObject({
      fault: expect.any(String),
      hasDiverged: false,
      ...expected,
    });
  },
);

it.each<Case>([
  [
    'puts',
    '2 put a x, 3 put c x, 4 put b y',
    '4b=y',
    { compacted: 4 },
    { fault: text('entry 1 did to the key a'), lacking: 'a1 c2' },
  ],
  [
    'a put beside a known loss',
    '3 put a x, 4 put b y',
    '4b=y',
    {
      lost: [
        [2, 2],
        [4, 4],
      ],
    },
    { lacking: 'a1' },
  ],
  ['a deletion', '3 del a, 4 put b y', '2a=x 4b=y', { compacted: 4 }, { lacking: 'a1' }],
  [
    'a put before a gap',
    '3 put a x, _, 5 put b y',
    '4c=x 5b=y',
    { compacted: 3 },
    { lacking: 'a1' },
  ],
  [
    'an update before a compacted gap',
    '3 put a x, _, 5 put b y',
    '2a=z 5b=y',
    { compacted: 5 },
    { lacking: 'a1' },
  ],
  [
    'a put, although a failed one has its value',
    '3 put a x, 3- if 9 a z',
    '2a=z',
    { revision: 3, compacted: 3 },
    { lacking: 'a1' },
  ],
  ['an update whose condition held', '2- if 2 a y', '2a=x', {}, { lacking: 'a1' }],
  ['a creation whose condition held', '3- if 0 a y', '3b=x', { compacted: 2 }, { lacking: 'a1' }],
  ['grants', '2 grant 26, 2 grant 5', '2a=x', {}, { fault: text('entry 1 did to the lease 1a') }],
  ['a revocation', '2 revoke 5', '2a=x', { leases: new Set([5n]) }, {}],
])('a database that lacks %s has diverged', async (_, log, rows, setting, expected) => {
  expect(await judge(log, rows, setting)).toMatchObject({
    fault: text('it lacks'),
    hasDiverged: true,
    ...expected,
  });
});

it.each([
  ['2 put a x', '2a=x', ''],
  ['2 put a x', '2a=z', 'a1'],
  ['2 put a x, 2- if 9 a z', '2a=z', ''],
  ['2- if 2 a y', '2a=x', ''],
  ['1? put a y, 1? put a z', '2a=x', 'a1'],
  ['1? put a y, 1? put a z, _', '5a=y', 'a2'],
  ['6? put a y, _', '5a=x', 'a1'],
  ['5? put a y, _', '5a=x', ''],
  ['1? put a y, _', '4a=x 5b=x', 'a1'],
  ['1? put a y, _, _', '4a=x 5b=x', ''],
])('if the revisions of "%s" do not fit "%s", only values count', async (log, rows, lacking) => {
  const found = await judge(log, rows, { fits: false });
  expect(found).toMatchObject({
    fault: expect.any(String),
    faults: [],
    hasDiverged: true,
    lacking,
  });
  expect(found.uncheckedRevision).toBeGreaterThan(1);
});

it('a write of unknown outcome may be in lost rows', async () => {
  const found = await judge('3? put a y, 4? put c y', '2a=x', { lost: [[3, 3]] });
  expect(found).toMatchObject({ fault: undefined, lacking: 'a1' });
});

it('what is damaged in a database does not decide outcomes', async () => {
  const { log, database } = await writeMember(['put /a a', 'put /b b'], { logFrom: 12 });
  const reader = await LogReader.open(nodeFs, log);
  const outcome = async (damage: KnownDamage) => {
    const { outcomes } = await compareWithOutcomes(
      { fs: nodeFs, path: database },
      reader,
      12,
      damage,
    );
    const { kind, revision } =
      outcomes?.of({ index: 12, status: 'committed', isVerified: true }) ?? {};
    return [kind, revision];
  };
  expect(await outcome({})).toEqual(['applied', 3]);
  expect(await outcome({ hasDiverged: true })).toEqual(['applied', undefined]);
  expect(await outcome({ lacksUsersOrLeases: true })).toEqual(['unknown', undefined]);
  await reader.close();
});

import { expect, it } from 'vitest';
import {
  meetsEveryMajority,
  whyEndMayBeLost,
} from '../../../src/tools/replay/examination/log-end.js';

const run = (name: string, isVerified = true) => ({ file: { name }, offset: 80, isVerified });
const at = (file: string, offset: number) => ({
  damage: [
    { file: '0', offset: 0 },
    { file, offset },
  ],
});
const files = (bytes: number, usedBytes: number) => ({
  segments: [{}, {}, { bytes, usedBytes, path: '2' }],
});
const stored = (appliedIndex: number) => ({ database: { position: { appliedIndex } } });
const found = (kind: string) => ({ findings: [{ kind: 'log-torn' }, { kind, text: kind }] });
const [TORN, CUT] = [{ torn: { kind: 'zeros' } }, { torn: { kind: 'cut' } }];

function reasonOf(more: object, member: object) {
  const outline = {
    lastIndex: 9,
    runs: [run('0'), run('1'), run('2')],
    damage: [],
    segments: [],
    ...more,
  };
  return whyEndMayBeLost({ log: { outline }, findings: [], ...member } as never);
}

it.each([
  ['no log', {}, { log: new Error('no log') }],
  ['log-end-lost', {}, found('log-end-lost')],
  ['is damaged', at('2', 88), {}],
  ['is damaged', at('3', 0), {}],
  ['is damaged', { runs: [run('2', false)] }, {}],
  ['is damaged', { runs: [], ...at('0', 8) }, {}],
  ['within a record', TORN, found('database-damaged')],
  ['within a record', CUT, stored(8)],
  ['within a record', CUT, { database: {} }],
  ['preallocated space', files(900, 900), stored(8)],
  ['preallocated space', files(900, 900), { reader: { files: { brokenCopies: ['1.broken'] } } }],
  ['is full', files(64e6, 64e6), {}],
])('the end of a log is in doubt: %s (%#)', (reason, outline, member) => {
  expect(reasonOf(outline, member)).toContain(reason);
});

it.each([
  ['damage before the last entries', at('2', 80), {}],
  ['damage in an earlier file', at('1', 88), {}],
  ['no entries', { runs: [] }, {}],
  ['a damaged database', {}, found('database-damaged')],
  ['a torn write', TORN, stored(8)],
  ['a cut that the database confirms', CUT, stored(9)],
  ['room in the last file', files(64e6, 900), {}],
  [
    'a short last file that a damaged database confirms',
    files(900, 900),
    { ...found('database-damaged'), ...stored(9) },
  ],
  [
    'a last file that a start has repaired',
    files(900, 900),
    { reader: { files: { brokenCopies: ['2.broken'] } } },
  ],
])('the end of a log with %s is sound', (_, outline, member) => {
  expect(reasonOf(outline, member)).toBeUndefined();
});

it.each([
  ['a', 'a', true],
  ['a', 'aL', true],
  ['ab', 'ab', true],
  ['ab?', 'abc', true],
  ['ab', 'abcd', true],
  ['ab', 'abcde', false],
  ['a', 'ab', false],
  ['aL', 'abcL', false],
  ['ax', 'abc', false],
  ['?', 'a', false],
  ['a', '', false],
])('the members %s of %s have all committed entries: %s', (given, cluster, expected) => {
  const examined = [...given].map((id) => ({ self: id === '?' ? undefined : { id } }));
  const members = [...cluster].map((id) => ({ id, isLearner: id === 'L' }));
  expect(meetsEveryMajority(examined as never, members as never)).toBe(expected);
});

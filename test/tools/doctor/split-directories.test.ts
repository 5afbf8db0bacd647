import { expect, it } from 'vitest';
import type { DirectoryFacts } from '../../../src/tools/doctor/facts.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import type { Verdict } from '../../../src/tools/doctor/verdict.js';
import { cluster, directory, member } from './facts.js';
import { undeclaredHarm } from './harm.js';
import { commandsOf } from './verdicts.js';

const [FIRST, SECOND, THIRD] = [1, 2, 3].map((number) => directory(number, { lastIndex: 20 })) as [
  DirectoryFacts,
  DirectoryFacts,
  DirectoryFacts,
];
const ALONE = { path: '/alone', members: [member(3)] };
const FOUNDER = directory(3, { ...ALONE, clusterId: 'c2', revision: 1 });

function verdictsOn(...directories: DirectoryFacts[]): readonly Verdict[] {
  const facts = cluster([], { directories });
  expect(undeclaredHarm(facts)).toEqual([]);
  return diagnose(facts);
}

it.each([
  ['another cluster id', FOUNDER],
  ['another history', directory(3, { foreignPaths: [FIRST.path, SECOND.path] })],
  ['a later list of only itself', directory(3, { ...ALONE, lastIndex: 25 })],
])('a directory with %s is a problem, in any order', (_, odd) => {
  for (const verdicts of [verdictsOn(FIRST, SECOND, odd), verdictsOn(odd, FIRST, SECOND)]) {
    expect(verdicts).toMatchObject([{ id: 'other-cluster', members: ['m3'] }]);
    expect(verdicts.flatMap(commandsOf).join()).toContain('member remove a3');
  }
  // Without a majority of the directories, the problem stays, but no side is chosen.
  const fewer = verdictsOn(FIRST, odd);
  expect(fewer).toMatchObject([{ id: 'other-cluster' }]);
  expect(fewer.flatMap(commandsOf).join()).not.toContain('member remove');
});

it.each([
  ['an unrelated cluster', [FIRST, directory(7, { clusterId: 'c2', members: [member(7)] })]],
  ['the old data of a replaced member', [FIRST, SECOND, THIRD, FOUNDER]],
  ['two directories of one member', [THIRD, FOUNDER]],
  [
    'a founder that has yet to learn of the others',
    [FIRST, directory(3, { ...ALONE, lastIndex: 5 })],
  ],
])('%s is no problem', (_, directories) => {
  expect(verdictsOn(...directories)).toEqual([]);
});

it('keys that differ across a split are no corruption, but those within a side are', () => {
  const [across, within] = ['m2 and m3 differ', 'm1 and m2 differ'];
  const forced = directory(3, { ...ALONE, lastIndex: 25, revision: 9, differences: [across] });
  const verdicts = verdictsOn(FIRST, { ...SECOND, differences: [across] }, forced);
  expect(verdicts).toMatchObject([{ id: 'other-cluster' }]);
  expect(verdictsOn(FIRST, { ...SECOND, differences: [across, within] }, forced)).toContainEqual(
    expect.objectContaining({ id: 'data-differs', evidence: [within] }),
  );
});

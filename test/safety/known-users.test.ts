/** A restored state gets the users of its full backup. If it had others, the restore must stop. */

import { expect, it } from 'vitest';
import { usersShortfalls } from '../../src/tools/backup/restore/known-users.js';
import type { Chain } from '../../src/tools/backup/segments/chain.js';
import { markFile } from '../../src/tools/backup/segments/marks.js';
import { backup, type Listed, listing, nameOf } from '../tools/backup/window/listing.js';

const CHANGES = [
  [11, 15, 1],
  [16, 20, 2],
] as const;

/** Returns the revision that is advised in place of one of the first backup, if any is. */
function advised(backups: readonly Listed[], revision: number, markedAt?: number) {
  const marks = markedAt === undefined ? [] : [markedAt];
  const files = marks.map((at) => ({
    name: markFile({ backup: nameOf(0), kind: 'users', revision: at }),
    bytes: 0,
  }));
  const { chains } = listing(backups, 10, files);
  const [shortfall] = usersShortfalls(chains, chains[0] as Chain, revision, true);
  return shortfall && Number(/^--rev=(\d+)/.exec(shortfall.hint ?? '')?.[1]);
}

it('a state after a marked change of the users is refused, and the last one before it is not', () => {
  const backups = [backup(0, 10, CHANGES), backup(3, 30)];
  expect([12, 13, 14, 20].map((revision) => advised(backups, revision, 13))).toEqual([
    undefined,
    undefined,
    13,
    13,
  ]);
});

it.each([
  ['another revision of the users', { auth_revision: 5 }, 15],
  ['authentication turned on', { auth_revision: 4, auth_enabled: true }, 15],
  ['the same users', { auth_revision: 4 }, undefined],
] as const)('judges the last changes of 0.2.0 by a next backup with %s', (_, next, revision) => {
  const first = backup(0, 10, CHANGES, { createdBy: 'etcdkit 0.2.0', auth_revision: 4 });
  expect(advised([first, backup(3, 30, [], next)], 20)).toBe(revision);
});

it.each([
  [4, 10],
  [1, undefined],
])('judges a revision before the first backup by its auth revision %d', (own, revision) => {
  const first = backup(0, 10, [], { compactRevision: 0, auth_revision: own });
  expect(advised([first], 5)).toBe(revision);
});

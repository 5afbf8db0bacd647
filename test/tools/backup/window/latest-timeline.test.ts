/** The backups from before a restore must not vouch for the cluster that runs now. */

import { expect, it } from 'vitest';
import type { Manifest } from '../../../../src/tools/backup/manifest.js';
import { windowProblems } from '../../../../src/tools/backup/window.js';
import { backup, DAY, listing } from './listing.js';

/** Judges a store whose last backup is the only one since a restore. */
function problemsWith(verification: Manifest['verification']): string[] {
  const before = backup(0, 10, [[11, 20, 9]], { timeline: 1 });
  const branch = { backup: before.manifest.name, revision: 15, exact: true };
  const after = backup(10, 15, [], { timeline: 2, branch, verification });
  return windowProblems(listing([before, after], 10), { windowMillis: DAY, maxAgeMillis: 2 * DAY });
}

it('no window is met while the only backup of the latest timeline is damaged', () => {
  expect(problemsWith({ problem: 'damaged' })).toEqual(['no backup of timeline 2 can be restored']);
});

it('a sound backup of the latest timeline meets the window', () => {
  expect(problemsWith({})).toEqual([]);
});

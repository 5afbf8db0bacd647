import { expect, it } from 'vitest';
import { Stopping } from '../../../../src/tools/backup/following/stopping.js';
import { ManualClock } from '../../../support/manual-clock.js';

it.each([
  { owed: 5, stored: 5, kinds: [] },
  { owed: 5, stored: 4, kinds: ['not-written'] },
  { owed: 5, stored: undefined, kinds: ['not-written'] },
  { owed: undefined, stored: 5, kinds: ['unconfirmed'] },
])('a stop that owes revision $owed and has stored $stored: $kinds', ({ owed, stored, kinds }) => {
  const stopping = new Stopping({ signal: AbortSignal.abort(), clock: new ManualClock(0) });
  if (owed !== undefined) stopping.owe(owed);
  expect(stopping.shortfalls(stored).map(({ kind }) => kind)).toEqual(kinds);
});

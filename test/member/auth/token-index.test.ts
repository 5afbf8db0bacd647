import { expect, it } from 'vitest';
import { ConsistentIndex } from '../../../src/member/apply/consistent-index.js';
import { SimpleTokens } from '../../../src/member/auth/simple-tokens.js';
import { MemoryBackend } from '../../../src/storage/backend/memory.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/seeded-random.js';

const ENTRIES = 4;

/** Applies entries and then a login. Bit n of `contents` is set if entry n + 1 is not empty. */
async function logInAfter(contents: number, restartAfter: number) {
  const backend = new MemoryBackend();
  const applied = new ConsistentIndex(backend);
  for (let index = 1; index <= ENTRIES; index++) {
    applied.advance(index, 1, (contents & (1 << (index - 1))) !== 0);
    if (index !== restartAfter) continue;
    await backend.commit();
    applied.restore();
  }
  applied.advance(ENTRIES + 1, 1, true);
  const clock = new ManualClock();
  const tokens = new SimpleTokens({ clock, random: seededRandom(1), ttlMillis: 1000 });
  const token = tokens.assign('u', 1, 'abc', applied.beforeEntry, applied.beforeEntryElsewhere);
  backend.crash();
  return { tokens, token };
}

it('members accept each other’s tokens, whenever each of them has restarted', async () => {
  let differences = 0;
  for (let contents = 0; contents < 1 << ENTRIES; contents++) {
    const members = [];
    for (let restart = 0; restart <= ENTRIES; restart++) {
      members.push(await logInAfter(contents, restart));
    }
    for (const { token } of members) {
      for (const other of members) {
        if (other.token !== token) differences++;
        expect(other.tokens.lookup(token, 1), `${token} beside ${other.token}`).toBeDefined();
      }
    }
  }
  expect(differences).toBeGreaterThan(0);
});

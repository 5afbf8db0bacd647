import { afterAll, it } from 'vitest';
import { AGING_MILLIS } from '../../support/aged/aged-directory.js';
import { checkDamagedMember } from './damaged-member.js';

const COUNT = Number(process.env.ETCDKIT_DAMAGED_DIRECTORIES ?? 28);
const FIRST_SEED = Number(process.env.ETCDKIT_DAMAGE_SEED ?? 1);

const counts = new Map<string, number>();
afterAll(() => {
  const lines = [...counts].sort().map(([outcome, count]) => `${count}\t${outcome}`);
  console.log(`${COUNT} damaged members from seed ${FIRST_SEED} on:\n${lines.join('\n')}`);
});

it.each(Array.from({ length: COUNT }, (_, at) => FIRST_SEED + at))(
  'a damaged member gets a true verdict, advice that works, and an honest salvage (seed %i)',
  async (seed) => {
    for (const outcome of await checkDamagedMember(seed)) {
      counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
    }
  },
  2 * AGING_MILLIS,
);

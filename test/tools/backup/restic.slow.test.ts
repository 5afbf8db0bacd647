import { expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import { parseArguments } from '../../../src/cli/args/flag-set.js';
import { KEEP_FLAGS, retentionOf } from '../../../src/cli/backup/keep-flags.js';
import { judgeBackups } from '../../../src/tools/backup/retention/retention.js';
import { SEED, scaled } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { hasRestic, resticRepository } from './restic-repository.js';
import { backup, type Listed, listing } from './window/listing.js';

const SEEDS = Array.from({ length: scaled(1) }, (_, at) => SEED + at);
const STORES = 40;
const RULES = ['last', 'hourly', 'daily', 'weekly', 'monthly', 'yearly'];
/** In days. Their multiples often fall exactly on the start of an hour or a day. */
const STEPS = [1 / 128, 1 / 8, 1, 8, 40];

function generatedBackups(random: Random): Listed[] {
  const steps = STEPS.slice(0, 1 + random.integer(STEPS.length));
  // Each store begins shortly before a new year, where the numbers of weeks are hardest.
  let day = -365 * (15 + random.integer(8)) - random.integer(20);
  return Array.from({ length: 1 + random.integer(60) }, (_, at) => {
    day += (steps[random.integer(steps.length)] ?? 1) * (1 + random.integer(4));
    return backup(day, at + 1);
  });
}

async function keptTimes(backups: readonly Listed[], flags: readonly string[]): Promise<number[]> {
  const retention = retentionOf(parseArguments(KEEP_FLAGS, flags).flags);
  const verdicts = judgeBackups(listing(backups), retention ?? { rules: [] });
  return backups
    .filter((_, at) => verdicts[at]?.action === 'keep')
    .map(({ manifest }) => Date.parse(manifest.startedAt));
}

it.skipIf(!hasRestic).each(SEEDS)(
  'the --keep flags keep what restic keeps: seed %i',
  async (seed) => {
    const random = seededRandom(seed);
    const repository = await resticRepository();
    const stores = Array.from({ length: STORES }, () => generatedBackups(random));
    for (const [host, backups] of stores.entries()) {
      await Promise.all(
        backups.map(({ manifest }) => repository.add(`${host}`, manifest.startedAt)),
      );
    }

    const alone = RULES.map((rule) => [`--keep-${rule}=${2 + random.integer(20)}`]);
    const together = RULES.map((rule, at) => `--keep-${rule}=${random.integer(5) + (at % 2)}`);
    for (const flags of [...alone, together]) {
      const kept = await repository.kept(flags);
      for (const [host, backups] of stores.entries()) {
        expect(await keptTimes(backups, flags), flags.join(' ')).toEqual(kept.get(`${host}`));
      }
    }

    // A period keeps more than in restic, as the reference says, but never less.
    const period = `${random.integer(2)}y${1 + random.integer(11)}`;
    const kept = await repository.kept([`--keep-within=${period}m`]);
    for (const [host, backups] of stores.entries()) {
      const own = await keptTimes(backups, [`--keep-within=${period}mo`]);
      expect(kept.get(`${host}`)?.filter((time) => !own.includes(time))).toEqual([]);
    }
  },
);

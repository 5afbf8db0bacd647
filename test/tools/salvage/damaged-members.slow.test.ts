import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import {
  AGED_SERVERS,
  agedDirectory,
  copyAged,
  keysAt,
} from '../../support/aged/aged-directory.js';
import { SEED, scaled } from '../../support/scale.js';
import { tempDir } from '../../support/temp-dir.js';
import { checkDamagedMember } from './damaged-member.js';
import { Operator } from './operator.js';
import { servedKeys } from './support.js';

const COUNT = scaled(12);
/** Seeds with rare damage, such as a cut within a large value. */
const HARD_SEEDS = [171, 302, 941];

const counts = new Map<string, number>();
afterAll(() => {
  const lines = [...counts].sort().map(([outcome, count]) => `${count}\t${outcome}`);
  console.log(
    `${COUNT} damaged members from seed ${SEED} on, and the hard ones:\n${lines.join('\n')}`,
  );
});

it.each([...new Set([...Array.from({ length: COUNT }, (_, at) => SEED + at), ...HARD_SEEDS])])(
  'a damaged member gets a true verdict, advice that works, and an honest salvage (seed %i)',
  async (seed) => {
    for (const outcome of await checkDamagedMember(seed)) {
      counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
    }
  },
);

it.each(AGED_SERVERS.slice(-2))(
  'the advice for a member of %s that has lost its whole log leads back into its cluster',
  async (server) => {
    const aged = await copyAged(await agedDirectory(server, 'cluster'), await tempDir());
    const { walDirectory } = aged.members[0];
    for (const name of await readdir(walDirectory)) await rm(join(walDirectory, name));
    const operator = new Operator(aged);
    onTestFinished(() => operator.stop());
    const [verdict] = await operator.diagnose();
    expect(JSON.stringify(verdict)).not.toMatch(/etcdkit (salvage|snapshot restore)/);
    await operator.startPeers();
    const endpoint = await operator.follow(verdict?.next ?? []);
    expect(await servedKeys(endpoint, aged.root)).toEqual(keysAt(aged.record));
  },
);

import { describe, it } from 'vitest';
import { hasRealEtcd, realRelease } from '../../support/real-programs.js';
import { IS_EXHAUSTIVE, sampled } from '../../support/scale.js';
import { PROCEDURES, type Procedure, type Three } from './procedures.js';
import { Site } from './site.js';

/**
 * Clusters have one letter for each member: `r` for a real etcd, `o` for etcdkit. The whole table is
 * `rrr,ooo,orr`, which takes minutes. Except in the full run, some procedures run on the mixed one.
 */
const CHOSEN = IS_EXHAUSTIVE ? ['rrr', 'ooo', 'orr'] : undefined;

function clustersOf({ failsOnEtcd, defaultClusters = ['orr'] }: Procedure): readonly string[] {
  if (failsOnEtcd === undefined) return CHOSEN ?? defaultClusters;
  return CHOSEN?.filter((kinds) => !kinds.includes('r')) ?? ['ooo'];
}

describe.skipIf(!hasRealEtcd)('all members serve the right data after', () => {
  for (const procedure of sampled(PROCEDURES, 4)) {
    const { title, needs = [], run } = procedure;
    const lacksTool = needs.some((minor) => realRelease(minor) === undefined);
    for (const kinds of clustersOf(procedure)) {
      it.skipIf(lacksTool)(`${title} (${kinds})`, async () => {
        const site = await Site.plan(kinds);
        const keys = await run(site, [...site.cluster.members] as unknown as Three);
        await site.expectKeys(site.cluster.members, keys);
        for (const member of site.cluster.members) await site.put(member, 'last');
        await site.cluster.requireEqualHashes();
      });
    }
  }
});

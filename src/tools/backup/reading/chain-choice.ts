import { type Join, judgeHistory } from '../../../base/history-match.js';
import type { KeyTrial } from '../encryption/key-ids.js';
import { type Chain, firstRevisionOf } from '../segments/chain.js';
import { compareSamples } from '../timelines/row-sample.js';

/* Decides which backups of a timeline are read, and how far they are proven to fit together. */

/**
 * Leaves out each backup that the user's keys cannot decrypt, if the backups that they can decrypt
 * have all its revisions too. A backup whose revisions no other has is kept, so that reading them
 * fails with an error about the missing key, and does not look like a gap.
 */
export async function withoutOtherKeys(
  chains: readonly Chain[],
  trial: KeyTrial,
): Promise<readonly Chain[]> {
  const labelled = chains.filter(({ manifest }) => manifest.key_ids !== undefined);
  if (new Set(chains.map(({ manifest }) => manifest.key_ids?.join())).size < 2) return chains;
  const locked = new Set<Chain>();
  for (const chain of labelled)
    if ((await trial.opens(chain.manifest)) === false) locked.add(chain);
  return withoutCovered(
    chains,
    chains.filter((chain) => !locked.has(chain)),
  );
}

/** Keeps the preferred backups, and those of the others that have further revisions. */
export function withoutCovered(
  chains: readonly Chain[],
  preferred: readonly Chain[],
): readonly Chain[] {
  const isPreferred = new Set(preferred);
  const sorted = preferred.toSorted((a, b) => firstRevisionOf(a) - firstRevisionOf(b));
  const isCovered = (chain: Chain): boolean => {
    let reached: number | undefined;
    for (const other of sorted) {
      const needed = Math.max(reached ?? 0, firstRevisionOf(chain));
      if (firstRevisionOf(other) <= needed) reached = Math.max(reached ?? 0, other.end.revision);
    }
    return reached !== undefined && reached >= chain.end.revision;
  };
  return chains.filter((chain) => isPreferred.has(chain) || !isCovered(chain));
}

/**
 * Returns the joins that were not proven when the later backup was made. Only the manifests are
 * compared here, so that a read does not unpack every later backup.
 */
export function joinsToProve(chains: readonly Chain[]): Join[] {
  const joins: Join[] = [];
  let furthest: Chain | undefined;
  for (const chain of chains.toSorted((a, b) => firstRevisionOf(a) - firstRevisionOf(b))) {
    const revision = furthest?.end.revision ?? 0;
    if (furthest !== undefined && !wasComparedByWriter(furthest, chain)) {
      const match = judgeHistory(revision, compareSamples(furthest.manifest, chain.manifest));
      joins.push({ revision, provenRevision: match.provenRevision });
    }
    if (chain.end.revision >= revision) furthest = chain;
  }
  return joins;
}

/**
 * Whether the writer of a backup had the last rows of an earlier one to compare
 * (`../timelines/continuity.ts`). Releases that record no `last_rows` compared none.
 */
function wasComparedByWriter(earlier: Chain, later: Chain): boolean {
  const { manifest, end } = earlier;
  if (end.revision < firstRevisionOf(later) || later.manifest.last_rows === undefined) return false;
  return manifest.last_rows !== undefined || end.revision > manifest.revision;
}

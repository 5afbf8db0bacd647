import type { TimeEvidence } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import { doubtText, isDoubtful, withoutDoubtful } from '../../backup/doubt.js';
import { KeyTrial } from '../../backup/encryption/key-ids.js';
import { storedChains, withTimelines } from '../../backup/restore/recovered-snapshot.js';
import { type Chain, firstRevisionOf } from '../../backup/segments/chain.js';
import { planRecovery } from '../../backup/segments/recovery-plan.js';
import { type BackupTarget, backupTargets } from '../../backup/stores/backup-location.js';
import { Ancestry } from '../../backup/timelines/ancestry.js';
import { latestTimelineOf, type StoreTimeline, timelineWith } from '../../backup/timelines.js';
import type { StoreAccess } from '../history/chain-rows.js';
import { type ExtentGroup, extentOf } from '../history/extent.js';
import { indexFilesOf, storedExtents } from '../history/stored-extents.js';
import { StoredLineage } from '../history/stored-lineage.js';
import type { KeySource, SourceRange, TimesRequest } from '../source.js';
import { storeShortfalls } from './store-shortfalls.js';

/*
 * Opens the places of a joined history, and returns their extents (see `history/extent.ts`). A
 * store has one or two for each backup. Any other source is a single extent.
 */

interface StoreRequest extends Omit<StoreAccess, 'store'> {
  readonly location: string;
  readonly scope: SourceRange;
  /** Chooses among the backups of several clusters. */
  readonly clusterId?: bigint | undefined;
  /** The last revision that will be read, if the caller has chosen one. */
  readonly revision?: number | undefined;
  /**
   * Lets the history end at this time. If the cluster was restored later, this chooses the history
   * from before the restore.
   */
  readonly timeMillis?: number | undefined;
  /** Default: the timeline of `timeMillis`, or else the cluster's latest. */
  readonly timeline?: number | undefined;
}

/**
 * Returns the extents of one timeline of a store, to which those of its ancestors can be added.
 * @throws ToolError, StoreError
 */
export async function extentsOfStore(
  listed: readonly BackupTarget[],
  { location, scope, clusterId, revision, timeMillis, timeline, ...access }: StoreRequest,
): Promise<ExtentGroup> {
  const targets = await withTimelines(listed, access);
  const { timelines = [], files = [] } = targets[0]?.inventory ?? {};
  const ofCluster = latestTimelineOf(timelines, clusterId?.toString(16));
  const chains =
    ofCluster?.chains ?? (await storedChains(location, targets, { timeMillis, timeline }));
  const [store, newest] = [targets[0]?.store, chains.at(-1)];
  if (store === undefined || newest === undefined)
    throw new ToolError('failed', `there is no usable backup in ${location}`);
  const plan =
    timeMillis === undefined
      ? undefined
      : await planRecovery(store, chains, { timeMillis }, access.keys);
  const last = chains.find(({ manifest }) => manifest === plan?.manifest) ?? newest;
  const shortfalls = storeShortfalls(targets, last, { revision, timeMillis });
  const reading = { ...access, store, indexFiles: indexFilesOf(files) };
  const trial = new KeyTrial(store, access.keys);
  const open = async (some: Pick<StoreTimeline, 'chains'>): Promise<ExtentGroup> => {
    const opened = await withoutOtherKeys(some.chains, trial);
    const used = withoutCovered(opened, withoutDoubtful(opened));
    const doubtful = used.findLast(isDoubtful);
    if (doubtful !== undefined) access.onNotice?.(`Warning: ${doubtText(doubtful.manifest)}`);
    return storedExtents(used, reading, scope);
  };
  const own = timelineWith(timelines, last);
  const group = await open({ chains: chainsUpTo(own, last) });
  const ancestry = new Ancestry(timelines, reading);
  return new StoredLineage(
    { timeline: own, group, last: plan?.revision ?? Number.POSITIVE_INFINITY },
    { location, ancestry, shortfalls, open, onNotice: access.onNotice },
  );
}

function chainsUpTo({ chains }: StoreTimeline, last: Chain): readonly Chain[] {
  return chains.slice(0, chains.indexOf(last) + 1);
}

/**
 * Leaves out each backup that the user's keys cannot decrypt, if the backups that they can decrypt
 * have all its revisions too. A backup whose revisions no other has is kept, so that reading them
 * fails with an error about the missing key, and does not look like a gap.
 */
async function withoutOtherKeys(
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
function withoutCovered(chains: readonly Chain[], preferred: readonly Chain[]): readonly Chain[] {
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

/** Returns a file, a data directory or another member as one extent. */
export async function extentsOfSource(
  source: KeySource,
  close: () => Promise<void>,
): Promise<ExtentGroup> {
  return {
    extents: [await extentOf(source)],
    shortfalls: [],
    async *times(request) {
      yield* source.times(await source.revisions(), request);
    },
    close,
  };
}

/**
 * Returns what a store tells about the times in a state that was unpacked from one of its backups.
 */
export async function timesOfBackup(
  backup: string,
  { location, scope, ...access }: StoreRequest,
  request: TimesRequest,
): Promise<TimeEvidence | undefined> {
  const targets = await withTimelines(await backupTargets(location), access);
  const { chains = [], timelines = [] } = targets[0]?.inventory ?? {};
  const [store, last] = [
    targets[0]?.store,
    chains.find(({ manifest }) => manifest.name === backup),
  ];
  if (store === undefined || last === undefined) return undefined;
  const group = storedExtents(
    chainsUpTo(timelineWith(timelines, last), last),
    { ...access, store },
    scope,
  );
  try {
    // Only the first evidence is taken, which has the times that the store has recorded. The later
    // ones are estimates from Kubernetes' Leases, which the caller finds in the unpacked state too.
    for await (const evidence of group.times({ listed: {}, ...request })) return evidence;
    return undefined;
  } finally {
    await group.close();
  }
}

import { StoreError } from '../../stores/store.js';
import { amendManifest, isDescribed } from '../catalog.js';
import { hasLostEnd, type Inventory, withManifestFields } from '../inventory.js';
import { type Manifest, ManifestError } from '../manifest.js';
import { type Chain, furthestOf } from '../segments/chain.js';
import {
  earlierTimelines,
  recordedBranch,
  restorableChains,
  type StoreTimeline,
} from '../timelines.js';
import { Ancestry } from './ancestry.js';
import { finishComparisons } from './continuity.js';
import { type EmptyEnd, findEmptyEnd } from './empty-end.js';
import { judgeStart } from './reset.js';
import type { StoreReading } from './stored-rows.js';

/*
 * `backup verify` has the key and may write manifests. So it records what only the content of
 * backups tells about timelines, for the programs that have no key: `backup list`, retention, and
 * the writers with their metrics.
 */

interface RecordOptions extends StoreReading {
  /** Whether the operator says that the cluster was emptied on purpose. */
  readonly acceptsReset?: boolean | undefined;
  /** Whether the branch points of all timelines are wanted, or only that of the latest. */
  readonly all?: boolean | undefined;
  readonly onNotice?: ((line: string) => void) | undefined;
}

/**
 * Records where timelines begin, and from where they have branched.
 * @param listed the store as its manifests describe it
 * @returns the store with all that was found, also if that could not be written, and why its newest
 *   state lacks the data, unless that is accepted
 * @throws StoreError if the acceptance cannot be recorded
 */
export async function recordTimelines(
  listed: Inventory,
  options: RecordOptions,
): Promise<{ readonly inventory: Inventory; readonly reset: EmptyEnd | undefined }> {
  const { store, acceptsReset, all, onNotice } = options;
  const tryAmending = async (name: string, fields: Partial<Manifest>): Promise<void> => {
    if (isDescribed(store)) return;
    await amendManifest(store, name, fields).catch((error: unknown) => {
      if (!(error instanceof StoreError || error instanceof ManifestError)) throw error;
      onNotice?.(`the timeline of ${name} is not in its manifest: ${error.message}`);
    });
  };
  const compared = await finishComparisons(listed, options);
  for (const [name, fields] of compared) await tryAmending(name, fields);
  const inventory = withManifestFields(listed, compared);
  const { timelines } = inventory;

  const ancestry = new Ancestry(timelines, options);
  const reset = await findEmptyEnd(ancestry);
  const starts = new Map<string, Partial<Manifest>>();
  for (const timeline of all ? timelines : timelines.slice(-1)) {
    const beganEmpty =
      timeline.number === reset?.timeline && timeline.number !== reset.dataTimeline;
    const fields = beganEmpty ? undefined : await newFields(inventory, ancestry, timeline);
    if (fields !== undefined) starts.set(firstBackupOf(timeline), fields);
  }
  for (const [name, fields] of starts) await tryAmending(name, fields);
  if (acceptsReset && reset === undefined) onNotice?.('there is no reset to accept');
  if (acceptsReset && reset !== undefined) {
    for (const [name, accepted] of reset.acceptance) {
      await amendManifest(store, name, accepted);
      starts.set(name, { ...starts.get(name), ...accepted });
    }
    const what =
      reset.timeline === reset.dataTimeline ? 'was emptied' : 'began with an empty cluster';
    onNotice?.(`accepted that timeline ${reset.timeline} ${what}`);
  }
  return {
    inventory: withManifestFields(inventory, starts),
    reset: acceptsReset ? undefined : reset,
  };
}

/** Returns what the first manifest of a timeline does not say yet about its start. */
async function newFields(
  inventory: Inventory,
  ancestry: Ancestry,
  timeline: StoreTimeline,
): Promise<Partial<Manifest> | undefined> {
  const { timelines } = ancestry;
  const isRecorded =
    recordedBranch(timelines, timeline) !== undefined ||
    timeline.chains.some(({ manifest }) => manifest.begun_by);
  if (isRecorded || earlierTimelines(timelines, timeline).length === 0) return undefined;
  const { branch, problem } = await ancestry.originOf(timeline);
  if (problem !== undefined || (await judgeStart(ancestry, timeline)).isReset) return undefined;
  if (branch === undefined) return { begun_by: 'other' };
  const { parent, revision, isExact, bumpedTo } = branch;
  // The timelines may share more than can be read now, and a recorded branch point is final.
  const end = furthestOf(restorableChains(parent))?.end.revision;
  if ((revision === end || !isExact) && hasLostEnd(inventory, parent)) return undefined;
  const backup = (parent.chains.at(-1) as Chain).manifest.name;
  return { begun_by: 'restore', branch: { backup, revision, exact: isExact, bumped_to: bumpedTo } };
}

function firstBackupOf({ chains }: StoreTimeline): string {
  return (chains[0] as Chain).manifest.name;
}

import { type BackupStore, StoreError } from '../../stores/store.js';
import { amendManifest } from '../catalog.js';
import type { Inventory } from '../inventory.js';
import { ManifestError } from '../manifest.js';
import { type Chain, chainOf } from '../segments/chain.js';
import { type StoreTimeline, timelinesOf } from '../timelines.js';
import type { Decision } from './retention.js';

/*
 * Printed commands name a timeline by its number, so that number must never pass to another
 * timeline. But it is only counted if the writer did not know of the restore, or was an earlier
 * release. Before the backups from which it is counted are removed, it goes into a manifest.
 */

/** Timeline numbers, by the name of a backup. */
type Numbers = ReadonlyMap<string, number>;

/** Returns the numbers that manifests must get before some decisions are carried out. */
export function numbersToRecord(inventory: Inventory, decisions: readonly Decision[]): Numbers {
  const toRecord = new Map<string, number>();
  const present = numbersOf(inventory.timelines);
  const remaining = remainingChains(inventory.chains, decisions);
  const isAnyLowered = (): boolean =>
    [...numbersOf(timelinesOf(remaining))].some(([name, now]) => now < (present.get(name) ?? 0));

  // Later timelines are counted from earlier ones, so the oldest manifest is usually enough.
  const seen = new Set<number>();
  for (const [at, chain] of remaining.entries()) {
    const { manifest } = chain;
    const timeline = present.get(manifest.name) as number;
    const isFirstOfTimeline = !seen.has(timeline);
    seen.add(timeline);
    if (!isFirstOfTimeline || manifest.timeline === timeline) continue;
    if (!isAnyLowered()) break;
    toRecord.set(manifest.name, timeline);
    remaining[at] = { ...chain, manifest: { ...manifest, timeline } };
  }
  return toRecord;
}

/**
 * Writes the numbers. A store that is full or locked must still be pruned, so a failure is no error.
 * @returns a warning if a number could not be written
 */
export async function recordNumbers(
  store: BackupStore,
  numbers: Numbers,
): Promise<string | undefined> {
  for (const [name, timeline] of numbers) {
    try {
      await amendManifest(store, name, { timeline });
    } catch (error) {
      if (!(error instanceof StoreError || error instanceof ManifestError)) throw error;
      return `timeline ${timeline} and later ones may have lower numbers now, so do not use commands with --timeline that were printed before: ${error.message}`;
    }
  }
  return undefined;
}

function numbersOf(timelines: readonly StoreTimeline[]): Numbers {
  return new Map(
    timelines.flatMap(({ chains, number }) =>
      chains.map(({ manifest }) => [manifest.name, number] as const),
    ),
  );
}

function remainingChains(chains: readonly Chain[], decisions: readonly Decision[]): Chain[] {
  const actions = new Map(decisions.map(({ name, action }) => [name, action]));
  return chains.flatMap((chain) => {
    const action = actions.get(chain.manifest.name);
    if (action === 'remove') return [];
    return action === 'remove-changes' ? chainOf(chain.manifest, []) : chain;
  });
}

import { groupedBy } from '../../base/maps.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { BackupStore, StoredFile } from '../stores/store.js';
import { isInFuture } from './backup-order.js';
import { type CatalogEntry, type CatalogOptions, readCatalog } from './catalog.js';
import { doubtText, isDoubtful } from './doubt.js';
import type { Manifest } from './manifest.js';
import { type Chain, chainOf, furthestOf } from './segments/chain.js';
import { parseMark } from './segments/marks.js';
import { checkedFile, parseSegment, type Segment } from './segments/segment.js';
import { indexedFile } from './segments/segment-index.js';
import { KEY_SUFFIX, keyFiles } from './segments/segment-keys.js';
import { type Span, spansOf } from './spans.js';
import {
  type BranchPoint,
  recordedBranch,
  restorableChains,
  type StoreTimeline,
  timelinesOf,
} from './timelines.js';

/*
 * The one view of a backup store that all commands share. It is built from a listing and the
 * manifests, so it needs no decryption key. Files are grouped into chains (a full backup with the
 * segments of changes after it), chains into timelines (`timelines/`), and what can be
 * restored is summed up as spans (`spans.ts`). `DESIGN.md` has an example.
 */

/** The store is listed at most this many times; see {@link readInventory}. */
const MAX_LISTINGS = 4;

/** What a store has, and what can be restored from it. */
export interface Inventory {
  readonly files: readonly StoredFile[];
  /** All backups, in the order in which they were made. */
  readonly entries: readonly CatalogEntry[];
  /** The backups that have a usable manifest, each with its stored changes. */
  readonly chains: readonly Chain[];
  /** The same chains, grouped by timeline; see {@link timelinesOf}. */
  readonly timelines: readonly StoreTimeline[];
  /** The ranges of revisions and times that can be restored without doubt, oldest first. */
  readonly spans: readonly Span[];
  /** Stored changes whose backup has no usable manifest. */
  readonly orphans: readonly Segment[];
  /** See {@link InventoryOptions.lost}. */
  readonly lost: ReadonlySet<string>;
  /** When the store was listed. */
  readonly nowMillis: number;
}

interface InventoryOptions extends Omit<CatalogOptions, 'files'> {
  /** Files that a check has just found damaged or unreadable. */
  readonly lost?: ReadonlySet<string> | undefined;
}

/**
 * Lists a store and reads its manifests. Needs no decryption key.
 * @throws StoreError
 */
export async function readInventory(
  store: BackupStore,
  options: InventoryOptions = {},
): Promise<Inventory> {
  const { nowMillis = nodeClock.wallMillis(), lost } = options;
  for (let listings = 1, known = ''; ; listings++) {
    const files = await store.list();
    const entries = await readCatalog(store, { ...options, files, nowMillis });
    const inventory = inventoryOf(entries, files, nowMillis, lost);
    // A listing takes time. If a backup follower merges segments meanwhile, the listing can miss
    // both the merged segment and the small ones that it replaces, and so shows a gap that is not
    // there. It can also see an index and miss its new segment. A loss counts as real once two
    // listings in a row show it.
    const gaps = inventory.chains
      .flatMap(({ cutOff }) => cutOff?.file ?? [])
      .concat(lostEnd(inventory) ?? [])
      .join();
    if (gaps === '' || gaps === known || listings === MAX_LISTINGS) return inventory;
    known = gaps;
  }
}

/** Turns a listing and its manifests into what can be restored. */
export function inventoryOf(
  entries: readonly CatalogEntry[],
  files: readonly StoredFile[],
  nowMillis: number,
  lost: ReadonlySet<string> = new Set(),
): Inventory {
  const segments = byBackup(files.flatMap((file) => parseSegment(file) ?? []));
  const marks = byBackup(files.flatMap(({ name }) => parseMark(name) ?? []));
  const unreadable = new Set(lost);
  for (const { name, isArchived } of files) if (isArchived) unreadable.add(name);
  const keys = files.filter(({ name }) => name.endsWith(KEY_SUFFIX) && !unreadable.has(name));
  const chains = entries.flatMap(({ name, manifest }) => {
    if (manifest instanceof Error) return [];
    const own = segments.get(name) ?? [];
    // With a passphrase, segments are encrypted for a key that is stored in a file of its own
    // (`segments/segment-keys.ts`). Without that file they cannot be read.
    if (manifest.key_kind === 'passphrase' && keyFiles(keys, name).length === 0) {
      for (const { file, isEncrypted } of own) if (isEncrypted) unreadable.add(file);
    }
    const chain = chainOf(manifest, own, marks.get(name), unreadable);
    segments.delete(name);
    return [chain];
  });
  const timelines = timelinesOf(chains);
  for (const timeline of timelines.length > 1 ? timelines : []) {
    for (const chain of [...timeline.chains, ...restorableChains(timeline)])
      chain.timeline = timeline.number;
  }
  const spans = spansOf(timelines, nowMillis);
  const orphans = [...segments.values()].flat();
  return { files, entries, chains, timelines, spans, orphans, nowMillis, lost };
}

/**
 * Returns an inventory as it would be if some manifests had other fields.
 * @param fields by the name of the backup
 */
export function withManifestFields(
  { entries, files, nowMillis, lost }: Inventory,
  fields: ReadonlyMap<string, Partial<Manifest>>,
): Inventory {
  const amended = entries.map((entry) =>
    entry.manifest instanceof Error
      ? entry
      : { ...entry, manifest: { ...entry.manifest, ...fields.get(entry.name) } },
  );
  return inventoryOf(amended, files, nowMillis, lost);
}

/** Whether the files show that a timeline may have had later states than can be restored. */
export function hasLostEnd(
  { entries, chains, timelines, orphans }: Inventory,
  timeline: StoreTimeline,
): boolean {
  const endOf = (some: readonly Chain[]): number | undefined => furthestOf(some)?.end.revision;
  const last = timeline.chains.at(-1) as Chain;
  if (endOf(restorableChains(timeline)) !== endOf(timeline.chains) || last.cutOff) return true;
  // A recorded branch point is a revision that the parent once had.
  const isBeyondEnd = (branch: BranchPoint | undefined): boolean =>
    branch?.parent === timeline && branch.revision > (endOf(timeline.chains) ?? 0);
  if (timelines.some((child) => isBeyondEnd(recordedBranch(timelines, child)))) return true;
  const next = chains[chains.indexOf(last) + 1]?.manifest.name;
  const follows = (name: string): boolean => last.manifest.name < name && (!next || name < next);
  const following = entries[entries.findIndex(({ name }) => name === last.manifest.name) + 1];
  return (
    // The names in a folder of other tools' snapshots are no dates.
    (last.manifest.in_folder
      ? following?.manifest instanceof Error
      : entries.some(({ name, manifest }) => manifest instanceof Error && follows(name))) ||
    orphans.some(({ backup }) => follows(backup))
  );
}

/**
 * Returns the last segment that is newer than the end of a chain, but whose own full backup is
 * lost. Such a segment shows that the cluster had later states than the chain can restore.
 */
export function laterOrphan(
  { orphans, nowMillis }: Inventory,
  { end, untilMillis }: Chain,
): Segment | undefined {
  return orphans.findLast(
    (orphan) =>
      orphan.end.revision > end.revision &&
      orphan.untilMillis >= untilMillis &&
      !isInFuture(orphan.untilMillis, nowMillis),
  );
}

/**
 * Says so if the newest segments are lost: the index, checksum or mark of revisions is left that
 * come after the end of the latest timeline.
 */
export function lostEnd({ files, timelines }: Inventory): string | undefined {
  const chains = timelines.at(-1)?.chains ?? [];
  const newest = furthestOf(chains);
  if (newest === undefined || newest.cutOff !== undefined) return undefined;
  const backups = new Set(chains.map(({ manifest }) => manifest.name));
  const lost = files
    .flatMap(({ name }) => traceOfChanges(name) ?? [])
    .findLast(({ backup, revision }) => backups.has(backup) && revision > newest.end.revision);
  if (lost === undefined) return undefined;
  const revisions = `${newest.end.revision + 1} to ${lost.revision}`;
  return `the newest changes are missing: the revisions ${revisions} were stored, but only ${lost.what} is left`;
}

/** If a file is written only after some changes have been stored, returns their last revision. */
function traceOfChanges(
  name: string,
): { backup: string; revision: number; what: string } | undefined {
  const mark = parseMark(name);
  if (mark !== undefined) return 'revision' in mark ? { ...mark, what: name } : undefined;
  const segment = parseSegment({ name: indexedFile(name) ?? checkedFile(name) ?? '', bytes: 0 });
  if (segment === undefined) return undefined;
  const what = `the ${indexedFile(name) ? 'index' : 'checksum'} of ${segment.file}`;
  return { backup: segment.backup, revision: segment.end.revision, what };
}

/** Returns a warning if the backup that was made last is doubtful. */
export function lastDoubtWarning({ chains }: Inventory): string | undefined {
  const last = chains.at(-1);
  return last && isDoubtful(last) ? doubtText(last.manifest) : undefined;
}

/** Returns a warning if a backup is dated in the future. */
export function clockWarning({ chains, nowMillis }: Inventory): string | undefined {
  const ahead = chains.findLast(({ untilMillis }) => isInFuture(untilMillis, nowMillis));
  if (ahead === undefined) return undefined;
  return `the backup ${ahead.manifest.name} has times in the future: the clock of this machine or of the one that made it was wrong`;
}

export function byBackup<T extends { readonly backup: string }>(
  items: readonly T[],
): Map<string, T[]> {
  return groupedBy(items, ({ backup }) => backup);
}

import { nodeClock } from '../../base/platform/time/node-clock.js';
import { isInFuture } from './backup-order.js';
import { type CatalogEntry, type CatalogOptions, readCatalog } from './catalog.js';
import { historiesOf } from './history-change.js';
import { type Chain, chainOf, furthestOf } from './segments/chain.js';
import { parseMark } from './segments/marks.js';
import { parseSegment, type Segment } from './segments/segment.js';
import { indexedFile } from './segments/segment-index.js';
import { KEY_SUFFIX, keyFiles } from './segments/segment-keys.js';
import { type Span, spansOf } from './spans.js';
import type { BackupStore, StoredFile } from './store.js';

/*
 * The one view of a backup store that all commands share. It is built from a listing and the
 * manifests, so it needs no decryption key. Files are grouped into chains (a full backup with the
 * segments of changes after it), chains into histories (`history-change.ts`), and what can be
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
  /** The same chains, grouped by history; see {@link historiesOf}. */
  readonly histories: readonly (readonly Chain[])[];
  /** The ranges of revisions and times that can be restored, oldest first. */
  readonly spans: readonly Span[];
  /** Stored changes whose backup has no usable manifest. */
  readonly orphans: readonly Segment[];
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
    // there. A gap counts as real once two listings in a row show it.
    const gaps = inventory.chains.flatMap(({ cutOff }) => cutOff?.file ?? []).join();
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
  const histories = historiesOf(chains);
  const spans = spansOf(histories, nowMillis);
  const orphans = [...segments.values()].flat();
  return { files, entries, chains, histories, spans, orphans, nowMillis };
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
 * Returns a warning if the newest segments seem to be lost: an index file is left whose segment is
 * missing, and would have come after the end of the latest history. This is only a warning, because
 * somebody may have removed a bad segment on purpose, and no restore needs an index.
 */
export function lostEndWarning({ files, histories }: Inventory): string | undefined {
  const newest = furthestOf(histories.at(-1) ?? []);
  if (newest === undefined || newest.cutOff !== undefined) return undefined;
  const lost = files
    .flatMap(({ name }) => parseSegment({ name: indexedFile(name) ?? '', bytes: 0 }) ?? [])
    .findLast(
      ({ backup, end }) => backup === newest.manifest.name && end.revision > newest.end.revision,
    );
  if (lost === undefined) return undefined;
  const revisions = `${newest.end.revision + 1} to ${lost.end.revision}`;
  return `the newest changes are missing: the revisions ${revisions} were stored, but only the index of ${lost.file} is left`;
}

/** Returns a warning if a backup is dated in the future. */
export function clockWarning({ chains, nowMillis }: Inventory): string | undefined {
  const ahead = chains.findLast(({ untilMillis }) => isInFuture(untilMillis, nowMillis));
  if (ahead === undefined) return undefined;
  return `the backup ${ahead.manifest.name} has times in the future: the clock of this machine or of the one that made it was wrong`;
}

function byBackup<T extends { readonly backup: string }>(items: readonly T[]): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const group = groups.get(item.backup);
    if (group === undefined) groups.set(item.backup, [item]);
    else group.push(item);
  }
  return groups;
}

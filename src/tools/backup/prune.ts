import { writeManifest } from './catalog.js';
import { mapInParallel, sha256Of } from './chunks.js';
import { type Inventory, readInventory } from './inventory.js';
import { type Manifest, manifestFile, problemOf } from './manifest.js';
import { judgeBackups, type KeepRule, type Retention, type Verdict } from './retention.js';
import type { Chain } from './segments/chain.js';
import { SegmentDamage } from './segments/continuation.js';
import { parseMark } from './segments/marks.js';
import {
  checkedFile,
  checksumFile,
  isEmptySegment,
  parseSegment,
  type Segment,
} from './segments/segment.js';
import { extractFile, indexedFile, indexFile } from './segments/segment-index.js';
import { KEY_SUFFIX } from './segments/segment-keys.js';
import { SegmentReader } from './segments/segment-store.js';
import {
  type BackupStore,
  isFileRefusal,
  PARALLEL_REQUESTS,
  readStored,
  StoreError,
} from './store.js';

/** What became of a backup. */
export interface Pruned extends Omit<Verdict, 'action'> {
  /** `locked`: it should go, but the store protects it, or some of its files. */
  readonly action: Verdict['action'] | 'locked';
  /** Whether changes were stored after it, and their follower was given no window. */
  readonly lacksWindow: boolean;
}

export interface PruneOptions extends Retention {
  readonly isDryRun?: boolean | undefined;
  /** Ends the work between two backups. */
  readonly signal?: AbortSignal | undefined;
  readonly onWarning?: ((warning: string) => void) | undefined;
}

/** Numbers of backups, and of the files of changes that others have replaced. */
export type PruneSummary = Readonly<
  Record<'kept' | 'removed' | 'locked' | 'replacedFiles' | 'lockedFiles' | 'uncheckedFiles', number>
>;

/**
 * Removes the backups that a retention does not keep, and what other programs have left behind.
 * Returns undefined if the store has no backups.
 * @throws StoreError
 */
export async function pruneStore(
  store: BackupStore,
  options: PruneOptions,
  onBackup: (pruned: Pruned) => Promise<void>,
): Promise<PruneSummary | undefined> {
  const inventory = await readInventory(store, { index: 'ignore' });
  if (inventory.entries.length === 0) return undefined;
  const counts = { keep: 0, remove: 0, 'remove-changes': 0, locked: 0 };
  const whole = new Set<string>();
  for await (const pruned of pruneBackups(store, inventory, options)) {
    counts[pruned.action]++;
    if (pruned.action === 'keep') whole.add(pruned.name);
    await onBackup(pruned);
  }
  const chains = inventory.chains.filter(({ manifest }) => whole.has(manifest.name));
  const files = await removeReplaced(store, { ...inventory, chains }, options);
  if (!options.isDryRun) await store.prepare();
  const kept = counts.keep + counts['remove-changes'];
  return { kept, removed: counts.remove, locked: counts.locked, ...files };
}

/**
 * Removes what a retention does not keep, oldest first, and yields the outcome for each backup. A
 * file that the store refuses to remove does not keep the others.
 * @param inventory must not come from the index, which does not show that a manifest is refused
 * @param latest see {@link judgeBackups}
 * @throws StoreError, unless a file is only locked
 */
async function* pruneBackups(
  store: BackupStore,
  inventory: Inventory,
  options: PruneOptions,
  latest?: Manifest,
): AsyncGenerator<Pruned> {
  const chains = new Map(inventory.chains.map((chain) => [chain.manifest.name, chain]));
  const refusals: StoreError[] = [];
  for (const verdict of judgeBackups(inventory, options, latest)) {
    options.signal?.throwIfAborted();
    const chain = chains.get(verdict.name);
    const lacksWindow = chain?.stored.length !== 0 && !chain?.windowMillis;
    const pruned = { ...verdict, lacksWindow };
    try {
      if (!options.isDryRun) await carryOut(store, inventory, verdict, chain?.manifest);
    } catch (error) {
      if (!isFileRefusal(error)) throw error;
      if (error.refusal === 'locked') yield { ...pruned, action: 'locked', reason: error.message };
      else refusals.push(error);
      continue;
    }
    yield pruned;
  }
  if (refusals.length > 0) throw refusals[0];
}

async function carryOut(
  store: BackupStore,
  { files }: Inventory,
  { name, action }: Verdict,
  manifest: Manifest | undefined,
): Promise<void> {
  if (action === 'remove-changes') {
    const own = files.filter((file) => file.name.startsWith(`${name}.`));
    const changes = own.flatMap((file) => parseSegment(file) ?? []);
    const others = own.filter(
      (file) =>
        parseMark(file.name) ||
        checkedFile(file.name) ||
        indexedFile(file.name) ||
        file.name.endsWith(KEY_SUFFIX),
    );
    // From the end, and keys and marks last, so that an interruption leaves a shorter chain.
    changes.sort((a, b) => b.firstRevision - a.firstRevision);
    for (const { file } of changes) await store.remove(file);
    for (const file of others) await store.remove(file.name);
  } else if (action === 'remove') {
    await store.removeBackup(name).catch(async (error: unknown) => {
      const isLocked = isFileRefusal(error) && error.refusal === 'locked';
      if (isLocked && manifest !== undefined) await keepListed(store, manifest);
      throw error;
    });
  }
}

/** A hold may protect only the snapshot. Without its manifest, that backup would be hidden. */
async function keepListed(store: BackupStore, manifest: Manifest): Promise<void> {
  const exists = (file: string): Promise<boolean> =>
    readStored(store, file, 0).then(
      () => true,
      (error: unknown) => {
        if (!isFileRefusal(error)) throw error;
        return !error.isMissing;
      },
    );
  if (!(await exists(manifestFile(manifest.name))) && (await exists(manifest.file.name))) {
    await writeManifest(store, manifest);
  }
}

/**
 * Prunes a store after a backup.
 * @param latest the backup that was just made
 * @throws StoreError, also if the store does not have the new backup or a later one
 */
export async function removeExpired(
  store: BackupStore,
  rules: readonly KeepRule[],
  latest: Manifest,
  withinMillis?: number,
): Promise<readonly Pruned[]> {
  const inventory = await readInventory(store, { index: 'ignore' });
  // Another process may already have replaced the new backup with a later one.
  const hasNewBackup = inventory.chains.some(
    ({ manifest }) =>
      manifest.clusterId === latest.clusterId &&
      manifest.name >= latest.name &&
      !latest.made_after?.includes(manifest.name) &&
      problemOf(manifest) === undefined,
  );
  if (!hasNewBackup) {
    const message = `${store.locate(latest.file.name)} is missing or damaged, so no old backup was removed`;
    throw new StoreError(message, undefined);
  }
  const outcomes: Pruned[] = [];
  for await (const pruned of pruneBackups(store, inventory, { rules, withinMillis }, latest)) {
    outcomes.push(pruned);
  }
  return outcomes;
}

/** Returns the files of changes that a larger or later one has made needless. */
export function replacedSegments({ manifest, restorable, stored }: Chain): Segment[] {
  // A check records only one damaged file, so any small one may be the last copy.
  if (restorable === undefined || manifest.verification.changes_problem !== undefined) return [];
  const { segments, end } = restorable;
  const used = new Set(segments);
  return stored.filter((segment) => {
    if (used.has(segment)) return false;
    if (isEmptySegment(segment)) return segment.end.revision <= end.revision;
    // The last file shows a concurrent listing that it has missed something.
    return segment.end.revision < end.revision && segments.some((at) => contains(at, segment));
  });
}

function contains(outer: Segment, inner: Segment): boolean {
  const length = (segment: Segment): number => segment.end.revision - segment.firstRevision;
  return (
    outer.firstRevision <= inner.firstRevision &&
    outer.end.revision >= inner.end.revision &&
    // Of two equal files, two programs might each remove one.
    length(outer) > length(inner)
  );
}

/**
 * Removes the files that followers have replaced but could not remove, if the file that replaces
 * them is sound. Returns how many went.
 * @throws StoreError, unless a file is only locked
 */
async function removeReplaced(
  store: BackupStore,
  { chains, files }: Pick<Inventory, 'chains' | 'files'>,
  { isDryRun, signal, onWarning }: PruneOptions,
): Promise<Pick<PruneSummary, 'replacedFiles' | 'lockedFiles' | 'uncheckedFiles'>> {
  const checksums = new Map(files.map(({ name }) => [checkedFile(name), name]));
  const names = new Set(files.map(({ name }) => name));
  const needless: Segment[] = [];
  let [lockedFiles, uncheckedFiles] = [0, 0];
  for (const chain of chains) {
    const replaced = replacedSegments(chain);
    const unchecked = new Set(replaced.filter((segment) => !isEmptySegment(segment)));
    for (const merged of chain.restorable?.segments ?? []) {
      signal?.throwIfAborted();
      const inside = [...unchecked].filter((segment) => contains(merged, segment));
      const check = { manifest: chain.manifest, checksum: checksums.get(merged.file), onWarning };
      if (inside.length === 0 || !(await isProvenSound(store, merged, check))) continue;
      for (const segment of inside) unchecked.delete(segment);
    }
    uncheckedFiles += unchecked.size;
    for (const segment of replaced) if (!unchecked.has(segment)) needless.push(segment);
  }
  await mapInParallel(isDryRun ? [] : needless, PARALLEL_REQUESTS, async ({ file }) => {
    signal?.throwIfAborted();
    try {
      for (const beside of [indexFile({ file }), extractFile({ file })])
        if (names.has(beside)) await store.remove(beside);
      await store.remove(file);
      const checksum = checksums.get(file);
      if (checksum !== undefined) await store.remove(checksum);
    } catch (error) {
      if (!isFileRefusal(error) || error.refusal !== 'locked') throw error;
      lockedFiles++;
    }
  });
  return { replacedFiles: needless.length - lockedFiles, lockedFiles, uncheckedFiles };
}

interface MergedCheck extends Pick<PruneOptions, 'onWarning'> {
  readonly manifest: Manifest;
  /** The file's {@link checksumFile}, if it has one. */
  readonly checksum: string | undefined;
}

/**
 * Checks a merged file without a key.
 * @throws StoreError if the store itself fails
 */
async function isProvenSound(
  store: BackupStore,
  merged: Segment,
  { manifest, checksum, onWarning }: MergedCheck,
): Promise<boolean> {
  if (merged.isEncrypted && checksum === undefined) return false;
  try {
    if (!merged.isEncrypted) {
      await new SegmentReader(store, manifest, undefined).check(merged);
    } else if (checksum !== checksumFile(merged, await sha256Of(store.read(merged.file)))) {
      throw new SegmentDamage(merged, new Error('its SHA-256 has changed'));
    }
    return true;
  } catch (error) {
    if (!(error instanceof SegmentDamage || isFileRefusal(error))) throw error;
    // A file that is missing was merged again meanwhile.
    const isGone = [error, error.cause].some((each) => isFileRefusal(each) && each.isMissing);
    if (!isGone) onWarning?.(`${error.message}; the files that it replaces stay`);
    return false;
  }
}

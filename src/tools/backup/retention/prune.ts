import { mapInParallel, sha256Of } from '../../../base/chunks.js';
import { etcdkitLine } from '../../../base/command-variables.js';
import { counted } from '../../../base/counted.js';
import { ToolError } from '../../../base/tool-error.js';
import { manifestFile } from '../../stores/file-names.js';
import { splitBackupName } from '../../stores/locations.js';
import { noBackups } from '../../stores/no-backups.js';
import { openStoreForWriting } from '../../stores/open-store.js';
import {
  type BackupStore,
  isFileRefusal,
  PARALLEL_REQUESTS,
  readStored,
  StoreError,
} from '../../stores/store.js';
import { writeManifest } from '../catalog.js';
import { type Archive, archivesIn, nodesOf } from '../included/archive-name.js';
import { type Inventory, readInventory } from '../inventory.js';
import { type Manifest, problemOf } from '../manifest.js';
import type { Chain } from '../segments/chain.js';
import { SegmentDamage } from '../segments/continuation.js';
import { parseMark } from '../segments/marks.js';
import {
  checkedFile,
  checksumFile,
  isEmptySegment,
  parseSegment,
  type Segment,
} from '../segments/segment.js';
import { extractFile, indexedFile, indexFile } from '../segments/segment-index.js';
import { KEY_SUFFIX } from '../segments/segment-keys.js';
import { SegmentReader } from '../segments/segment-store.js';
import { requireTagged } from '../tags.js';
import type { Retention } from './policy.js';
import {
  type Decision,
  isClearable,
  judgeBackups,
  judgeSelected,
  type Selection,
} from './retention.js';
import { StandingDecisions } from './standing-decisions.js';
import { numbersToRecord, recordNumbers } from './timeline-numbers.js';

/*
 * Removes the backups that `retention.ts` has decided not to keep. `backup prune` calls
 * `prune`, and every new backup ends with `removeExpired`.
 *
 * `pruneStore` also removes replaced segments. A backup follower merges many small segments (files
 * of stored changes) into a large one, and then removes the small ones. They are left over if the
 * backup follower was killed, or has no right to delete.
 */

/** What became of a backup. */
export interface Pruned extends Omit<Decision, 'action'> {
  /**
   * `locked`: the backup should be removed, but the store protects some or all of its files from
   * that.
   */
  readonly action: Decision['action'] | 'locked';
  /**
   * Whether the backup has stored changes, and the backup follower that stored them ran without
   * `--keep-within`. The user is warned when such a backup is removed.
   */
  readonly lacksWindow: boolean;
}

export interface PruneOptions extends Retention {
  /** Default: all backups. */
  readonly selection?: Selection | undefined;
  /** Gets the backups that stay although their snapshots are gone. Selecting them removes them. */
  readonly onMissing?: ((names: readonly string[]) => void) | undefined;
  readonly isDryRun?: boolean | undefined;
  /** Stops the pruning. The removal of a backup that has begun is finished first. */
  readonly signal?: AbortSignal | undefined;
  readonly onWarning?: ((warning: string) => void) | undefined;
}

/**
 * What a pruning has done. `kept`, `removed` and `locked` count backups. The other fields count
 * replaced segments: those that were removed, those that the store protects, and those that stay
 * because the segment that replaces them could not be proven sound.
 */
export type PruneSummary = Readonly<
  Record<'kept' | 'removed' | 'locked' | 'replacedFiles' | 'lockedFiles' | 'uncheckedFiles', number>
>;

interface PruneRequest extends Selection, Pick<PruneOptions, 'isDryRun' | 'signal'> {
  /** Undefined to remove all selected backups. */
  readonly retention: Retention | undefined;
  readonly onWarning: (warning: string) => void;
}

/**
 * The work of `backup prune`.
 * @param place a store, or one backup in it
 * @throws ToolError, also if there are no backups; StoreError
 */
export async function prune(
  place: string,
  { retention, tags, ...request }: PruneRequest,
  onBackup: (pruned: Pruned) => Promise<void>,
): Promise<PruneSummary> {
  const inPath = await splitBackupName(place);
  const location = inPath?.store ?? place;
  const names = inPath === undefined ? request.names : [inPath.name, ...request.names];
  const selection = names.length + tags.length > 0 ? { names, tags } : undefined;
  if (retention === undefined && selection === undefined) {
    const message =
      'backup prune requires --keep-within or another --keep flag, --tag, or the name of a backup';
    throw new ToolError('invalid-argument', message);
  }
  if (retention !== undefined && names.length > 0) {
    throw new ToolError('invalid-argument', 'a backup name cannot be used with the --keep flags');
  }
  const { onWarning } = request;
  const onMissing = (missing: readonly string[]): void => {
    const lost = counted(
      missing.length,
      'backup has lost its file',
      'backups have lost their files',
    );
    const command = etcdkitLine(['backup', 'prune', location, ...missing]);
    onWarning(`${lost}. To remove what is left, with any incremental backups:\n  ${command}`);
  };
  const store = await openStoreForWriting(location);
  const options = { ...request, rules: [], ...retention, selection, onMissing };
  const summary = await pruneStore(store, options, onBackup);
  if (summary !== undefined) return summary;
  throw new ToolError('failed', (await noBackups(location, store)).message);
}

/**
 * Removes the backups that a retention does not keep, as well as replaced segments and the
 * unfinished files of killed processes. Returns undefined if the store has no backups.
 * @throws StoreError
 */
export async function pruneStore(
  store: BackupStore,
  options: PruneOptions,
  onBackup: (pruned: Pruned) => Promise<void>,
): Promise<PruneSummary | undefined> {
  const inventory = await readInventory(store, { index: 'ignore' });
  if (inventory.entries.length === 0) return undefined;
  if (options.selection !== undefined) requireSelected(inventory, options.selection);
  const counts = { keep: 0, remove: 0, 'remove-changes': 0, locked: 0 };
  const whole = new Set<string>();
  for await (const pruned of pruneBackups(store, inventory, options)) {
    counts[pruned.action]++;
    if (pruned.action === 'keep') whole.add(pruned.name);
    await onBackup(pruned);
  }
  const chains = inventory.chains.filter(({ manifest }) => whole.has(manifest.name));
  const missing = chains.filter((chain) => isClearable(chain, inventory));
  if (missing.length > 0) options.onMissing?.(missing.map(({ manifest }) => manifest.name));
  const files = await removeReplaced(store, { ...inventory, chains }, options);
  if (!options.isDryRun) await store.prepare();
  const kept = counts.keep + counts['remove-changes'];
  return { kept, removed: counts.remove, locked: counts.locked, ...files };
}

/** @throws ToolError if a name or a tag matches no backup, because it may be mistyped */
function requireSelected({ entries, chains }: Inventory, { names, tags }: Selection): void {
  for (const tag of tags) requireTagged(chains, tag);
  for (const name of names) {
    const manifest = entries.find((entry) => entry.name === name)?.manifest;
    if (manifest === undefined) throw new ToolError('failed', `there is no backup ${name}`);
    if (manifest instanceof Error) {
      throw new ToolError('failed', `the backup ${name} cannot be judged: ${manifest.message}`);
    }
  }
}

/**
 * Removes what a retention does not keep, oldest first, and yields the outcome for each backup. If
 * the store refuses to remove one file, the other backups are still removed, and the refusal is
 * thrown at the end.
 * @param inventory must be read without a bucket's cache of manifests (`manifest-index.ts`),
 *   because the cache hides that the store now refuses to hand out a manifest
 * @param latest the backup that was just made, if any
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
  const judge = (state: Inventory): Decision[] =>
    options.selection === undefined
      ? judgeBackups(state, options, latest && storedVersionOf(latest, state))
      : judgeSelected(state, options, options.selection);
  const standing = new StandingDecisions(store, inventory, judge);
  const decisions = standing.planned;
  const numbers = numbersToRecord(inventory, options.isDryRun ? [] : decisions);
  const areNumbersRecorded = (await recordNumbers(store, numbers)) === undefined;
  try {
    for (const planned of decisions) {
      options.signal?.throwIfAborted();
      const decision = options.isDryRun ? planned : await standing.confirm(planned);
      const chain = chains.get(decision.name);
      const lacksWindow = chain?.stored.length !== 0 && !chain?.windowMillis;
      const pruned = { ...decision, lacksWindow };
      try {
        if (!options.isDryRun) await carryOut(store, standing.inventory, decision, chain?.manifest);
      } catch (error) {
        if (!isFileRefusal(error)) throw error;
        if (error.refusal === 'locked')
          yield { ...pruned, action: 'locked', reason: error.message };
        else refusals.push(error);
        continue;
      }
      yield pruned;
    }
  } finally {
    // A disk that was full may have room now. An interrupted pruning may have changed numbers too.
    const warning = areNumbersRecorded ? undefined : await recordNumbers(store, numbers);
    if (warning !== undefined) options.onWarning?.(warning);
  }
  if (refusals.length > 0) throw refusals[0];
}

/** A drill may have failed since a backup was made. */
function storedVersionOf(made: Manifest, { chains }: Inventory): Manifest {
  return chains.find(({ manifest }) => manifest.name === made.name)?.manifest ?? made;
}

/** Removes the files that a decision gives up: the whole backup, or only its stored changes. */
async function carryOut(
  store: BackupStore,
  { files }: Inventory,
  { name, action }: Decision,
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
    // The newest segments go first, and the files with keys, marks and indexes last. An
    // interruption then leaves a chain that is shorter, but can still be restored.
    changes.sort((a, b) => b.firstRevision - a.firstRevision);
    for (const { file } of changes) await store.remove(file);
    for (const file of others) await store.remove(file.name);
    for (const { file } of archivesOfChanges(archivesIn(own))) await store.remove(file);
  } else if (action === 'remove') {
    await store.removeBackup(name).catch(async (error: unknown) => {
      const isLocked = isFileRefusal(error) && error.refusal === 'locked';
      if (isLocked && manifest !== undefined) await keepListed(store, manifest);
      throw error;
    });
  }
}

/**
 * Returns the archives of a backup that only its changes need. Of each node, the first complete one
 * belongs to the snapshot, and the last may be the newest files that the node has left.
 */
function archivesOfChanges(archives: readonly Archive[]): Archive[] {
  return nodesOf(archives).flatMap((node) =>
    archives.filter((archive) => archive.node === node && archive.isComplete).slice(1, -1),
  );
}

/**
 * Writes the manifest of a backup again after its removal has failed halfway. The manifest is
 * removed first, and a lock may protect only the snapshot. Without a manifest the backup would
 * still take up space, but would not be listed.
 */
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
  retention: Retention & Pick<PruneOptions, 'onWarning'>,
  latest: Manifest,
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
  for await (const pruned of pruneBackups(store, inventory, retention, latest)) {
    outcomes.push(pruned);
  }
  return outcomes;
}

/**
 * Returns the segments of a backup that a restore does not need, because a merged or a later
 * segment covers their revisions.
 */
export function replacedSegments({ manifest, restorable, stored }: Chain): Segment[] {
  // A check records only one damaged segment. If it has found one, other merged segments may be
  // damaged too, and any small segment may be the last sound copy of its revisions.
  if (restorable === undefined || manifest.verification.changes_problem !== undefined) return [];
  const { segments, end } = restorable;
  const used = new Set(segments);
  return stored.filter((segment) => {
    if (used.has(segment)) return false;
    if (isEmptySegment(segment)) return segment.end.revision <= end.revision;
    // The segment at the end of the chain always stays. Another program that lists the store
    // meanwhile may miss both a merged segment and the small ones that it replaces. With the last
    // segment in place, that program sees a gap and lists the store again (see `readInventory`),
    // instead of taking the chain to end earlier.
    return segment.end.revision < end.revision && segments.some((at) => contains(at, segment));
  });
}

function contains(outer: Segment, inner: Segment): boolean {
  const length = (segment: Segment): number => segment.end.revision - segment.firstRevision;
  return (
    outer.firstRevision <= inner.firstRevision &&
    outer.end.revision >= inner.end.revision &&
    // A segment does not count as containing another with the same revisions. Otherwise two
    // programs that prune at once might each remove a different one, and both would be lost.
    length(outer) > length(inner)
  );
}

/**
 * Removes the replaced segments of some backups, but only where the merged segment that replaces
 * them is proven sound.
 * @throws StoreError, unless a file is only locked
 */
async function removeReplaced(
  store: BackupStore,
  { chains, files }: Pick<Inventory, 'chains' | 'files'>,
  options: PruneOptions,
): Promise<Pick<PruneSummary, 'replacedFiles' | 'lockedFiles' | 'uncheckedFiles'>> {
  const checksums: ChecksumFiles = new Map(files.map(({ name }) => [checkedFile(name), name]));
  const names = new Set(files.map(({ name }) => name));
  const needless: Segment[] = [];
  let uncheckedFiles = 0;
  for (const chain of chains) {
    const replaced = replacedSegments(chain);
    const unchecked = await withoutSoundCopy(store, chain, replaced, checksums, options);
    uncheckedFiles += unchecked.size;
    for (const segment of replaced) if (!unchecked.has(segment)) needless.push(segment);
  }

  let lockedFiles = 0;
  await mapInParallel(options.isDryRun ? [] : needless, PARALLEL_REQUESTS, async ({ file }) => {
    options.signal?.throwIfAborted();
    try {
      await removeSegment(store, file, names, checksums);
    } catch (error) {
      if (!isFileRefusal(error) || error.refusal !== 'locked') throw error;
      lockedFiles++;
    }
  });
  return { replacedFiles: needless.length - lockedFiles, lockedFiles, uncheckedFiles };
}

/** The names of the checksum files in a store, by the name of the segment that each belongs to. */
type ChecksumFiles = ReadonlyMap<string | undefined, string>;

/**
 * Returns those of the replaced segments that must stay, because no merged segment with their
 * revisions is proven sound. A segment without changes needs no such proof.
 */
async function withoutSoundCopy(
  store: BackupStore,
  { manifest, restorable }: Chain,
  replaced: readonly Segment[],
  checksums: ChecksumFiles,
  { signal, onWarning }: PruneOptions,
): Promise<ReadonlySet<Segment>> {
  const unchecked = new Set(replaced.filter((segment) => !isEmptySegment(segment)));
  for (const merged of restorable?.segments ?? []) {
    signal?.throwIfAborted();
    const inside = [...unchecked].filter((segment) => contains(merged, segment));
    const check = { manifest, checksum: checksums.get(merged.file), onWarning };
    if (inside.length === 0 || !(await isProvenSound(store, merged, check))) continue;
    for (const segment of inside) unchecked.delete(segment);
  }
  return unchecked;
}

/**
 * Removes a segment with its index files and its checksum file.
 * @param names the names of all files in the store
 */
async function removeSegment(
  store: BackupStore,
  file: string,
  names: ReadonlySet<string>,
  checksums: ChecksumFiles,
): Promise<void> {
  for (const beside of [indexFile({ file }), extractFile({ file })]) {
    if (names.has(beside)) await store.remove(beside);
  }
  await store.remove(file);
  const checksum = checksums.get(file);
  if (checksum !== undefined) await store.remove(checksum);
}

interface MergedCheck extends Pick<PruneOptions, 'onWarning'> {
  readonly manifest: Manifest;
  /** The file's {@link checksumFile}, if it has one. */
  readonly checksum: string | undefined;
}

/**
 * Checks a merged segment. Pruning has no decryption key, so an encrypted segment can only be
 * compared with the SHA-256 in the name of its checksum file. An unencrypted one is read in full.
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
    // A missing segment is no reason for a warning: a backup follower has merged it into a still
    // larger one since the store was listed.
    const isGone = [error, error.cause].some((each) => isFileRefusal(each) && each.isMissing);
    if (!isGone) onWarning?.(`${error.message}; the files that it replaces stay`);
    return false;
  }
}

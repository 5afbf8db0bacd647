import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { type OperationOptions, runStep } from '../../../base/operation.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { removeIfPresent } from '../../../base/platform/files/whole-file.js';
import { isLatest, type RecoveryTarget, type RestoreWords } from '../../../base/recovery-target.js';
import { requireNoShortfall, type Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { BackupDamage } from '../../archives/damage.js';
import { UnpackRefusal } from '../../archives/refusal.js';
import { BackupKeyError, type DecryptionKeys } from '../../encryption/encryption-keys.js';
import { refuseUnusedDatabase } from '../../files/database/unused-database.js';
import { manifestFile } from '../../stores/file-names.js';
import { locationIn } from '../../stores/locations.js';
import { openStore } from '../../stores/open-store.js';
import type { BackupStore } from '../../stores/store.js';
import { isLostFile } from '../backup-error.js';
import { isDescribed } from '../catalog.js';
import { withoutDoubtful } from '../doubt.js';
import { KeyTrial } from '../encryption/key-ids.js';
import { type Inventory, readInventory } from '../inventory.js';
import type { Manifest } from '../manifest.js';
import { rebuildDatabase } from '../rebuilding/rebuild-database.js';
import { planRecovery, plansFor, type RecoveryPlan } from '../rebuilding/recovery-plan.js';
import { type Chain, completeMillis, furthestOf, revisionFlags } from '../segments/chain.js';
import { SegmentDamage } from '../segments/continuation.js';
import { SegmentRefusal } from '../segments/segment-store.js';
import { type BackupTarget, backupTargets } from '../stores/backup-location.js';
import { requireTagged } from '../tags.js';
import { Ancestry } from '../timelines/ancestry.js';
import { clustersOf } from '../timelines/clusters.js';
import { withFinishedComparisons } from '../timelines/continuity.js';
import { numberedTimeline, type StoreTimeline, timelinesOf, timelineWith } from '../timelines.js';
import { gardenerFile, unreadDeltas } from '../unpacking/gardener-files.js';
import { type SharedSnapshot, unpackOnce } from '../unpacking/shared-snapshot.js';
import { unpackBackup } from '../unpacking/unpack.js';
import { isDataDirectory, snapshotDataDirectory } from './data-directory-snapshot.js';
import { usersShortfalls } from './known-users.js';
import {
  choiceWarnings,
  hasOtherMembers,
  requireOneCluster,
  wantsEndOfStore,
  withAdvice,
  withKeyAdvice,
} from './restore-advice.js';
import { chooseState } from './state-choice.js';
import type { StoredState } from './stored-files.js';

/*
 * The first half of every restore: finds the backup that has the wanted state, and writes that
 * state to a plain snapshot file. If the state is later than the full backup, the stored changes up
 * to it are added. `data-directories.ts` then makes data directories from the file, and commands
 * that read a backup with `--from` open it as a source.
 */

const UNPACKED = 'snapshot.db';
const REBUILT = 'rebuilt.db';
/** Number of backups that are tried for one state. */
const MAX_ATTEMPTS = 3;

/** A snapshot file, unpacked from a backup or rebuilt from several files. */
export interface RecoveredSnapshot {
  readonly path: string;
  /** Undefined for a snapshot without a manifest. */
  readonly manifest: Manifest | undefined;
  /** The restored revision; undefined for a snapshot without a manifest. */
  readonly revision: number | undefined;
  /** The timeline of that revision; undefined without a manifest. */
  readonly timeline?: number | undefined;
  /** The highest cluster revision found in any backup; 0 without a manifest. */
  readonly knownRevision: number;
  /** Whether the backup was chosen from a directory or bucket, and not named by the user. */
  readonly isChosen: boolean;
  /** Not empty if the cluster may have had other users or roles at that revision than the snapshot. */
  readonly usersShortfalls: readonly Shortfall[];
  /** Whether the cluster may have had other members at that revision than the snapshot. */
  readonly hasOtherMembers: boolean;
  /** Leads to the included files. Undefined without a manifest. */
  readonly stored?: StoredState | undefined;
}

export interface UnpackSettings extends OperationOptions {
  readonly keys?: DecryptionKeys | undefined;
  /** Size limit of a snapshot without a manifest. */
  readonly maxBytes?: number | undefined;
  /** Set if the command opens a store twice, and only reads what it unpacks. */
  readonly shared?: SharedSnapshot | undefined;
  /** Set if the caller reads no key. A state that has to be rebuilt then lacks them. */
  readonly omitsKeys?: boolean | undefined;
  /** Set by a restore. A refusal repeats them with the flag for each choice. */
  readonly restoreWords?: RestoreWords | undefined;
  /** Gets lines for the user: warnings, and which backup was chosen. */
  readonly onNotice?: ((line: string) => void) | undefined;
}

interface UnpackOptions extends UnpackSettings {
  /** An empty directory for the snapshot. */
  readonly directory: string;
  /**
   * An empty directory for the final snapshot, if the caller is going to keep that. Files of
   * intermediate steps still go into `directory`.
   */
  readonly keptDirectory?: string | undefined;
}

export interface RecoverOptions extends UnpackOptions {
  readonly location: string;
  readonly state: RecoveryTarget;
  /**
   * Set if the caller can itself read an earlier revision from the history within a snapshot. A
   * revision may then be chosen even for a snapshot without a manifest.
   */
  readonly readsRevisions?: boolean | undefined;
}

/**
 * Writes a state of the cluster to a snapshot file. The default is the latest state in the store
 * or, if the location is a single backup, the state in that backup.
 * @throws ToolError, StoreError, and the errors of damaged databases
 */
export async function recoverSnapshot(options: RecoverOptions): Promise<RecoveredSnapshot> {
  const { location, state } = options;
  if (await isDataDirectory(location)) {
    requireLatest(location, state);
    const path = join(options.keptDirectory ?? options.directory, UNPACKED);
    await snapshotDataDirectory(location, path, options.directory);
    return { ...NO_MANIFEST, path };
  }
  const targets = await withTimelines(await backupTargets(location, options), options);
  const chains = await storedChains(location, targets, state, options);
  const latest = targets.at(-1);
  if (latest === undefined) throw new Error('no backup was found');
  const { manifest, inventory, isNamed = false } = latest;
  if (manifest === undefined) await requireWholeFile(latest, options);
  // If the wanted backup has a damaged manifest, an older one must not be restored in silence.
  const isWantedUnusable =
    (isNamed || wantsEndOfStore(inventory, state)) && manifest instanceof Error;
  if (inventory === undefined || isWantedUnusable) return recoverWithoutManifest(latest, options);
  return recoverFromChains(latest, inventory, chains, options);
}

/**
 * A snapshot without a manifest has one state. If deltas of Gardener follow it, a restore takes it
 * only if the user names its revision.
 * @throws ToolError, StoreError
 */
async function requireWholeFile(
  { store, file }: BackupTarget,
  { location, state, readsRevisions, restoreWords }: RecoverOptions,
): Promise<void> {
  const full = gardenerFile(file);
  const hasRevision = readsRevisions || state.revision === full?.revision;
  requireLatest(location, hasRevision ? { ...state, revision: undefined } : state);
  if (full?.isFull && restoreWords !== undefined && state.revision === undefined)
    requireNoShortfall(unreadDeltas(store, await store.list(), full), 'nothing was restored');
}

/**
 * Unpacks a snapshot that has no manifest. For a backup whose manifest is damaged or refused, this
 * fails with advice on what can be restored instead.
 */
async function recoverWithoutManifest(
  target: BackupTarget,
  options: RecoverOptions,
): Promise<RecoveredSnapshot> {
  const { store, inventory, name, isNamed } = target;
  const path = await unpack(target, options).catch((error: unknown) => {
    throw isNamed ? error : withAdvice(error, store, inventory, name);
  });
  await refuseUnusedDatabase(nodeFs, path, options.location);
  return { ...NO_MANIFEST, path };
}

/**
 * Chooses among the backups that have the wanted state, unpacks one, and warns about the choice.
 */
async function recoverFromChains(
  { store, isNamed = false }: BackupTarget,
  inventory: Inventory,
  chains: readonly Chain[],
  options: RecoverOptions,
): Promise<RecoveredSnapshot> {
  const { keys, state } = options;
  // If the user names a backup's file, and no revision or time, that full backup is restored
  // without the changes that are stored after it.
  const named = isNamed && isLatest({ ...state, timeline: undefined }) ? chains[0] : undefined;
  const wanted = named ? { revision: named.manifest.revision } : state;
  const first = isNamed
    ? await planRecovery(store, chains, wanted, keys)
    : await chooseState(chains, { ...options, store, inventory });
  const history = timelineWith(timelinesOf(chains), first).chains;
  const others = plansFor(history, first.revision).filter((at) => at.manifest !== first.manifest);
  const { plan, path } = await unpackAny(store, first, others, options).catch(
    async (failure: unknown) => {
      const error = await withKeyAdvice(failure, new KeyTrial(store, keys), history, first);
      throw isLatest(wanted) ? withAdvice(error, store, inventory, first.manifest.name) : error;
    },
  );
  const chosen = chainOfPlan(history, plan) as Chain;
  const { manifest, revision } = plan;
  for (const warning of choiceWarnings({ store, inventory, chosen, revision, state, isNamed })) {
    options.onNotice?.(`Warning: ${warning}`);
  }
  // A restore can raise the revision above all that clients may have seen (`kubernetes-bump.ts`).
  // For that it needs the highest revision in any backup of the store, including those of other
  // histories.
  const known = furthestOf(inventory.chains) ?? chosen;
  return {
    path,
    manifest,
    revision,
    timeline: timelineWith(inventory.timelines, chosen).number,
    knownRevision: known.end.revision,
    stored: {
      store,
      inventory,
      manifest,
      revision,
      untilMillis: named ? completeMillis(manifest) : state.timeMillis,
    },
    isChosen: !isNamed,
    usersShortfalls: named
      ? []
      : usersShortfalls(history, chosen, revision, state.revision !== undefined),
    hasOtherMembers: named === undefined && hasOtherMembers(history, chosen, revision),
  };
}

function chainOfPlan(chains: readonly Chain[], plan: RecoveryPlan): Chain | undefined {
  return chains.find(({ manifest }) => manifest === plan.manifest);
}

/**
 * Unpacks a state. If a file is damaged or refused, tries other backups that have the same state.
 */
async function unpackAny(
  store: BackupStore,
  first: RecoveryPlan,
  others: readonly RecoveryPlan[],
  options: UnpackOptions,
): Promise<{ readonly plan: RecoveryPlan; readonly path: string }> {
  const failures: unknown[] = [];
  for (const plan of [first, ...others].slice(0, MAX_ATTEMPTS)) {
    try {
      const path = await unpackPlan(store, plan, options);
      for (const failure of failures) {
        const used = `revision ${plan.revision} comes from ${plan.manifest.name} instead`;
        options.onNotice?.(`Warning: ${errorMessage(failure)}; ${used}`);
      }
      return { plan, path };
    } catch (error) {
      // The first plan is the one that suits the user's decryption keys best, so if they do not
      // open it, the restore fails. A later plan may well be a backup that is encrypted for
      // somebody else, and is then just skipped.
      const isForOtherKey = error instanceof ToolError && error.cause instanceof BackupKeyError;
      if (!isLostFile(error) && !(isForOtherKey && plan !== first)) throw error;
      failures.push(error);
      for (const directory of [options.directory, options.keptDirectory ?? options.directory]) {
        for (const name of [UNPACKED, REBUILT])
          await removeIfPresent(nodeFs, join(directory, name));
      }
    }
  }
  throw failures[0];
}

/**
 * For a snapshot without a manifest, which has only one state to restore.
 * @throws ToolError if the user has chosen a revision or a time
 */
export function requireLatest(location: string, state: RecoveryTarget): void {
  if (isLatest(state)) return;
  throw new ToolError(
    'invalid-argument',
    `${location} has no manifest, so no revision or time can be chosen in it`,
  );
}

/**
 * Returns the location of the latest backup with a tag.
 * @throws ToolError if there is none, or it is uncertain which one is meant; StoreError
 */
export async function taggedLocation(location: string, tag: string): Promise<string> {
  const { chains, entries } = await readInventory(await openStore(location));
  const tagged = requireTagged(chains, tag);
  if (clustersOf(chains).filter((own) => tagged.some((chain) => own.includes(chain))).length > 1) {
    const hint = 'give the name of the backup instead, which "backup list" shows';
    throw new ToolError('failed', `backups of several clusters have the tag ${tag}`, { hint });
  }
  const { name } = (withoutDoubtful(tagged).at(-1) ?? (tagged.at(-1) as Chain)).manifest;
  const unknown = entries.findLast((entry) => entry.manifest instanceof Error && entry.name > name);
  if (unknown !== undefined) {
    const text = `the later backup ${unknown.name} may have this tag too, but its manifest cannot be read`;
    const hint = `the last backup that is known to have it is ${name}; give that name instead of --tag`;
    requireNoShortfall([{ kind: 'unconfirmed', text, hint }]);
  }
  return locationIn(location, name);
}

/** Returns the backups of a store with the timelines that only the decryption keys tell apart. */
export async function withTimelines(
  targets: readonly BackupTarget[],
  settings: UnpackSettings,
): Promise<readonly BackupTarget[]> {
  const [first] = targets;
  if (first?.inventory === undefined || first.isNamed) return targets;
  const { store } = first;
  const inventory = await withFinishedComparisons(first.inventory, { ...settings, store });
  if (inventory === first.inventory) return targets;
  return inventory.entries.map((entry) => ({ ...entry, store, inventory }));
}

/**
 * Returns the backups among which a state is chosen, each with its stored changes.
 * @throws ToolError if they belong to several clusters, or lack the chosen timeline; StoreError
 */
export async function storedChains(
  location: string,
  targets: readonly BackupTarget[],
  state: RecoveryTarget = {},
  settings: UnpackSettings = {},
): Promise<readonly Chain[]> {
  const [first] = targets;
  if (first?.inventory === undefined) return [];
  const { store, inventory, isNamed } = first;
  const { timelines } = inventory;
  const timeline =
    state.timeline === undefined ? undefined : numberedTimeline(timelines, state.timeline);
  if (isNamed) {
    const named = (timeline ?? inventory).chains.filter(
      ({ manifest }) => manifest === first.manifest,
    );
    if (timeline === undefined || named.length > 0) return named;
    throw new ToolError('invalid-argument', `${location} is not on timeline ${timeline.number}`);
  }
  if (timeline === undefined) requireOneCluster(location, store, inventory, state);
  const { revision } = state;
  const wanted = timeline ?? timelines.at(-1);
  if (revision === undefined || wanted === undefined) return (timeline ?? inventory).chains;
  // After a restore, a revision means what it means to the cluster that runs now.
  const holder = await new Ancestry(timelines, { ...settings, store }).holderOf(wanted, revision);
  const has = ({ chains }: StoreTimeline): boolean => plansFor(chains, revision).length > 0;
  const others = timeline !== undefined || has(holder) ? [] : timelines.filter(has);
  if (others.length > 0) {
    const message = `the backups have revision ${revision} only on a timeline that the cluster has left`;
    const flags = others.map(({ number }) => revisionFlags({ timeline: number }, revision));
    throw new ToolError('failed', message, { hint: `${flags.join(' or ')} gives that state` });
  }
  // If no timeline has the revision, the error lists what all of them have.
  return (timeline !== undefined || has(holder) ? holder : inventory).chains;
}

/** Writes the planned state to a snapshot file, and returns its path. */
export async function unpackPlan(
  store: BackupStore,
  plan: RecoveryPlan,
  options: UnpackOptions,
): Promise<string> {
  const { manifest, revision } = plan;
  const target = { store, name: manifest.name, file: manifest.file.name, manifest };
  if (revision === manifest.revision) return unpack(target, options);
  const snapshot = await unpack(target, { ...options, keptDirectory: undefined });
  return rebuild(plan, target, snapshot, options);
}

const NO_MANIFEST = {
  manifest: undefined,
  revision: undefined,
  knownRevision: 0,
  isChosen: false,
  usersShortfalls: [],
  hasOtherMembers: false,
};

/** Unpacks the snapshot of a backup, and returns its path. */
async function unpack(target: BackupTarget, options: UnpackOptions): Promise<string> {
  const { store, name, file, manifest } = target;
  const { keys, maxBytes, directory, keptDirectory, shared } = options;
  const path = join(keptDirectory ?? directory, UNPACKED);
  const isKept = keptDirectory !== undefined;
  const places = { path, isKept, temporaryPrefix: join(directory, 'layer') };
  try {
    if (manifest instanceof Error) throw manifest.refusal ?? new BackupDamage(manifest.message);
    const backup = { fs: nodeFs, store, file, manifest, keys, maxBytes, ...places };
    const write = () =>
      runStep('unpacking', options, (onProgress) => unpackBackup({ ...backup, onProgress }));
    if (shared === undefined || isKept) await write();
    else await unpackOnce(shared, { location: store.locate(file), path, directory }, write);
    return path;
  } catch (error) {
    if (isSystemError(error) && error.code === 'ENOSPC')
      throw new ToolError('io', fileErrorText('write', error.path ?? path, error), {
        cause: error,
      });
    if (error instanceof BackupKeyError) {
      const message = `the backup ${name} cannot be read: ${error.message}`;
      throw new ToolError('invalid-input', message, { cause: error });
    }
    if (error instanceof UnpackRefusal && isDescribed(store)) {
      const message = `the backup ${name} is not read: ${error.message}`;
      throw new ToolError('invalid-input', message, { cause: error, hint: error.hint });
    }
    if (!(error instanceof BackupDamage)) throw error;
    const message = `the backup ${name} is damaged: ${error.message}`;
    throw new ToolError('failed', message, { cause: error, hint: await lostManifestHint(target) });
  }
}

/**
 * If only the manifest of a backup is damaged or missing, says how to restore its snapshot alone.
 */
async function lostManifestHint(target: BackupTarget): Promise<string | undefined> {
  const { store, name, file, manifest } = target;
  if (!(manifest instanceof Error) || isDescribed(store)) return undefined;
  if (!(await store.list()).some((stored) => stored.name === file)) return undefined;
  const removal = manifest.isMissing ? '' : `remove ${store.locate(manifestFile(name))} and `;
  return `its snapshot may still be intact: to restore it without the manifest, ${removal}name ${store.locate(file)}`;
}

/** Builds a database with the state at the plan's revision, then removes the `snapshot` file. */
async function rebuild(
  plan: RecoveryPlan,
  { store }: BackupTarget,
  snapshot: string,
  options: UnpackOptions,
): Promise<string> {
  const { keys, directory, keptDirectory, omitsKeys, signal } = options;
  const path = join(keptDirectory ?? directory, REBUILT);
  try {
    await runStep('adding later changes', options, (onProgress) =>
      rebuildDatabase({
        ...plan,
        fs: nodeFs,
        store,
        keys,
        snapshot,
        path,
        omitsKeys,
        onProgress,
        signal,
      }),
    );
  } catch (error) {
    if (!(error instanceof SegmentDamage || error instanceof SegmentRefusal)) throw error;
    const hint = `the changes before it can be restored with ${revisionFlags(plan, error.segment.firstRevision - 1)}`;
    const kind = error instanceof SegmentDamage ? 'failed' : 'io';
    throw new ToolError(kind, error.message, { cause: error, hint });
  }
  await nodeFs.remove(snapshot);
  return path;
}

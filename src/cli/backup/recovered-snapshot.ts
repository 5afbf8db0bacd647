import { join } from 'node:path';
import { isErrno } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { BackupDamage } from '../../tools/backup/damage.js';
import { BackupKeyError, type DecryptionKeys } from '../../tools/backup/encryption-keys.js';
import { type Manifest, manifestFile } from '../../tools/backup/manifest.js';
import { type Chain, chainOf } from '../../tools/backup/segments/chain.js';
import { rivalOf } from '../../tools/backup/segments/history-plan.js';
import { rebuildDatabase } from '../../tools/backup/segments/rebuild-database.js';
import {
  planRecovery,
  RecoveryError,
  type RecoveryPlan,
  type RecoveryTarget,
  readChains,
} from '../../tools/backup/segments/recovery-plan.js';
import type { Segment } from '../../tools/backup/segments/segment.js';
import { listSegments, SegmentDamage } from '../../tools/backup/segments/segment-store.js';
import type { BackupStore } from '../../tools/backup/store.js';
import { unpackBackup } from '../../tools/backup/unpack.js';
import { refuseUnusedDatabase } from '../../tools/offline/database/unused-database.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import type { Progress } from '../reading.js';
import { type BackupTarget, backupTargets } from './backup-location.js';
import { isLatest } from './source-flags.js';

/** A snapshot file, unpacked from a backup or rebuilt from several files. */
export interface RecoveredSnapshot {
  readonly path: string;
  /** Undefined for a snapshot without a manifest. */
  readonly manifest: Manifest | undefined;
  /** The restored revision; undefined for a snapshot without a manifest. */
  readonly revision: number | undefined;
  /** The highest cluster revision found in any backup; 0 without a manifest. */
  readonly knownRevision: number;
  /** When the cluster was at `knownRevision`; undefined without a manifest. */
  readonly knownMillis: number | undefined;
  /** Whether the backup was chosen from a directory or bucket, and not named by the user. */
  readonly isChosen: boolean;
}

export interface UnpackSettings {
  readonly keys: DecryptionKeys;
  /** Size limit of a snapshot without a manifest. */
  readonly maxBytes: number;
  readonly warn: (warning: string) => void;
  /** Shows the progress of a step. */
  readonly reading: <T>(label: string, work: (onProgress?: Progress) => Promise<T>) => Promise<T>;
}

interface UnpackOptions extends UnpackSettings {
  /** An empty directory for the snapshot. */
  readonly directory: string;
}

export interface RecoverOptions extends UnpackOptions {
  readonly location: string;
  readonly state: RecoveryTarget;
  /** Whether the caller reads an earlier revision of a snapshot without a manifest by itself. */
  readonly readsRevisions?: boolean | undefined;
}

/**
 * Writes a state of the cluster to a snapshot file. The default is the
 * latest state in the store or, if the location is a single backup, the state in that backup.
 * @throws CommandFailure, StoreError, and the errors of damaged databases
 */
export async function recoverSnapshot(options: RecoverOptions): Promise<RecoveredSnapshot> {
  const { location, keys, state, readsRevisions } = options;
  const targets = await backupTargets(location);
  requireOneCluster(location, targets);
  const latest = targets.at(-1);
  if (latest === undefined) throw new Error('no backup was found');
  const { store, manifest: latestManifest } = latest;
  if (latestManifest === undefined) {
    requireLatest(location, readsRevisions ? { timeMillis: state.timeMillis } : state);
  }
  if (latestManifest === undefined || (isLatest(state) && latestManifest instanceof Error)) {
    const path = await unpack(latest, options);
    await refuseUnusedDatabase(nodeFs, path, location);
    return { ...NO_MANIFEST, path };
  }
  const chains =
    latest.isNamed === true && isLatest(state)
      ? chainsOf(targets, [])
      : await storedChains(location, targets);
  const plan = await planState(store, chains, state, keys);
  const { manifest, revision } = plan;
  const chosen = chains.find((chain) => chain.manifest === manifest);
  const rival = chosen && state.revision !== undefined && rivalOf(chains, chosen, revision);
  if (rival) {
    const [used, other] = [manifest, rival.manifest].map(({ file }) => store.locate(file.name));
    options.warn(
      `the cluster was restored, so revision ${revision} may differ between ${used}, which is used, and ${other}; name one of these files to choose`,
    );
  }
  const path = await unpackPlan(store, plan, options);
  // Consider all backups in the store, because clients have seen their revisions too. This includes
  // backups made after an earlier restore.
  const known = latest.isNamed === true ? await readChains(store) : chains;
  return { path, manifest, revision, ...latestKnown(known), isChosen: latest.isNamed !== true };
}

/** @throws CommandFailure if a state is chosen, which needs a manifest */
export function requireLatest(location: string, state: RecoveryTarget): void {
  if (isLatest(state)) return;
  throw badArguments(`${location} has no manifest, so no revision or time can be chosen in it`);
}

/**
 * Returns the backups that have a manifest, each with its stored changes.
 * @throws CommandFailure if they belong to several clusters; StoreError
 */
export async function storedChains(
  location: string,
  targets: readonly BackupTarget[],
): Promise<readonly Chain[]> {
  requireOneCluster(location, targets);
  return targets[0] === undefined ? [] : chainsOf(targets, await listSegments(targets[0].store));
}

function chainsOf(targets: readonly BackupTarget[], segments: readonly Segment[]): Chain[] {
  return targets.flatMap(({ manifest }) =>
    manifest === undefined || manifest instanceof Error ? [] : [chainOf(manifest, segments)],
  );
}

/** @throws CommandFailure if the backups do not have the state; BackupKeyError, StoreError */
export function planState(
  store: BackupStore,
  chains: readonly Chain[],
  state: RecoveryTarget,
  keys: DecryptionKeys,
): Promise<RecoveryPlan> {
  return planRecovery(store, chains, state, keys).catch((error: unknown) => {
    throw planFailure(error);
  });
}

/** Writes the planned state to a snapshot file, and returns its path. */
export async function unpackPlan(
  store: BackupStore,
  plan: RecoveryPlan,
  options: UnpackOptions,
): Promise<string> {
  const { manifest, revision } = plan;
  const target = { store, name: manifest.name, file: manifest.file.name, manifest };
  const snapshot = await unpack(target, options);
  return revision === manifest.revision ? snapshot : rebuild(plan, target, snapshot, options);
}

const NO_MANIFEST = {
  manifest: undefined,
  revision: undefined,
  knownRevision: 0,
  knownMillis: undefined,
  isChosen: false,
};

async function unpack(
  { store, name, file, manifest }: BackupTarget,
  { keys, maxBytes, directory, reading }: UnpackOptions,
): Promise<string> {
  const path = join(directory, 'snapshot.db');
  try {
    if (manifest instanceof Error) throw new BackupDamage(manifest.message);
    await reading('unpacking', (onProgress) =>
      unpackBackup({ fs: nodeFs, store, file, manifest, keys, maxBytes, path, onProgress }).catch(
        (error: unknown) => {
          if (!isErrno(error, 'ENOSPC')) throw error;
          const hint = 'the snapshot is unpacked in the temporary directory, which TMPDIR sets';
          const message = fileErrorText('write', path, error);
          throw new CommandFailure(ExitCode.Io, message, { cause: error, hint });
        },
      ),
    );
    return path;
  } catch (error) {
    if (error instanceof BackupKeyError) {
      const message = `the backup ${name} cannot be read: ${error.message}`;
      throw new CommandFailure(ExitCode.InvalidInput, message, { cause: error });
    }
    if (!(error instanceof BackupDamage)) throw error;
    const message = `the backup ${name} is damaged: ${error.message}`;
    const hasSnapshot =
      manifest instanceof Error && (await store.list()).some((stored) => stored.name === file);
    const isMissing = manifest instanceof Error && manifest.isMissing;
    const removal = isMissing ? '' : `remove ${store.locate(manifestFile(name))} and `;
    const hint = `its snapshot may still be sound: to restore it without the manifest, ${removal}name ${store.locate(file)}`;
    const options = { cause: error, ...(hasSnapshot ? { hint } : {}) };
    throw new CommandFailure(ExitCode.Error, message, options);
  }
}

/** Builds a database with the state at the plan's revision, then removes the `snapshot` file. */
async function rebuild(
  plan: RecoveryPlan,
  { store }: BackupTarget,
  snapshot: string,
  { keys, directory, reading }: UnpackOptions,
): Promise<string> {
  const path = join(directory, 'rebuilt.db');
  try {
    await reading('adding later changes', (onProgress) =>
      rebuildDatabase({ ...plan, fs: nodeFs, store, keys, snapshot, path, onProgress }),
    );
  } catch (error) {
    if (!(error instanceof BackupDamage)) throw error;
    const sound = error instanceof SegmentDamage ? error.soundRevision : plan.manifest.revision;
    const hint = `the changes before it can be restored with --rev=${sound}`;
    throw new CommandFailure(ExitCode.Error, error.message, { cause: error, hint });
  }
  await nodeFs.remove(snapshot);
  return path;
}

function planFailure(error: unknown): unknown {
  if (error instanceof BackupDamage) {
    return new CommandFailure(ExitCode.Error, error.message, { cause: error });
  }
  if (!(error instanceof RecoveryError)) return error;
  const hint = error.hint === undefined ? {} : { hint: error.hint };
  return new CommandFailure(ExitCode.Error, error.message, { cause: error, ...hint });
}

function latestKnown(
  chains: readonly Chain[],
): Pick<RecoveredSnapshot, 'knownRevision' | 'knownMillis'> {
  const [last] = chains.toSorted((a, b) => b.end.revision - a.end.revision);
  return { knownRevision: last?.end.revision ?? 0, knownMillis: last?.untilMillis };
}

/** @throws CommandFailure if there are backups of several clusters */
function requireOneCluster(location: string, targets: readonly BackupTarget[]): void {
  const clusters = new Set(
    targets.flatMap(({ manifest }) =>
      manifest === undefined || manifest instanceof Error ? [] : [manifest.clusterId],
    ),
  );
  if (clusters.size < 2) return;
  throw badArguments(
    `${location} has backups of ${clusters.size} clusters: name the file to restore`,
  );
}

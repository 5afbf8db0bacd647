import { join } from 'node:path';
import { BackupDamage } from '../../backup/damage.js';
import { BackupKeyError, type DecryptionKeys } from '../../backup/encryption-keys.js';
import { type Manifest, manifestFile } from '../../backup/manifest.js';
import { type Chain, chainOf } from '../../backup/segments/chain.js';
import { rebuildDatabase } from '../../backup/segments/rebuild-database.js';
import {
  planRecovery,
  RecoveryError,
  type RecoveryPlan,
  type RecoveryTarget,
  readChains,
} from '../../backup/segments/recovery-plan.js';
import { listSegments, SegmentDamage } from '../../backup/segments/segment-store.js';
import { unpackBackup } from '../../backup/unpack.js';
import { nodeFs } from '../../platform/node-fs.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Progress } from '../reading.js';
import { type BackupTarget, backupTargets } from './backup-location.js';
import type { StateFlags } from './restore-flags.js';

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
}

export interface RecoverOptions {
  readonly location: string;
  readonly flags: StateFlags;
  readonly keys: DecryptionKeys;
  /** An empty directory for the snapshot. */
  readonly directory: string;
  /** Shows the progress of a step. */
  readonly reading: <T>(label: string, work: (onProgress?: Progress) => Promise<T>) => Promise<T>;
}

/**
 * Writes a state of the cluster to a snapshot file. The flags select the state. The default is the
 * latest state in the store or, if the location is a single backup, the state in that backup.
 * @throws CommandFailure, StoreError, and the errors of damaged databases
 */
export async function recoverSnapshot(options: RecoverOptions): Promise<RecoveredSnapshot> {
  const { location, keys, flags } = options;
  const state = stateOf(flags);
  const targets = await backupTargets(location);
  requireOneCluster(location, targets);
  const latest = targets.at(-1);
  if (latest === undefined) throw new Error('no backup was found');
  const { store, manifest: latestManifest } = latest;
  const isLatest = state.revision === undefined && state.timeMillis === undefined;
  if (latestManifest === undefined && !isLatest) {
    const message = `${location} has no manifest, so only its latest state can be restored`;
    throw new CommandFailure(ExitCode.BadArguments, message);
  }
  if (latestManifest === undefined || (isLatest && latestManifest instanceof Error)) {
    const path = await unpack(latest, options);
    return { ...NO_MANIFEST, path };
  }
  const segments = latest.isNamed === true && isLatest ? [] : await listSegments(store);
  const chains = targets.flatMap(({ manifest }) =>
    manifest === undefined || manifest instanceof Error ? [] : [chainOf(manifest, segments)],
  );
  const plan = await planRecovery(store, chains, state, keys).catch((error: unknown) => {
    throw planFailure(error);
  });
  const { manifest, revision } = plan;
  const target = targets.find(({ name }) => name === manifest.name) ?? latest;
  const snapshot = await unpack(target, options);
  const path =
    revision === manifest.revision ? snapshot : await rebuild(plan, target, snapshot, options);
  // Consider all backups in the store, because clients have seen their revisions too. This includes
  // backups made after an earlier restore.
  const known = latest.isNamed === true ? await readChains(store) : chains;
  return { path, manifest, revision, ...latestKnown(known) };
}

const NO_MANIFEST = {
  manifest: undefined,
  revision: undefined,
  knownRevision: 0,
  knownMillis: undefined,
};

/** @throws CommandFailure */
function stateOf(flags: StateFlags): RecoveryTarget {
  const { 'to-revision': revision, 'to-time': time } = flags;
  if (revision !== 0 && time !== '') {
    throw badArguments('--to-revision and --to-time exclude each other');
  }
  if (revision < 0) throw badArguments('--to-revision must be above 0');
  if (time === '') return revision === 0 ? {} : { revision };
  const timeMillis = Date.parse(time);
  // Require the ISO format, because Date.parse also accepts many ambiguous formats.
  if (/^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/.test(time) && !Number.isNaN(timeMillis))
    return { timeMillis };
  throw badArguments(`invalid --to-time "${time}": it must be a time such as 2026-01-31T12:00:00Z`);
}

async function unpack(
  { store, name, file, manifest }: BackupTarget,
  { keys, directory, reading }: RecoverOptions,
): Promise<string> {
  const path = join(directory, `${name}.db`);
  try {
    if (manifest instanceof Error) throw new BackupDamage(manifest.message);
    await reading('unpacking', (onProgress) =>
      unpackBackup({ fs: nodeFs, store, file, manifest, keys, path, onProgress }),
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
    const hint = `its snapshot may still be sound: to restore it without the manifest, remove ${store.locate(manifestFile(name))} and name ${store.locate(file)}`;
    const options = { cause: error, ...(hasSnapshot ? { hint } : {}) };
    throw new CommandFailure(ExitCode.Error, message, options);
  }
}

/** Builds a database with the state at the plan's revision, then removes the `snapshot` file. */
async function rebuild(
  plan: RecoveryPlan,
  { store }: BackupTarget,
  snapshot: string,
  { keys, directory, reading }: RecoverOptions,
): Promise<string> {
  const path = join(directory, 'rebuilt.db');
  try {
    await reading('adding later changes', (onProgress) =>
      rebuildDatabase({ ...plan, fs: nodeFs, store, keys, snapshot, path, onProgress }),
    );
  } catch (error) {
    if (!(error instanceof BackupDamage)) throw error;
    const sound = error instanceof SegmentDamage ? error.soundRevision : plan.manifest.revision;
    const hint = `the changes before it can be restored with --to-revision=${sound}`;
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

function badArguments(message: string): CommandFailure {
  return new CommandFailure(ExitCode.BadArguments, message);
}

import { join } from 'node:path';
import { type OperationOptions, runStep } from '../../../base/operation.js';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { ToolError } from '../../../base/tool-error.js';
import { refuseUnusedDatabase } from '../../files/database/unused-database.js';
import { type BackupTarget, backupTargets } from '../backup-location.js';
import { BackupDamage } from '../damage.js';
import { BackupKeyError, type DecryptionKeys } from '../encryption-keys.js';
import { changeText, historyChanges, unrecoveredChange } from '../history-change.js';
import { type Manifest, manifestFile } from '../manifest.js';
import { isLatest, type RecoveryTarget } from '../recovery-target.js';
import { type Chain, chainOf } from '../segments/chain.js';
import { rivalOf } from '../segments/history-plan.js';
import { rebuildDatabase } from '../segments/rebuild-database.js';
import { planRecovery, type RecoveryPlan, readChains } from '../segments/recovery-plan.js';
import type { Segment } from '../segments/segment.js';
import { listSegments, SegmentDamage } from '../segments/segment-store.js';
import type { BackupStore } from '../store.js';
import { unpackBackup } from '../unpack.js';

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

export interface UnpackSettings extends OperationOptions {
  readonly keys?: DecryptionKeys | undefined;
  /** Size limit of a snapshot without a manifest. */
  readonly maxBytes?: number | undefined;
  /** Gets lines for the user: warnings, and which backup was chosen. */
  readonly onNotice?: ((line: string) => void) | undefined;
}

interface UnpackOptions extends UnpackSettings {
  /** An empty directory for the snapshot. */
  readonly directory: string;
  /** An empty directory for a result that the caller keeps. It gets no other file. */
  readonly keptDirectory?: string | undefined;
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
 * @throws ToolError, StoreError, and the errors of damaged databases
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
  const plan = await planRecovery(store, chains, state, keys);
  const { manifest, revision } = plan;
  const chosen = chains.find((chain) => chain.manifest === manifest);
  const rival = chosen && state.revision !== undefined && rivalOf(chains, chosen, revision);
  if (rival) {
    const [used, other] = [manifest, rival.manifest].map(({ file }) => store.locate(file.name));
    options.onNotice?.(
      `Warning: the cluster was restored, so revision ${revision} may differ between ${used}, which is used, and ${other}; name one of these files to choose`,
    );
  }
  if (state.revision === undefined && latest.isNamed !== true) {
    const changes = historyChanges(chains).filter(({ after }) => after.name <= manifest.name);
    const change = unrecoveredChange(changes, manifest) ?? changes.at(-1);
    if (change)
      options.onNotice?.(`Warning: ${changeText(store, change)}; name that file to use it`);
  }
  const path = await unpackPlan(store, plan, options);
  // Consider all backups in the store, because clients have seen their revisions too. This includes
  // backups made after an earlier restore.
  const known = latest.isNamed === true ? await readChains(store) : chains;
  return { path, manifest, revision, ...latestKnown(known), isChosen: latest.isNamed !== true };
}

/** @throws ToolError if a state is chosen, which needs a manifest */
export function requireLatest(location: string, state: RecoveryTarget): void {
  if (isLatest(state)) return;
  throw new ToolError(
    'invalid-argument',
    `${location} has no manifest, so no revision or time can be chosen in it`,
  );
}

/**
 * Returns the backups that have a manifest, each with its stored changes.
 * @throws ToolError if they belong to several clusters; StoreError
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
  knownMillis: undefined,
  isChosen: false,
};

async function unpack(
  { store, name, file, manifest }: BackupTarget,
  options: UnpackOptions,
): Promise<string> {
  const { keys, maxBytes, directory, keptDirectory } = options;
  const path = join(keptDirectory ?? directory, 'snapshot.db');
  const isKept = keptDirectory !== undefined;
  const places = { path, isKept, temporaryPrefix: join(directory, 'layer') };
  try {
    if (manifest instanceof Error) throw new BackupDamage(manifest.message);
    await runStep('unpacking', options, (onProgress) =>
      unpackBackup({
        fs: nodeFs,
        store,
        file,
        manifest,
        keys,
        maxBytes,
        ...places,
        onProgress,
      }).catch((error: unknown) => {
        if (!isErrno(error, 'ENOSPC')) throw error;
        const hint = 'the snapshot is unpacked in the temporary directory, which TMPDIR sets';
        const full = (isSystemError(error) && error.path) || path;
        const message = fileErrorText('write', full, error);
        throw new ToolError(
          'io',
          message,
          isKept && full === path ? { cause: error } : { cause: error, hint },
        );
      }),
    );
    return path;
  } catch (error) {
    if (error instanceof BackupKeyError) {
      const message = `the backup ${name} cannot be read: ${error.message}`;
      throw new ToolError('invalid-input', message, { cause: error });
    }
    if (!(error instanceof BackupDamage)) throw error;
    const message = `the backup ${name} is damaged: ${error.message}`;
    const hasSnapshot =
      manifest instanceof Error && (await store.list()).some((stored) => stored.name === file);
    const isMissing = manifest instanceof Error && manifest.isMissing;
    const removal = isMissing ? '' : `remove ${store.locate(manifestFile(name))} and `;
    const hint = `its snapshot may still be sound: to restore it without the manifest, ${removal}name ${store.locate(file)}`;
    throw new ToolError('failed', message, { cause: error, hint: hasSnapshot ? hint : undefined });
  }
}

/** Builds a database with the state at the plan's revision, then removes the `snapshot` file. */
async function rebuild(
  plan: RecoveryPlan,
  { store }: BackupTarget,
  snapshot: string,
  options: UnpackOptions,
): Promise<string> {
  const { keys, directory, keptDirectory, signal } = options;
  const path = join(keptDirectory ?? directory, 'rebuilt.db');
  try {
    await runStep('adding later changes', options, (onProgress) =>
      rebuildDatabase({ ...plan, fs: nodeFs, store, keys, snapshot, path, onProgress, signal }),
    );
  } catch (error) {
    if (!(error instanceof BackupDamage)) throw error;
    const sound = error instanceof SegmentDamage ? error.soundRevision : plan.manifest.revision;
    const hint = `the changes before it can be restored with --rev=${sound}`;
    throw new ToolError('failed', error.message, { cause: error, hint });
  }
  await nodeFs.remove(snapshot);
  return path;
}

function latestKnown(
  chains: readonly Chain[],
): Pick<RecoveredSnapshot, 'knownRevision' | 'knownMillis'> {
  const [last] = chains.toSorted((a, b) => b.end.revision - a.end.revision);
  return { knownRevision: last?.end.revision ?? 0, knownMillis: last?.untilMillis };
}

/** @throws ToolError if there are backups of several clusters */
function requireOneCluster(location: string, targets: readonly BackupTarget[]): void {
  const clusters = new Set(
    targets.flatMap(({ manifest }) =>
      manifest === undefined || manifest instanceof Error ? [] : [manifest.clusterId],
    ),
  );
  if (clusters.size < 2) return;
  throw new ToolError(
    'invalid-argument',
    `${location} has backups of ${clusters.size} clusters: name the file to restore`,
  );
}

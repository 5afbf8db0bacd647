import { join } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { type OperationOptions, runStep } from '../../../base/operation.js';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { removeIfPresent } from '../../../base/platform/files/whole-file.js';
import { ToolError } from '../../../base/tool-error.js';
import { refuseUnusedDatabase } from '../../files/database/unused-database.js';
import { type BackupTarget, backupTargets } from '../backup-location.js';
import { BackupDamage } from '../damage.js';
import { BackupKeyError, type DecryptionKeys } from '../encryption-keys.js';
import { historiesOf } from '../history-change.js';
import { KeyTrial } from '../key-ids.js';
import { type Manifest, manifestFile } from '../manifest.js';
import { isLatest, type RecoveryTarget } from '../recovery-target.js';
import { type Chain, furthestOf } from '../segments/chain.js';
import { SegmentDamage } from '../segments/continuation.js';
import { rebuildDatabase } from '../segments/rebuild-database.js';
import { planRecovery, plansFor, type RecoveryPlan } from '../segments/recovery-plan.js';
import { SegmentRefusal } from '../segments/segment-store.js';
import type { BackupStore } from '../store.js';
import { unpackBackup } from '../unpack.js';
import {
  choiceWarnings,
  hasOtherMembers,
  hasOtherUsers,
  isLostFile,
  requireNoLaterChanges,
  requireOneCluster,
  withAdvice,
  withKeyAdvice,
} from './restore-advice.js';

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
  /** The highest cluster revision found in any backup; 0 without a manifest. */
  readonly knownRevision: number;
  /** When the cluster was at `knownRevision`; undefined without a manifest. */
  readonly knownMillis: number | undefined;
  /** Whether the backup was chosen from a directory or bucket, and not named by the user. */
  readonly isChosen: boolean;
  /** Whether the cluster may have had other users or roles at that revision than the snapshot. */
  readonly hasOtherUsers: boolean;
  /** The same for its members. */
  readonly hasOtherMembers: boolean;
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
  const chains = await storedChains(location, targets, state);
  const latest = targets.at(-1);
  if (latest === undefined) throw new Error('no backup was found');
  const { store, manifest: latestManifest, inventory, isNamed = false } = latest;
  if (latestManifest === undefined) {
    requireLatest(location, readsRevisions ? { timeMillis: state.timeMillis } : state);
  }
  if (
    inventory === undefined ||
    ((isNamed || isLatest(state)) && latestManifest instanceof Error)
  ) {
    const path = await unpack(latest, options).catch((error: unknown) => {
      throw isNamed ? error : withAdvice(error, store, inventory, latest.name);
    });
    await refuseUnusedDatabase(nodeFs, path, location);
    return { ...NO_MANIFEST, path };
  }
  const named = isNamed && isLatest(state) ? chains[0] : undefined;
  const wanted = named ? { revision: named.manifest.revision } : state;
  const first = await planRecovery(store, chains, wanted, keys);
  const history = historiesOf(chains).find((each) => chainOfPlan(each, first)) ?? [];
  if (isLatest(wanted)) requireNoLaterChanges(inventory, history);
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
  // Consider all backups in the store, because clients have seen their revisions too. This includes
  // backups made after an earlier restore.
  const known = furthestOf(inventory.chains) ?? chosen;
  return {
    path,
    manifest,
    revision,
    knownRevision: known.end.revision,
    knownMillis: known.untilMillis,
    isChosen: !isNamed,
    hasOtherUsers: named === undefined && hasOtherUsers(history, chosen, revision),
    hasOtherMembers: named === undefined && hasOtherMembers(history, chosen, revision),
  };
}

function chainOfPlan(chains: readonly Chain[], plan: RecoveryPlan): Chain | undefined {
  return chains.find(({ manifest }) => manifest === plan.manifest);
}

/** Unpacks a state. If a file is damaged or refused, tries other backups that have the same state. */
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
      // The first plan has the best key, so another one may be for somebody else.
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
  state: RecoveryTarget = {},
): Promise<readonly Chain[]> {
  const [first] = targets;
  if (first?.inventory === undefined) return [];
  const { chains } = first.inventory;
  if (first.isNamed) return chains.filter(({ manifest }) => manifest === first.manifest);
  requireOneCluster(location, first.store, first.inventory, state);
  return chains;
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
  hasOtherUsers: false,
  hasOtherMembers: false,
};

async function unpack(
  { store, name, file, manifest }: BackupTarget,
  options: UnpackOptions,
): Promise<string> {
  const { keys, maxBytes, directory, keptDirectory } = options;
  const path = join(keptDirectory ?? directory, UNPACKED);
  const isKept = keptDirectory !== undefined;
  const places = { path, isKept, temporaryPrefix: join(directory, 'layer') };
  try {
    if (manifest instanceof Error) throw manifest.refusal ?? new BackupDamage(manifest.message);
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
  const path = join(keptDirectory ?? directory, REBUILT);
  try {
    await runStep('adding later changes', options, (onProgress) =>
      rebuildDatabase({ ...plan, fs: nodeFs, store, keys, snapshot, path, onProgress, signal }),
    );
  } catch (error) {
    if (!(error instanceof SegmentDamage || error instanceof SegmentRefusal)) throw error;
    const hint = `the changes before it can be restored with --rev=${error.segment.firstRevision - 1}`;
    const kind = error instanceof SegmentDamage ? 'failed' : 'io';
    throw new ToolError(kind, error.message, { cause: error, hint });
  }
  await nodeFs.remove(snapshot);
  return path;
}

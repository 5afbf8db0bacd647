import { runStep } from '../../../base/operation.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { ToolError } from '../../../base/tool-error.js';
import { alarmWarnings, storedAlarms } from '../../files/database/stored-alarms.js';
import { backupError } from '../backup-error.js';
import { type BackupTarget, backupTargets } from '../backup-location.js';
import { BackupDamage } from '../damage.js';
import type { DrillOptions } from '../drill.js';
import { BackupKeyError } from '../encryption-keys.js';
import { backupOf } from '../manifest.js';
import { recordOutcome } from '../outcome-recorder.js';
import { isLatest, type RecoveryTarget } from '../recovery-target.js';
import { planRecovery } from '../segments/recovery-plan.js';
import { verifyChanges } from '../segments/stored-changes.js';
import type { SnapshotFacts } from '../snapshot-facts.js';
import { StoreError } from '../store.js';
import { recordVerification, verifyBackup } from '../verify-backup.js';
import { requireLatest, storedChains, type UnpackSettings } from './recovered-snapshot.js';

export interface CheckOptions extends UnpackSettings {
  /** Whether all backups of a store are checked. */
  readonly all?: boolean | undefined;
  /** Otherwise the backup with this state is checked. Default: the latest. */
  readonly state?: RecoveryTarget | undefined;
  /** Prepares a drill in a temporary directory. Without it, there is no drill. */
  readonly drillIn?: ((directory: string) => Promise<DrillOptions>) | undefined;
  /** Gets the outcome of each drill. */
  readonly metricsFile?: string | undefined;
}

/** The result for a backup's snapshot, or for the changes that were stored after it. */
export type BackupCheck = { readonly name: string } & (
  | {
      readonly part: 'snapshot';
      readonly state: 'sound';
      readonly revision: number;
      readonly keys: number;
    }
  | {
      readonly part: 'changes';
      readonly state: 'sound';
      readonly revision: number;
      readonly until: string;
    }
  /** `unreadable`: the file is unchanged, but its contents cannot be checked without its key. */
  | {
      readonly part: 'snapshot' | 'changes';
      readonly state: 'damaged' | 'unreadable';
      readonly problem: string;
    }
);

/**
 * Checks backups, and writes the results into their manifests.
 * @param location a directory or bucket of backups, or one file
 * @throws ToolError, also if no backup was checked
 */
export async function* checkBackups(
  location: string,
  options: CheckOptions,
): AsyncGenerator<BackupCheck> {
  let checked = 0;
  try {
    for (const target of await chosenTargets(location, options)) {
      const started = nodeClock.monotonicMillis();
      const found = await checkSnapshot(target, options);
      const durationMillis = Math.round(nodeClock.monotonicMillis() - started);
      const { name } = target;
      if (found instanceof BackupDamage && (await isRemoved(target))) {
        options.onNotice?.(`${name} was removed before it was checked`);
        continue;
      }
      checked++;
      if (found instanceof Error) {
        const state = found instanceof BackupDamage ? 'damaged' : 'unreadable';
        yield { name, part: 'snapshot', state, problem: found.message };
      } else {
        yield {
          name,
          part: 'snapshot',
          state: 'sound',
          revision: found.revision,
          keys: found.keys,
        };
      }
      await record(target, found instanceof Error ? found : undefined, durationMillis, options);
      if (!(found instanceof Error)) yield* checkChanges(target, options);
    }
  } catch (error) {
    throw backupError(error);
  }
  if (checked === 0) throw new ToolError('failed', 'no backup was checked');
}

async function chosenTargets(
  location: string,
  { all, state = {}, keys }: CheckOptions,
): Promise<readonly BackupTarget[]> {
  const targets = await backupTargets(location);
  const [first] = targets;
  if (all) return targets;
  if (first === undefined || isLatest(state)) return targets.slice(-1);
  if (first.manifest === undefined) requireLatest(location, state);
  const plan = await planRecovery(first.store, await storedChains(location, targets), state, keys);
  return targets.filter(({ manifest }) => manifest === plan.manifest);
}

async function checkSnapshot(
  { store, name, file, manifest }: BackupTarget,
  options: CheckOptions,
): Promise<SnapshotFacts | BackupDamage | BackupKeyError> {
  if (manifest instanceof Error) return new BackupDamage(manifest.message);
  const { drillIn, onNotice } = options;
  const temporary = await temporaryDirectory('etcdkit-backup-');
  try {
    const member = await drillIn?.(temporary.path);
    const drill =
      member &&
      (async (path: string, facts: SnapshotFacts) => {
        const { drillSnapshot } = await import('../drill.js');
        // The drill disarms the alarms, which a real restore does not.
        const warnings = alarmWarnings(await storedAlarms(nodeFs, path));
        if (warnings !== '') onNotice?.(warnings.trimEnd());
        await drillSnapshot(path, facts, member);
      });
    const onWarning = (warning: string) => onNotice?.(`Warning: ${warning}`);
    const files = { fs: nodeFs, store, file, manifest, temporaryDirectory: temporary.path };
    return await runStep(`verifying ${name}`, options, (onProgress) =>
      verifyBackup({ ...options, ...files, onWarning, onProgress, drill }),
    );
  } catch (error) {
    if (error instanceof BackupKeyError || error instanceof BackupDamage) return error;
    throw error;
  } finally {
    await temporary.remove();
  }
}

/** Checks the changes that `backup follow` has stored after a backup, if there are any. */
async function* checkChanges(
  { store, name, manifest }: BackupTarget,
  { keys }: CheckOptions,
): AsyncGenerator<BackupCheck> {
  if (manifest === undefined || manifest instanceof Error) return;
  try {
    const changes = await verifyChanges(store, manifest, keys);
    if (changes !== undefined) yield { name, part: 'changes', state: 'sound', ...changes };
  } catch (error) {
    if (!(error instanceof BackupDamage)) throw error;
    yield { name, part: 'changes', state: 'damaged', problem: error.message };
  }
}

/** Writes a result to the manifest, unless the store refuses that, and to the metrics. */
async function record(
  { store, manifest: read }: BackupTarget,
  problem: BackupDamage | BackupKeyError | undefined,
  durationMillis: number,
  { drillIn, metricsFile = '', onNotice }: CheckOptions,
): Promise<void> {
  const manifest = read instanceof Error ? undefined : read;
  if (manifest !== undefined && !(problem instanceof BackupKeyError)) {
    const result = { damage: problem, isDrilled: drillIn !== undefined, durationMillis };
    await recordVerification(store, nodeClock, manifest.name, result).catch((error: unknown) => {
      if (!(error instanceof StoreError)) throw error;
      onNotice?.(`the result is not in the manifest: ${error.message}`);
    });
  }
  await recordOutcome(metricsFile, 'drill', {
    endedAt: nodeClock.wallMillis(),
    isSuccess: problem === undefined,
    durationMillis,
    bytes: manifest?.file.bytes,
  });
}

/** Returns whether all files of a backup have been removed since its manifest was read. */
async function isRemoved({ store, name, manifest }: BackupTarget): Promise<boolean> {
  if (manifest === undefined) return false;
  return !(await store.list()).some((file) => backupOf(file.name) === name);
}

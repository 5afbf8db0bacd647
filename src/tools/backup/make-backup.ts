import { errorMessage } from '../../base/errors.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { backupOutcome, type Outcome } from './backup-metrics.js';
import { readCatalog } from './catalog.js';
import type { Compression } from './compression-kind.js';
import type { EncryptionKeys } from './encryption-keys.js';
import { changeText, hasDiverged, historyChanges, unrecoveredChange } from './history-change.js';
import { machineSecret, machineSecretPath } from './machine-secret.js';
import type { Manifest } from './manifest.js';
import { snapshotPath } from './open-store.js';
import { type KeepRule, removeExpired } from './retention.js';
import { type RunBackupOptions, runBackup } from './run-backup.js';
import { backupSince } from './schedule.js';
import { readChains } from './segments/recovery-plan.js';
import type { SnapshotSource } from './snapshot-source.js';
import type { BackupStore } from './store.js';

/** A new backup is compared with this many of the latest, each of which costs a request. */
const COMPARED_BACKUPS = 32;

/** What a backup tells its user. */
export type BackupEvent =
  | { readonly kind: 'warning'; readonly warning: string }
  | { readonly kind: 'saved'; readonly manifest: Manifest }
  | { readonly kind: 'removed'; readonly count: number };

export interface BackupJob {
  readonly store: BackupStore;
  readonly compression: Compression;
  readonly keys: EncryptionKeys | undefined;
  /** Undefined to keep all backups. */
  readonly rules: readonly KeepRule[] | undefined;
  /** Says where the secret of this machine is kept. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Chooses the member to back up. */
  readonly source: () => Promise<SnapshotSource>;
  /**
   * When a scheduled backup was due, in milliseconds since the Unix epoch. No backup is made if the
   * cluster has one since then.
   */
  readonly due?: number | undefined;
  readonly signal: AbortSignal;
  readonly onProgress?: RunBackupOptions['onProgress'];
  readonly onEvent: (event: BackupEvent) => void;
  /** Writes the metrics. The outcome is undefined if the backup failed. */
  readonly record: (outcome: Outcome | undefined) => void | Promise<void>;
}

export interface BackupResult {
  /** The new backup, or the one that made it needless. */
  readonly manifest: Manifest;
  /** Why the metrics were not written or old backups not removed. The backup is complete anyway. */
  readonly laterFailures: readonly unknown[];
}

/**
 * Makes a backup, records its outcome, and removes the backups that no rule keeps. `backup run`,
 * `backup follow` and the server all make their backups here.
 * @throws the errors of {@link runBackup}, if there is no new backup
 */
export async function makeBackup(job: BackupJob): Promise<BackupResult> {
  const { store, rules, signal, onEvent } = job;
  const record = async (outcome: Outcome | undefined): Promise<void> => job.record(outcome);
  const { manifest, isNew } = await dueBackup(job).catch(async (error: unknown) => {
    if (signal.aborted) throw error;
    await record(undefined).catch((refusal: unknown) => {
      onEvent({
        kind: 'warning',
        warning: `the metrics are not written: ${errorMessage(refusal)}`,
      });
    });
    throw error;
  });
  const laterFailures: unknown[] = [];
  const remember = (error: unknown): void => void laterFailures.push(error);
  await record(backupOutcome(manifest)).catch(remember);
  if (isNew) onEvent({ kind: 'saved', manifest });
  const warning = isNew ? await historyWarning(store, manifest) : undefined;
  if (warning !== undefined) onEvent({ kind: 'warning', warning });
  if (isNew && rules !== undefined) {
    const removed = await removeExpired(store, rules, manifest).catch(remember);
    if (removed?.length) onEvent({ kind: 'removed', count: removed.length });
  }
  return { manifest, laterFailures };
}

async function historyWarning(store: BackupStore, latest: Manifest): Promise<string | undefined> {
  try {
    const chains = await readChains(store, await readCatalog(store, COMPARED_BACKUPS));
    const change = unrecoveredChange(historyChanges(chains), latest);
    return change && changeText(store, change);
  } catch (error) {
    return `the backup was not compared with the earlier ones: ${errorMessage(error)}`;
  }
}

async function dueBackup(job: BackupJob): Promise<{ manifest: Manifest; isNew: boolean }> {
  const { store, keys, environment, due, signal, onProgress, onEvent } = job;
  const source = await job.source();
  await store.prepare();
  if (due !== undefined) {
    const made = await backupSince(
      store,
      source.clusterId.toString(16),
      due,
      nodeClock.wallMillis(),
    );
    if (made !== undefined) return { manifest: made, isNew: false };
  }
  if (source.warning !== undefined) onEvent({ kind: 'warning', warning: source.warning });
  const temporaryPath = await snapshotPath(store, keys !== undefined);
  // On abort, remove the temporary file at once, because a server may terminate this thread before
  // it has finished checking a large snapshot. The file may be open, or already be gone.
  const remove = (): void => void nodeFs.remove(`${temporaryPath}.part`).catch(() => {});
  signal.addEventListener('abort', remove, { once: true });
  const keepAtExit = nodeFs.removeAtExit?.(`${temporaryPath}.part`);
  try {
    const manifest = await runBackup({
      fs: nodeFs,
      clock: nodeClock,
      source,
      diverged: await hasDiverged(store, source),
      store,
      compression: job.compression,
      keys,
      secret: keys && (await machineSecret(nodeFs, nodeRandom, machineSecretPath(environment))),
      temporaryPath,
      onProgress,
      onWarning: (warning) => onEvent({ kind: 'warning', warning }),
      signal,
    });
    return { manifest, isNew: true };
  } finally {
    signal.removeEventListener('abort', remove);
    keepAtExit?.();
  }
}

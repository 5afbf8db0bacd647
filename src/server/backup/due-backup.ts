import { backupOutcome, lastDrill, type Outcome } from '../../backup/backup-metrics.js';
import { encryptionKeys } from '../../backup/encryption-keys.js';
import { machineSecret, machineSecretPath } from '../../backup/machine-secret.js';
import { openStore, snapshotPath } from '../../backup/open-store.js';
import { parseKeepRules, removeExpired } from '../../backup/retention.js';
import { runBackup } from '../../backup/run-backup.js';
import { backupSince } from '../../backup/schedule.js';
import type { SnapshotSource } from '../../backup/snapshot-source.js';
import { errorMessage } from '../../base/errors.js';
import { nodeClock } from '../../platform/node-clock.js';
import { nodeEnvironment } from '../../platform/node-environment.js';
import { nodeFs } from '../../platform/node-fs.js';
import { nodeRandom } from '../../platform/node-random.js';
import type { BackupConfig } from '../config/backup-config.js';

export interface DueBackup {
  readonly config: BackupConfig;
  readonly source: SnapshotSource;
  /** When the backup was due, in milliseconds since the Unix epoch. */
  readonly due: number;
  readonly signal: AbortSignal;
  readonly report: (report: BackupReport) => void;
}

/** Information about backups for the metrics and the log. */
export type BackupReport =
  | { readonly kind: 'made'; readonly place: string; readonly revision: number }
  | { readonly kind: 'removed'; readonly count: number }
  | { readonly kind: 'not removed'; readonly reason: string }
  | { readonly kind: 'warning'; readonly warning: string }
  | { readonly kind: 'backup' | 'drill'; readonly outcome: Outcome };

/**
 * Makes a backup, unless an earlier leader has already made one since the due time. After making a
 * backup, removes the backups that no retention rule keeps. Also reports the latest backup and the
 * latest drill (a test restore) that are recorded in the store.
 */
export async function makeDueBackup({ config, source, due, signal, report }: DueBackup) {
  const { to, keep, recipientsFile, passphraseFile } = config;
  const store = await openStore(to);
  await store.prepare();
  const clusterId = source.clusterId.toString(16);
  const latest = await backupSince(store, clusterId, due, nodeClock.wallMillis());
  if (latest !== undefined) {
    report({ kind: 'backup', outcome: backupOutcome(latest) });
  } else {
    const keys = await encryptionKeys(nodeFs, {
      recipients: [],
      recipientsFile,
      passphraseFile,
      passphrase: nodeEnvironment.ETCDKIT_BACKUP_PASSPHRASE,
    });
    const temporaryPath = await snapshotPath(store, keys !== undefined);
    // On abort, remove the temporary file at once, because the thread may be terminated before it
    // has finished checking a large snapshot. The file can be removed while it is open.
    const remove = (): void => void nodeFs.remove(`${temporaryPath}.part`).catch(() => {});
    signal.addEventListener('abort', remove, { once: true });
    const secretPath = machineSecretPath(nodeEnvironment);
    const manifest = await runBackup({
      fs: nodeFs,
      clock: nodeClock,
      source,
      store,
      keys,
      secret: keys && (await machineSecret(nodeFs, nodeRandom, secretPath)),
      temporaryPath,
      onWarning: (warning) => report({ kind: 'warning', warning }),
      signal,
    });
    report({ kind: 'backup', outcome: backupOutcome(manifest) });
    report({ kind: 'made', place: store.locate(manifest.file.name), revision: manifest.revision });
    const rules = parseKeepRules(keep);
    try {
      const removed = rules === undefined ? [] : await removeExpired(store, rules, manifest);
      if (removed.length > 0) report({ kind: 'removed', count: removed.length });
    } catch (error) {
      // The new backup is complete, so it must not count as failed.
      report({ kind: 'not removed', reason: errorMessage(error) });
    }
  }
  const drill = await lastDrill(store).catch((error: unknown) => {
    report({ kind: 'warning', warning: `the last drill is unknown: ${errorMessage(error)}` });
  });
  if (drill !== undefined) report({ kind: 'drill', outcome: drill });
}

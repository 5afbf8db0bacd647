import { errorMessage } from '../../../base/errors.js';
import type { MetricRegistry } from '../../../base/metrics/registry.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { readPipe } from '../../../base/platform/files/pipes.js';
import { nodeEnvironment } from '../../../base/platform/process/node-environment.js';
import type { Compression } from '../../archives/compression-kind.js';
import { encryptionKeys, refuseMisnamedKey } from '../../encryption/encryption-keys.js';
import type { SnapshotSource } from '../../files/snapshots/snapshot-source.js';
import { openStoreForWriting } from '../../stores/open-store.js';
import { StoreError } from '../../stores/store.js';
import { doubtText } from '../doubt.js';
import { lastDrill, type Outcome, OutcomeGauges } from '../metrics/backup-metrics.js';
import { MissingEncryptionError } from '../plain-backups.js';
import type { StartMember } from '../restore/drill.js';
import { parseRetention } from '../retention/policy.js';
import { drillShortfalls } from './backup-shortfalls.js';
import { type BackupSettings, openJob } from './job.js';
import { type BackupEvent, makeBackup } from './make-backup.js';

/**
 * Settings for the backups that a cluster's leader makes, as plain values that can pass to the
 * backup's thread. etcd does not have this feature.
 */
export interface BackupConfig {
  /** A directory or the URL of a bucket. */
  readonly to: string;
  /** When to make a backup, as in a crontab. */
  readonly schedule: string;
  /** Which backups to keep; empty: all. */
  readonly keep: string;
  /** Every state of this period is kept; empty: none. */
  readonly keepWithin: string;
  readonly compression: Compression;
  /** Whether each backup gets a drill, a test restore. */
  readonly drills: boolean;
  /** The file with the age recipients; empty: none. */
  readonly recipientsFile: string;
  /** The file with the passphrase; empty: none. */
  readonly passphraseFile: string;
}

export interface DueBackup {
  readonly config: BackupConfig;
  readonly source: SnapshotSource;
  /** When the backup was due, in milliseconds since the Unix epoch. */
  readonly due: number;
  readonly signal: AbortSignal;
  readonly report: (report: BackupReport) => void;
  readonly startMember: StartMember;
}

/** Information about backups for the metrics and the log. */
export type BackupReport =
  | { readonly kind: 'made'; readonly place: string; readonly revision: number }
  | { readonly kind: 'removed'; readonly count: number }
  | { readonly kind: 'not removed'; readonly reason: string }
  | { readonly kind: 'doubtful'; readonly reason: string }
  | { readonly kind: 'drilled'; readonly backup: string; readonly notes: readonly string[] }
  | { readonly kind: 'failed drill'; readonly reason: string }
  | { readonly kind: 'warning'; readonly warning: string }
  | { readonly kind: 'backup' | 'drill'; readonly outcome: Outcome };

/** The gauges for each kind of report that has an outcome. */
export type ReportGauges = Readonly<Record<'backup' | 'drill', OutcomeGauges>>;

export function reportGauges(registry: MetricRegistry): ReportGauges {
  return {
    backup: new OutcomeGauges(registry, 'backup'),
    drill: new OutcomeGauges(registry, 'drill'),
  };
}

/** @throws Error if the retention is invalid */
function settingsOf(config: BackupConfig): BackupSettings {
  const { to, compression, keep, keepWithin, recipientsFile, passphraseFile } = config;
  const passphrase = nodeEnvironment.ETCDKIT_BACKUP_PASSPHRASE;
  return {
    location: to,
    compression,
    retention: parseRetention(keep, keepWithin, '--backup-keep'),
    environment: nodeEnvironment,
    readKeys: () =>
      encryptionKeys(nodeFs, { recipients: [], recipientsFile, passphraseFile, passphrase }),
  };
}

/** @throws Error if the retention or the location is invalid, or a key has a wrong name */
export async function checkBackupConfig(config: BackupConfig): Promise<void> {
  const { location } = settingsOf(config);
  const { recipientsFile, passphraseFile } = config;
  if (!recipientsFile && !passphraseFile && !nodeEnvironment.ETCDKIT_BACKUP_PASSPHRASE)
    refuseMisnamedKey(nodeEnvironment);
  // Only an invalid location is a configuration error. Missing access keys for a bucket are
  // reported when a backup is due, because a member can serve clients without them.
  await openStoreForWriting(location).catch((error: unknown) => {
    if (!(error instanceof StoreError)) throw error;
  });
  // Each backup has a new thread, which would find a pipe empty.
  await readPipe(recipientsFile);
  await readPipe(passphraseFile);
}

/**
 * Makes a backup, unless an earlier leader has already made one since the due time. After making a
 * backup, removes the backups that no retention rule keeps. Also reports the latest backup and the
 * latest drill (a test restore) that are recorded in the store.
 */
export async function makeDueBackup(backup: DueBackup): Promise<void> {
  const { config, source, due, signal, report, startMember } = backup;
  const job = await openJob({
    ...settingsOf(config),
    drill: config.drills ? startMember : undefined,
  });
  const { store } = job;
  const onEvent = (event: BackupEvent): void => {
    if (event.kind === 'saved') {
      const { file, revision } = event.manifest;
      report({ kind: 'made', place: store.locate(file.name), revision });
    } else if (event.kind === 'drilled' && event.verification.drilledAt !== undefined) {
      report({ kind: 'drilled', backup: event.backup, notes: event.notes });
    } else if (event.kind === 'warning' || event.kind === 'removed') {
      report(event);
    }
  };
  const { manifest, laterFailures } = await makeBackup(job, {
    due,
    signal,
    source: async () => source,
    onEvent,
    // The caller records failures, because it also sees those of this thread.
    record(outcome) {
      if (outcome !== undefined) report({ kind: 'backup', outcome });
      if (outcome?.drill !== undefined) report({ kind: 'drill', outcome: outcome.drill });
    },
  }).catch((error: unknown) => {
    if (!(error instanceof MissingEncryptionError)) throw error;
    // The hint of the error names the flags of `backup run`.
    const advice =
      'set --backup-recipients-file or --backup-passphrase-file, or turn the store to plain text with one "etcdkit backup run --without-encryption"';
    throw new Error(`${error.message}; ${advice}`);
  });
  // This is not thrown, because a retry would find the same fault.
  if (manifest.doubt !== undefined) report({ kind: 'doubtful', reason: doubtText(manifest) });
  for (const { text } of drillShortfalls(manifest, job))
    report({ kind: 'failed drill', reason: text });
  for (const error of laterFailures) report({ kind: 'not removed', reason: errorMessage(error) });
  if (config.drills) return;
  const drill = await lastDrill(store).catch((error: unknown) => {
    report({ kind: 'warning', warning: `the last drill is unknown: ${errorMessage(error)}` });
  });
  if (drill !== undefined) report({ kind: 'drill', outcome: drill });
}

import { errorMessage } from '../../base/errors.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeEnvironment } from '../../base/platform/process/node-environment.js';
import { doubtText } from '../../tools/backup/doubt.js';
import { type BackupEvent, makeBackup } from '../../tools/backup/making/make-backup.js';
import { lastDrill, type Outcome } from '../../tools/backup/metrics/backup-metrics.js';
import { parseRetention } from '../../tools/backup/retention/policy.js';
import type { SnapshotSource } from '../../tools/backup/snapshot-source.js';
import { encryptionKeys } from '../../tools/encryption/encryption-keys.js';
import { openStore } from '../../tools/stores/open-store.js';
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
  | { readonly kind: 'doubtful'; readonly reason: string }
  | { readonly kind: 'warning'; readonly warning: string }
  | { readonly kind: 'backup' | 'drill'; readonly outcome: Outcome };

/**
 * Makes a backup, unless an earlier leader has already made one since the due time. After making a
 * backup, removes the backups that no retention rule keeps. Also reports the latest backup and the
 * latest drill (a test restore) that are recorded in the store.
 */
export async function makeDueBackup({ config, source, due, signal, report }: DueBackup) {
  const { to, keep, keepWithin, recipientsFile, passphraseFile } = config;
  const store = await openStore(to, (warning) => report({ kind: 'warning', warning }));
  const keys = await encryptionKeys(nodeFs, {
    recipients: [],
    recipientsFile,
    passphraseFile,
    passphrase: nodeEnvironment.ETCDKIT_BACKUP_PASSPHRASE,
  });
  const onEvent = (event: BackupEvent): void => {
    if (event.kind === 'saved') {
      const { file, revision } = event.manifest;
      report({ kind: 'made', place: store.locate(file.name), revision });
    } else if (event.kind === 'warning' || event.kind === 'removed') {
      report(event);
    }
  };
  const { manifest, laterFailures } = await makeBackup({
    store,
    compression: config.compression,
    keys,
    retention: parseRetention(keep, keepWithin, '--backup-keep'),
    due,
    signal,
    environment: nodeEnvironment,
    source: async () => source,
    onEvent,
    // The caller records failures, because it also sees those of this thread.
    record: (outcome) => outcome && report({ kind: 'backup', outcome }),
  });
  // This is not thrown, because a retry would find the same fault.
  if (manifest.doubt !== undefined) report({ kind: 'doubtful', reason: doubtText(manifest) });
  for (const error of laterFailures) report({ kind: 'not removed', reason: errorMessage(error) });
  const drill = await lastDrill(store).catch((error: unknown) => {
    report({ kind: 'warning', warning: `the last drill is unknown: ${errorMessage(error)}` });
  });
  if (drill !== undefined) report({ kind: 'drill', outcome: drill });
}

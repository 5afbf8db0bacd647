import { type Compression, compressionOf } from '../../tools/archives/compression-kind.js';
import type { Settings } from './settings.js';

/** Settings for the backups that the leader makes. etcd does not have this feature. */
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
  /** The file with the age recipients; empty: none. */
  readonly recipientsFile: string;
  /** The file with the passphrase; empty: none. */
  readonly passphraseFile: string;
}

/** Returns undefined if the member makes no backups. */
export function parseBackup(settings: Settings): BackupConfig | undefined {
  const to = settings.get('backup-to');
  if (to === '') return undefined;
  return {
    to,
    schedule: settings.get('backup-schedule'),
    keep: settings.get('backup-keep'),
    keepWithin: settings.get('backup-keep-within'),
    compression: compressionOf(settings.get('backup-compression')),
    recipientsFile: settings.get('backup-recipients-file'),
    passphraseFile: settings.get('backup-passphrase-file'),
  };
}

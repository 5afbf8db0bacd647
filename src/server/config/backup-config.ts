import { compressionOf } from '../../tools/archives/compression-kind.js';
import type { BackupConfig } from '../../tools/backup/making/due-backup.js';
import type { Settings } from './settings.js';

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
    drills: settings.get('backup-drill'),
    recipientsFile: settings.get('backup-recipients-file'),
    passphraseFile: settings.get('backup-passphrase-file'),
  };
}

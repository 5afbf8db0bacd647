import { COMPRESSIONS, type Compression } from '../archives/compression-kind.js';

/* The names of a full backup and its files. A store needs them to hide an incomplete backup. */

const MANIFEST_SUFFIX = '.json';
const SNAPSHOT_SUFFIXES: Readonly<Record<Compression, string>> = {
  gzip: '.db.gz',
  zstd: '.db.zst',
};
const ENCRYPTED_SUFFIX = '.age';
const BACKUP_FILE = /^(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z)(\.json|\.db\.(?:gz|zst)(?:\.age)?)$/;

/** Returns the name of a backup that starts at this time. Names sort by time. */
export function backupName(wallMillis: number): string {
  return new Date(wallMillis).toISOString().replaceAll(':', '-');
}

export function manifestFile(name: string): string {
  return name + MANIFEST_SUFFIX;
}

/** Returns the name of the file with the compressed snapshot. */
export function snapshotFile(
  name: string,
  isEncrypted: boolean,
  compression: Compression = 'gzip',
): string {
  return name + SNAPSHOT_SUFFIXES[compression] + (isEncrypted ? ENCRYPTED_SUFFIX : '');
}

/** Returns the possible names of the snapshot file. A backup uses one of them. */
export function snapshotFiles(name: string): readonly string[] {
  return COMPRESSIONS.flatMap((each) => [
    snapshotFile(name, false, each),
    snapshotFile(name, true, each),
  ]);
}

/** Returns the name of the backup to which a file belongs; undefined for other files. */
export function backupOf(file: string): string | undefined {
  return BACKUP_FILE.exec(file)?.[1];
}

/** Whether a word has the form of a backup's name, as `backup list` prints it. */
export function isBackupName(word: string): boolean {
  return backupOf(manifestFile(word)) === word;
}

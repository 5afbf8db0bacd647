import { counted } from '../../base/counted.js';
import { humanizeBytes } from '../../base/go-format.js';
import type { Archive } from '../../tools/backup/included/archive-name.js';
import type { ImportFacts, Manifest } from '../../tools/backup/manifest.js';
import type { BackupStore } from '../../tools/stores/store.js';

const DATE_SOURCES: Readonly<Record<ImportFacts['dated_by'], string>> = {
  flag: 'by --taken-at',
  manifest: 'like the backup that it is a copy of',
  leases: "by Kubernetes' last heartbeat in it, or the backup before it",
  'file-time': 'by the time of the file; the snapshot may be older',
  arrival: 'by its arrival; the snapshot may be older',
};

/** Returns the line that tells of a new backup. */
export function savedText(store: BackupStore, manifest: Manifest): string {
  const { file, revision, keys, imported, startedAt } = manifest;
  const facts = `revision ${revision}, ${counted(keys, 'key')}, ${humanizeBytes(file.bytes)}`;
  const dated = imported ? `It is dated ${startedAt}, ${DATE_SOURCES[imported.dated_by]}\n` : '';
  return `Backup saved at ${store.locate(file.name)} (${facts})\n${dated}`;
}

/** Returns the line that tells of a new archive of included files. */
export function filesText({ archive, count }: { archive: Archive; count: number }): string {
  return `Stored ${counted(count, 'file')} of ${archive.node} with the backup ${archive.backup}\n`;
}

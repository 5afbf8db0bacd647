import type { Manifest } from '../../backup/manifest.js';
import type { BackupStore } from '../../backup/store.js';
import { humanizeBytes } from '../../base/go-format.js';

/** Returns the line that tells of a new backup. */
export function savedText(store: BackupStore, { file, revision, keys }: Manifest): string {
  const facts = `revision ${revision}, ${keys} keys, ${humanizeBytes(file.bytes)}`;
  return `Backup saved at ${store.locate(file.name)} (${facts})\n`;
}

import type { BackupConfig, BackupReport } from '../../tools/backup/making/due-backup.js';
import type { SnapshotPart } from '../../tools/files/snapshots/snapshot-source.js';
import type { SourceFacts } from './member-source.js';

/** The settings with which the backup thread is started. */
export interface BackupThreadSettings {
  readonly config: BackupConfig;
  readonly facts: SourceFacts;
  readonly due: number;
}

/** Messages from the thread to the server. */
export type BackupThreadMessage =
  /** Asks for the next part of the snapshot. */
  | { readonly kind: 'next' }
  | { readonly kind: 'report'; readonly report: BackupReport }
  | { readonly kind: 'done' }
  | { readonly kind: 'failed'; readonly reason: string };

/** Messages from the server to the thread. */
export type BackupThreadAnswer =
  /** Undefined at the end of the snapshot. */
  | { readonly kind: 'part'; readonly part: SnapshotPart | undefined }
  | { readonly kind: 'failed'; readonly reason: string }
  /** Ends the backup, which then removes its files. */
  | { readonly kind: 'abort' };

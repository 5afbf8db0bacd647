import { humanizeBytes } from '../../base/go-format.js';
import { isoText, lengthText } from '../../base/period.js';
import type { ListedBackup, Listing } from '../../tools/backup/listing/list-backups.js';
import { spansText } from './span-report.js';

/* What `backup list` prints about the backups of a store: a table, or JSON. */

const COLUMNS = ['NAME', 'AGE', 'SIZE', 'REVISION', 'KEYS', 'LAST CHECK'];

/** Returns a backup's manifest, and what the rest of the store says about it. */
export function backupJson({ name, manifest, ...backup }: ListedBackup): object {
  const change = backup.historyChange;
  return {
    ...(manifest instanceof Error ? { name, problem: manifest.message } : manifest),
    timeline: backup.timeline,
    changes: backup.changes,
    archives: backup.archives?.map(({ file, node, revision, millis, isComplete }) => ({
      file,
      node,
      revision,
      time: isoText(millis),
      complete: isComplete,
    })),
    history_change: change && { kind: change.kind, last_backup_before: change.before.name },
    restorable: backup.isRestorable,
  };
}

/**
 * Returns the table of backups. If the store has stored changes, the table gets a column for them,
 * and is followed by the table of what can be restored. If backups are encrypted, it gets a column
 * for their keys, and likewise for tags and included files.
 */
export function backupsText(
  { backups, spans, origins, hasChanges, hasKeys, hasArchives, nowMillis }: Listing,
  layout: (heads: string[], rows: string[][]) => string,
): string {
  const optional = new Map<string, (backup: ListedBackup) => string | number | undefined>();
  if (hasChanges) optional.set('CHANGES UNTIL', ({ changes }) => changes?.until);
  if (hasKeys) optional.set('KEY', ({ key }) => key);
  if (backups.some(({ tags }) => tags)) optional.set('TAGS', ({ tags }) => tags?.join());
  if (origins.length > 0) optional.set('TIMELINE', ({ timeline }) => timeline);
  if (hasArchives) optional.set('FILES OF', nodesText);
  const rows = backups.map((backup) => [
    ...cells(backup, nowMillis),
    ...[...optional.values()].map((cell) => String(cell(backup) ?? '')),
  ]);
  const table = layout([...COLUMNS, ...optional.keys()], rows);
  return hasChanges ? `${table}\n${spansText(spans, layout)}` : table;
}

function nodesText({ archives = [] }: ListedBackup): string {
  const last = new Map(archives.map(({ node, isComplete }) => [node, isComplete]));
  return [...last]
    .map(([node, isComplete]) => (isComplete ? node : `${node} (incomplete)`))
    .sort()
    .join();
}

/** Returns the cells of {@link COLUMNS}. */
function cells(backup: ListedBackup, now: number): string[] {
  const { name, manifest } = backup;
  const check = lastCheckText(backup, now);
  if (manifest instanceof Error) return [name, '', '', '', '', check];
  const { startedAt, file, revision, keys } = manifest;
  const age = ageText(startedAt, now);
  return [name, age, humanizeBytes(file.bytes), String(revision), String(keys), check];
}

function lastCheckText({ manifest, damage, isRestorable }: ListedBackup, now: number): string {
  if (manifest instanceof Error)
    return `${manifest.refusal ? 'unreadable' : 'damaged'}: ${manifest.message}`;
  const { verifiedAt, drilledAt, drill_failure, before_encryption } = manifest.verification;
  if (damage !== undefined) return `damaged: ${damage}`;
  if (!isRestorable) return 'archived';
  if (manifest.doubt !== undefined) return `doubtful: ${manifest.doubt}`;
  if (drill_failure !== undefined) return `drill failed ${ageText(drill_failure.at, now)} ago`;
  const passed: string[] = [];
  const limit = before_encryption ? ' without the key' : '';
  if (drilledAt !== undefined) passed.push(`drilled ${ageText(drilledAt, now)} ago${limit}`);
  // A drill also verifies the backup, and records the same time for both. Show only the drill then.
  if (verifiedAt !== undefined && verifiedAt !== drilledAt) {
    passed.push(`verified ${ageText(verifiedAt, now)} ago`);
  }
  return passed.join(', ') || 'never';
}

/** Returns the age of an ISO 8601 time in its largest unit. Times in the future have the age 0s. */
function ageText(time: string, nowMillis: number): string {
  return lengthText(Math.max(0, nowMillis - Date.parse(time)), 1);
}

import { humanizeBytes } from '../../base/go-format.js';
import { isoText } from '../../base/period.js';
import type { CatalogEntry } from '../../tools/backup/catalog.js';
import { type Archive, archivesIn } from '../../tools/backup/included/archive-name.js';
import { byBackup, clockWarning, type Inventory } from '../../tools/backup/inventory.js';
import { keyText, type Manifest, problemOf } from '../../tools/backup/manifest.js';
import type { Chain } from '../../tools/backup/segments/chain.js';
import { changesOf } from '../../tools/backup/segments/stored-changes.js';
import { clustersWarning } from '../../tools/backup/timelines/clusters.js';
import { alarmingChanges, changeText } from '../../tools/backup/timelines/history-change.js';
import { looksReset } from '../../tools/backup/timelines/reset.js';
import {
  historyChanges,
  recordedBranch,
  type StoreTimeline,
} from '../../tools/backup/timelines.js';
import type { BackupStore } from '../../tools/stores/store.js';
import { spansText } from './span-report.js';

/* What `backup list` prints about the backups of a store: warnings, a table, or JSON. */

const COLUMNS = ['NAME', 'AGE', 'SIZE', 'REVISION', 'KEYS', 'LAST CHECK'];

/** The units for showing an age, largest first, with their lengths in seconds. */
const AGE_UNITS = [
  ['d', 24 * 60 * 60],
  ['h', 60 * 60],
  ['m', 60],
] as const;

/** Returns the warnings about losses of data, about several clusters, and about a wrong clock. */
export function storeWarnings(store: BackupStore, inventory: Inventory): string[] {
  return [
    ...alarmingChanges(inventory.chains).map((change) => changeText(store, change)),
    clustersWarning(inventory.chains),
    clockWarning(inventory),
  ].filter((warning) => warning !== undefined);
}

/**
 * Returns an object for each backup: its manifest, and what the rest of the store says about it.
 */
export function backupsJson({ entries, chains, timelines, files }: Inventory): object[] {
  const archives = byBackup(archivesIn(files));
  const byName = chainsByName(chains);
  const changes = historyChanges(chains);
  return entries.map(({ name, manifest }) => {
    const chain = byName.get(name);
    const change = changes.find(({ after }) => after.name === name);
    return {
      ...(manifest instanceof Error ? { name, problem: manifest.message } : manifest),
      timeline: chain && (chain.timeline ?? timelines[0]?.number),
      changes: restorableChanges(chain),
      archives: archives.get(name)?.map(({ file, node, revision, millis, isComplete }) => ({
        file,
        node,
        revision,
        time: isoText(millis),
        complete: isComplete,
      })),
      history_change: change && { kind: change.kind, last_backup_before: change.before.name },
      restorable: chain?.restorable !== undefined,
    };
  });
}

/**
 * Returns the table of backups. If the store has stored changes, the table gets a column for them,
 * and is followed by the table of what can be restored. If backups are encrypted, it gets a column
 * for their keys, and likewise for tags and included files.
 */
export function backupsText(
  { entries, chains, timelines, spans, files, nowMillis }: Inventory,
  layout: (heads: string[], rows: string[][]) => string,
): string {
  const byName = chainsByName(chains);
  const hasChanges = chains.some(({ stored }) => stored.length > 0);
  const hasKeys = chains.some(({ manifest }) => manifest.key_ids !== undefined);
  const hasTags = chains.some(({ manifest }) => manifest.tags !== undefined);
  const archives = byBackup(archivesIn(files));
  const heads = [...COLUMNS];
  if (hasChanges) heads.push('CHANGES UNTIL');
  if (hasKeys) heads.push('KEY');
  if (hasTags) heads.push('TAGS');
  if (timelines.length > 1) heads.push('TIMELINE');
  if (archives.size > 0) heads.push('FILES OF');
  const rows = entries.map((entry) => {
    const chain = byName.get(entry.name);
    const row = cells(entry, chain, nowMillis);
    if (hasChanges) row.push(restorableChanges(chain)?.until ?? '');
    if (hasKeys) row.push(entry.manifest instanceof Error ? '' : keyText(entry.manifest));
    if (hasTags) row.push(chain?.manifest.tags?.join() ?? '');
    if (timelines.length > 1) row.push(String(chain?.timeline ?? ''));
    if (archives.size > 0) row.push(nodesText(archives.get(entry.name) ?? []));
    return row;
  });
  const table = layout(heads, rows);
  return hasChanges ? `${table}\n${spansText(spans, nowMillis, layout)}` : table;
}

/** Returns a line for each timeline after the first, which says where it comes from. */
export function timelineLines({ timelines }: Inventory): string[] {
  const later = timelines.toSorted((a, b) => a.number - b.number).slice(1);
  return later.map((timeline) => `timeline ${timeline.number} ${originText(timelines, timeline)}`);
}

function originText(timelines: readonly StoreTimeline[], timeline: StoreTimeline): string {
  const branch = recordedBranch(timelines, timeline);
  if (branch !== undefined) {
    const { parent, revision, isExact } = branch;
    return `has branched from timeline ${parent.number} at revision ${revision}${isExact ? '' : ' or later'}`;
  }
  const begunBy = timeline.chains[0]?.manifest.begun_by;
  if (begunBy === 'accepted-reset') return 'began with an empty cluster, on purpose';
  if (begunBy !== undefined) return 'has no branch point in these backups';
  const isLatest = timeline === timelines.at(-1);
  if (looksReset(timelines, timeline))
    return `may have begun with an empty cluster${isLatest ? '; "backup verify" checks that' : ''}`;
  return `has no recorded branch point; "backup verify${isLatest ? '' : ' --all'}" looks for it`;
}

function nodesText(archives: readonly Archive[]): string {
  const last = new Map(archives.map(({ node, isComplete }) => [node, isComplete]));
  return [...last]
    .map(([node, isComplete]) => (isComplete ? node : `${node} (incomplete)`))
    .sort()
    .join();
}

function chainsByName(chains: readonly Chain[]): ReadonlyMap<string, Chain> {
  return new Map(chains.map((chain) => [chain.manifest.name, chain]));
}

/** Returns how far the stored changes after a backup reach, without those that are damaged. */
function restorableChanges(chain: Chain | undefined): ReturnType<typeof changesOf> | undefined {
  return chain && changesOf(chain.restorable ?? chain);
}

/** Returns the cells of {@link COLUMNS}. */
function cells({ name, manifest }: CatalogEntry, chain: Chain | undefined, now: number): string[] {
  if (manifest instanceof Error) {
    const problem = `${manifest.refusal ? 'unreadable' : 'damaged'}: ${manifest.message}`;
    return [name, '', '', '', '', problem];
  }
  const { startedAt, file, revision, keys } = manifest;
  const [age, check] = [ageText(startedAt, now), lastCheckText(manifest, chain, now)];
  return [name, age, humanizeBytes(file.bytes), String(revision), String(keys), check];
}

function lastCheckText(manifest: Manifest, chain: Chain | undefined, now: number): string {
  const { verifiedAt, drilledAt, changes_problem, drill_failure } = manifest.verification;
  const problem = problemOf(manifest) ?? changes_problem;
  if (problem !== undefined) return `damaged: ${problem}`;
  if (chain?.restorable === undefined) return 'archived';
  if (manifest.doubt !== undefined) return `doubtful: ${manifest.doubt}`;
  if (drill_failure !== undefined) return `drill failed ${ageText(drill_failure.at, now)} ago`;
  const passed: string[] = [];
  if (drilledAt !== undefined) passed.push(`drilled ${ageText(drilledAt, now)} ago`);
  // A drill also verifies the backup, and records the same time for both. Show only the drill then.
  if (verifiedAt !== undefined && verifiedAt !== drilledAt) {
    passed.push(`verified ${ageText(verifiedAt, now)} ago`);
  }
  return passed.join(', ') || 'never';
}

/** Returns the age of an ISO 8601 time in its largest unit. Times in the future have the age 0s. */
function ageText(time: string, nowMillis: number): string {
  const seconds = Math.max(0, Math.floor((nowMillis - Date.parse(time)) / 1000));
  const unit = AGE_UNITS.find(([, length]) => seconds >= length);
  return unit === undefined ? `${seconds}s` : `${Math.floor(seconds / unit[1])}${unit[0]}`;
}

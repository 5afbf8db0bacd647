import { ToolError } from '../../../base/tool-error.js';
import { noBackups } from '../../stores/no-backups.js';
import type { CatalogEntry } from '../catalog.js';
import { type Archive, archivesIn } from '../included/archive-name.js';
import { byBackup, clockWarning, type Inventory, lostEnd, readInventory } from '../inventory.js';
import { hasUnknownAge, keyText, ownDrillFailure, problemOf } from '../manifest.js';
import { furthestOf } from '../segments/chain.js';
import { changesOf, type StoredChanges } from '../segments/stored-changes.js';
import { gapText, keySpans, type Span } from '../spans.js';
import { openStoreOrFolder } from '../stores/backup-location.js';
import { Ancestry } from '../timelines/ancestry.js';
import { clustersWarning } from '../timelines/clusters.js';
import { findEmptyEnd } from '../timelines/empty-end.js';
import { alarmingChanges, changeText } from '../timelines/history-change.js';
import { looksReset } from '../timelines/reset.js';
import {
  type HistoryChange,
  historyChanges,
  recordedBranch,
  type StoreTimeline,
} from '../timelines.js';
import { windowProblems } from '../window.js';

/** A backup with its manifest, and what the rest of the store says about it. */
export interface ListedBackup extends CatalogEntry {
  readonly isRestorable: boolean;
  readonly timeline: number | undefined;
  /** Names the encryption key. */
  readonly key: string | undefined;
  readonly tags: readonly string[] | undefined;
  /** What the last check found wrong with the backup or its stored changes. */
  readonly damage: string | undefined;
  /** How far the stored changes reach, without those that are damaged. */
  readonly changes: StoredChanges | undefined;
  readonly archives: readonly Archive[] | undefined;
  /** Set if the cluster was restored, emptied or replaced just before this backup. */
  readonly historyChange: HistoryChange | undefined;
}

export type Restorable = Omit<Span, 'chains'>;

export interface ListedSpan extends Restorable {
  readonly backups: readonly string[];
  /** Says what lies between the span before and this one. */
  readonly gap: string;
  readonly hasKeys: boolean;
  /** The parts that can each be restored with one encryption key. */
  readonly parts: readonly (Restorable & { key: string; keyIds: readonly string[] })[];
}

export interface Listing extends Record<'hasChanges' | 'hasKeys' | 'hasArchives', boolean> {
  /** Oldest first. */
  readonly backups: readonly ListedBackup[];
  readonly spans: readonly ListedSpan[];
  /** A line for each timeline after the first, which says where it comes from. */
  readonly origins: readonly string[];
  readonly nowMillis: number;
  /** Returns a problem unless the newest state is at most this old, and a restore would take it. */
  ageProblem(maxAgeMillis: number): Promise<string | undefined>;
}

/**
 * The work of `backup list`. It warns of lost data, of several clusters and of a wrong clock.
 * @throws ToolError if the location has no backups and was probably named by mistake; StoreError
 */
export async function listBackups(
  location: string,
  onWarning: (warning: string) => void,
): Promise<Listing> {
  const store = await openStoreOrFolder(location, {});
  const inventory = await readInventory(store);
  const { entries, chains, timelines, nowMillis } = inventory;
  if (entries.length === 0) {
    const { message, isUnused } = await noBackups(location, store);
    if (!isUnused) throw new ToolError('failed', message);
    onWarning(message);
  }
  for (const change of alarmingChanges(chains)) onWarning(changeText(store, change));
  for (const warning of [clustersWarning(chains), clockWarning(inventory)]) {
    if (warning !== undefined) onWarning(warning);
  }
  if (chains.some(({ manifest }) => hasUnknownAge(manifest)))
    onWarning('the ages come from the times of the files, so the snapshots may be older');
  const archives = archivesIn(inventory.files);
  const later = timelines.toSorted((a, b) => a.number - b.number).slice(1);
  return {
    backups: listedBackups(inventory, archives),
    spans: listedSpans(inventory.spans, nowMillis),
    origins: later.map((each) => `timeline ${each.number} ${originText(timelines, each)}`),
    hasChanges: chains.some(({ stored }) => stored.length > 0),
    hasKeys: chains.some(({ manifest }) => manifest.key_ids !== undefined),
    hasArchives: archives.length > 0,
    nowMillis,
    async ageProblem(maxAgeMillis) {
      const [problem = lostEnd(inventory) ?? faultOfNewest(inventory)] = windowProblems(inventory, {
        windowMillis: 0,
        maxAgeMillis,
      });
      const empty = problem ? undefined : await findEmptyEnd(new Ancestry(timelines, { store }));
      return problem ?? (empty && `${empty.problem}; "backup verify" says what to do`);
    },
  };
}

function listedBackups(
  { entries, chains, timelines }: Inventory,
  archives: readonly Archive[],
): ListedBackup[] {
  const archivesByName = byBackup(archives);
  const chainsByName = new Map(chains.map((chain) => [chain.manifest.name, chain]));
  const changes = historyChanges(chains);
  return entries.map((entry) => {
    const chain = chainsByName.get(entry.name);
    const manifest = chain?.manifest;
    return {
      ...entry,
      isRestorable: chain?.restorable !== undefined,
      timeline: chain && (chain.timeline ?? timelines[0]?.number),
      key: manifest && keyText(manifest),
      tags: manifest?.tags,
      damage: manifest && (problemOf(manifest) ?? manifest.verification.changes_problem),
      changes: chain && changesOf(chain.restorable ?? chain),
      archives: archivesByName.get(entry.name),
      historyChange: changes.find(({ after }) => after.name === entry.name),
    };
  });
}

/** @param nowMillis default: the end of each span */
export function listedSpans(spans: readonly Span[], nowMillis?: number): ListedSpan[] {
  return spans.map((span, at) => ({
    ...span,
    backups: span.chains.map(({ manifest }) => manifest.name),
    gap: at === 0 ? '' : gapText(spans[at - 1] as Span, span),
    hasKeys: span.chains.some(({ manifest }) => manifest.key_ids),
    parts: keySpans(span, nowMillis ?? span.untilMillis).map((part) => ({
      ...part,
      keyIds: part.chains[0]?.manifest.key_ids ?? [],
    })),
  }));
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
  return `has no recorded branch point yet, which puts no backup at risk; "backup verify${isLatest ? '' : ' --all'}" looks for it`;
}

/** Says what is known to be wrong with the newest backup, or with the one that has the newest state. */
function faultOfNewest({ entries, timelines }: Inventory): string | undefined {
  const last = entries.at(-1)?.manifest;
  // A missing manifest does not count, because a backup that is being made gets its manifest last.
  if (last instanceof Error && !last.isMissing)
    return `the newest backup, ${entries.at(-1)?.name}, cannot be used: ${last.message}`;
  const chains = timelines.at(-1)?.chains ?? [];
  for (const { manifest } of [chains.at(-1), furthestOf(chains)].flatMap((each) => each ?? [])) {
    const damage = manifest.verification.problem ?? manifest.verification.changes_problem;
    if (damage !== undefined) return `the backup ${manifest.name} is damaged: ${damage}`;
    const failure = ownDrillFailure(manifest);
    if (failure !== undefined) return `the last drill of ${manifest.name} failed: ${failure}`;
  }
  return undefined;
}

import { dirname } from 'node:path';
import type { KeyText } from '../../base/bytes.js';
import { counted } from '../../base/counted.js';
import { humanizeBytes } from '../../base/go-format.js';
import { ToolError } from '../../base/tool-error.js';
import { LogContents } from '../../member/replay/state/log-contents.js';
import type { DatabaseView } from '../../storage/offline/database.js';
import { applyLog, type FinalState } from './apply-log.js';
import { findCutEntries, placeCutEntries } from './broken-copies.js';
import { type Losses, rangeText } from './context/losses.js';
import type { Remains } from './context/remains.js';
import { backupCopies, type GivenBackup, isBackup } from './copies/backup-copies.js';
import { type Copy, indexOf } from './copies/copy.js';
import { withoutFalseIndexes } from './copies/false-indexes.js';
import { memberCopies } from './copies/member-copies.js';
import { gradeKeys, type SalvagedGrades } from './grade-keys.js';
import { noteLaterWrites } from './log-evidence/later-writes.js';
import type { Confirmers } from './reconcile/merge-buckets.js';
import { type Reconciled, reconcile } from './reconcile/reconcile.js';
import { emptyState, type StartingState, startingState } from './starting-state.js';

/** A database with the newest state that the members' files support, and what is known about it. */
export interface SalvagedState {
  readonly view: DatabaseView;
  readonly revision: number;
  readonly grades: SalvagedGrades;
  readonly confirmers: Confirmers;
  readonly losses: Losses;
  /** The sources that the database was made from, as phrases for the report. */
  readonly used: readonly string[];
  /** The last revision from a file without checksums that nothing confirms; 0 if there is none. */
  readonly uncheckedRevision: number;
  /**
   * The first entry whose condition names a revision that its key never had, and the keys that
   * depend on such conditions (see `NamedRevisions`).
   */
  readonly mismatchEntry: number | undefined;
  readonly mismatchKeys: readonly KeyText[];
  /** What the user should know, although it is no loss. */
  readonly notes: readonly string[];
  /**
   * Keys whose value was taken from the log, and whose version and creation revision are guesses.
   */
  readonly estimatedKeys: readonly KeyText[];
  /** Whether a database shows which revisions the members had reached. */
  readonly isRevisionKnown: boolean;
}

/**
 * Builds the database of a salvage, in five steps that `../../replay/DESIGN.md` explains:
 * 1. Gather every copy of the rows, from the members' databases and the backup (`copies/`).
 * 2. Merge the copies row by row (`reconcile/`).
 * 3. Compare the merged rows with the log, and note what is lost (`starting-state.ts`).
 * 4. Apply the rest of the log (`apply-log.ts`).
 * 5. Grade each key as confirmed, unchecked or doubtful (`grade-keys.ts`).
 * @param target where the result will be, for messages
 * @throws ToolError if nothing is left, or the backup cannot be used
 */
export async function salvageState(
  remains: Remains,
  backup: GivenBackup | undefined,
  target: string,
): Promise<SalvagedState> {
  const { fs, members, log, faults, cleanups } = remains;
  const { copies: own, fragments } = await memberCopies(remains);
  const backups = backup ? await backupCopies(remains, backup, own) : [];
  const copies = withoutFalseIndexes([...own, ...backups]);
  await requireSpace(remains, copies, target);
  const cut = await findCutEntries(fs, members, log, faults, cleanups);

  const reconciled = await reconcile(remains, { copies, fragments });
  const start = reconciled ? await startingState(remains, reconciled) : emptyState(remains);
  const attempt = cut && log ? await placeCutEntries(cut, log, start) : { start, cut: undefined };
  const final = await applyLog(remains, attempt);

  const { losses, index } = final;
  const revision = final.replay.store.currentRevision;
  await noteOtherLosses(remains, start, final);
  noteLaterWrites(
    remains,
    { revision, index, claimedIndex: Math.max(0, ...own.map(indexOf)) },
    losses,
  );
  const notes = noteNewerBackup(copies, reconciled, revision, losses);
  if (final.mismatchEntry !== undefined && losses.hasLostChanges) {
    const text = `entry ${final.mismatchEntry} makes it unclear which revisions the loss affects`;
    losses.addChanges('revisions', text, 0);
  }
  const estimatedKeys = reconciled?.estimatedKeys ?? [];
  const grades = gradeKeys(start, final, new Set(estimatedKeys));
  const named = grades.doubtful.length + grades.lost.length;
  if (named > 0 && losses.all.length === 0)
    losses.add('keys', `${counted(named, 'key')} may be wrong`);
  const newest = reconciled?.merged.newest;
  return {
    view: final.view,
    revision,
    grades,
    confirmers: start.confirmers,
    losses,
    used: [...start.used, ...logSources(remains, start.firstLogged, index)],
    uncheckedRevision: start.uncheckedRevision,
    mismatchEntry: final.mismatchEntry,
    mismatchKeys: [...final.mismatchKeys],
    notes,
    estimatedKeys,
    isRevisionKnown: newest !== undefined && !(isBackup(newest) && newest.unproven),
  };
}

/** Fails early if the target's disk has no room even for the rows of the largest copy. */
async function requireSpace(
  remains: Remains,
  copies: readonly Copy[],
  target: string,
): Promise<void> {
  const needed = Math.max(0, ...copies.map(({ bytes }) => bytes));
  const free = (await remains.fs.availableBytes?.(dirname(remains.scratchPath()))) ?? needed;
  if (free >= needed) return;
  const sizes = `${humanizeBytes(free)} are free, and at least ${humanizeBytes(needed)} are needed`;
  throw new ToolError('failed', `the disk of ${target} is too full: ${sizes}`);
}

/** Notes the losses that concern no key: authentication that may have been on, and the v2 store. */
async function noteOtherLosses(
  { members, log }: Remains,
  start: StartingState,
  { losses, replay }: FinalState,
): Promise<void> {
  const lacksBeginning = start.base === undefined && !log?.outline.beginsEmpty;
  if ((lacksBeginning || losses.has('authentication')) && !replay.auth.enabled) {
    losses.add('authentication', 'authentication is off, even if it was on');
  }
  if (members.some(({ hasV2Keys }) => hasV2Keys) || (await LogContents.of(log)).hasV2Writes) {
    losses.add('v2-store', 'the keys of the v2 store are left out');
  }
}

/**
 * Handles a backup that has higher revisions than the result. The merge has left these revisions
 * out, because the backup may be of another history of the cluster. If they seem to be from before
 * a restore, the user has given them up on purpose, and this only returns a note. Otherwise it adds
 * a loss.
 */
function noteNewerBackup(
  copies: readonly Copy[],
  reconciled: Reconciled | undefined,
  revision: number,
  losses: Losses,
): string[] {
  const newer = copies.filter(isBackup).findLast((copy) => copy.revision > revision);
  if (newer === undefined) return [];
  const { newest, disagreements } = reconciled?.merged ?? {};
  const sharesLoggedRows = disagreements?.isRelated(newer, newest?.provedAfter) === true;
  if (newer.unproven !== undefined && !sharesLoggedRows) {
    return [
      `Revisions ${revision + 1} to ${newer.revision} of ${newer.name} are not used: they seem to be from before a restore of this cluster.`,
    ];
  }
  const text = `${newer.name} has changes up to revision ${newer.revision}; "etcdkit backup restore" gives that state`;
  losses.addChanges('later-writes', text, revision);
  return [];
}

/**
 * Says from which members' logs the entries `from` to `to` come, such as `entries 7 to 9 of the
 * log`.
 */
function logSources({ log, members }: Remains, from: number, to: number): string[] {
  const parts =
    log?.parts.filter((part) => Math.max(from, part.firstIndex) <= Math.min(to, part.lastIndex)) ??
    [];
  let first: number | undefined;
  return parts.flatMap((part, at) => {
    if (parts[at - 1]?.log !== part.log) first = Math.max(from, part.firstIndex);
    if (parts[at + 1]?.log === part.log) return [];
    const range = rangeText('entry', 'entries', first ?? from, Math.min(to, part.lastIndex));
    return `${range} of the log${members.length > 1 ? ` in ${part.log.files.directory}` : ''}`;
  });
}

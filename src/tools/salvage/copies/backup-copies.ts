import { ToolError } from '../../../base/tool-error.js';
import { restoreOf, termAt } from '../../../storage/offline/log-coverage.js';
import { hasHash } from '../../../storage/snap/hash-place.js';
import { databasePath } from '../../files/database/database.js';
import { revisionOf } from '../../replay/examination/compare-members.js';
import {
  type ExaminedDatabase,
  examineDatabase,
  isOfOtherCluster,
  withAgreement,
} from '../../replay/examination/examine-database.js';
import type { Remains } from '../context/remains.js';
import { BACKUP, type Copy, indexOf, type LogPosition, wholeCopy } from './copy.js';

/*
 * Turns the backup that the user gave to `salvage --backup` into copies for the merge. The hard
 * part is to decide whether the backup is an earlier state of these members at all. It may be from
 * another cluster, or from before a restore, which numbers the log's entries anew.
 */

/** An older snapshot or database of the same cluster. */
export interface GivenBackup {
  readonly path: string;
  /** What the user calls it. */
  readonly name: string;
  /**
   * The same database with the changes that the backup follower has stored since. These changes
   * have no log indexes, so the file still names the last entry of the full backup.
   */
  readonly extended?: { readonly path: string } | undefined;
}

export interface BackupCopy extends Copy {
  /** Set if the log does not show that the backup is an earlier state of these members. */
  readonly unproven?: UnprovenOrigin | undefined;
  /**
   * Whether this is the full backup with the changes that the backup follower has stored since. Its
   * keys are then up to date, but its users and roles are still those of the full backup.
   */
  readonly isExtended: boolean;
}

interface UnprovenOrigin {
  readonly reason: string;
  /** The last entry that the backup has, if it is an earlier state of these members after all. */
  readonly assumed: LogPosition;
}

/**
 * Returns the full backup, and the same with its stored changes.
 * @param own the copies of the members
 * @throws ToolError if the backup is damaged, is of another cluster, or contradicts the log
 */
export async function backupCopies(
  remains: Remains,
  { path, name, extended }: GivenBackup,
  own: readonly Copy[],
): Promise<BackupCopy[]> {
  const { fs, log, onProgress } = remains;
  const source = { name: `the backup ${name}`, witness: BACKUP, origin: 'backup' } as const;
  const hint = 'name another backup, or leave out --backup';
  const refuse = (phrase: string) =>
    new ToolError('invalid-input', `${source.name} ${phrase}`, { hint });
  const examine = async (file: string): Promise<ExaminedDatabase> => {
    const examined = await examineDatabase(fs, await databasePath(fs, file), onProgress);
    if (examined.fault !== undefined) throw refuse(examined.fault);
    return examined;
  };
  const alone = await examine(path);
  const view = { fs, path: alone.path };
  const compared = await withAgreement(fs, alone, log);
  const unproven = unprovenOriginOf(remains, compared, own, name);
  const refusal = unproven === undefined ? refusalOf(remains, compared, own) : undefined;
  if (refusal !== undefined) throw refuse(refusal);
  const misfit = unproven === undefined ? compared.agreement?.fault : undefined;
  if (misfit !== undefined)
    remains.faults.push(
      `${source.name} is from another history, or was made from a damaged member: ${misfit}`,
    );
  const copy = await wholeCopy(view, unproven ? alone : compared, source);
  const full: BackupCopy = {
    ...copy,
    hasHash: await hasHash(fs, alone.path),
    position: unproven ? undefined : copy.position,
    unproven,
    isExtended: false,
  };
  if (extended === undefined) return [full];
  const later = await examine(extended.path);
  const withChanges = await wholeCopy({ fs, path: later.path }, later, source);
  // `hasHash` is true because the hashes of the backup and of its stored changes were checked when
  // they were read from the directory or bucket of backups.
  return [full, { ...withChanges, hasHash: true, position: undefined, unproven, isExtended: true }];
}

/**
 * Says why a backup may not be an earlier state of these members. Returns undefined if the log
 * confirms some of its rows, or if nothing suggests another history. A restore numbers the entries
 * anew, so the index in a backup from before the restore does not refer to this log.
 */
function unprovenOriginOf(
  remains: Remains,
  examined: ExaminedDatabase,
  own: readonly Copy[],
  name: string,
): UnprovenOrigin | undefined {
  const { agreement, position, fault } = examined;
  const { log } = remains;
  if (position === undefined) return undefined;
  const [index, revision] = [position.appliedIndex, revisionOf(examined)];
  const isInLog = !fault && agreement !== undefined && agreement.uncheckedRevision < revision;
  if (isInLog) return undefined;
  const restore = log && restoreOf(log.outline);
  if (restore !== undefined) {
    const reason = `the member was restored from a snapshot, and nothing proves that it was ${name}`;
    return { reason, assumed: { index: restore, term: 1 } };
  }
  if (isForeign(remains, examined)) return undefined;
  const assumed = { index, term: position.term };
  // A member with a lower index but a higher revision than the backup must have been restored.
  const isRenumbered = (copy: Copy): boolean =>
    copy.condition !== 'diverged' &&
    indexOf(copy) > 0 &&
    indexOf(copy) < index &&
    copy.revision > revision;
  if (own.some(isRenumbered)) return { reason: `${name} is from before a restore`, assumed };
  if (fault !== undefined || agreement?.isUnrelated !== true) return undefined;
  return { reason: `none of the keys in ${name} was written by an entry of this log`, assumed };
}

/**
 * Returns why a backup cannot be used, as a phrase that follows its name; undefined if it can be.
 */
function refusalOf(
  remains: Remains,
  examined: ExaminedDatabase,
  own: readonly Copy[],
): string | undefined {
  const { log } = remains;
  const { position, fault, agreement } = examined;
  if (log === undefined || position === undefined) return undefined;
  const loggedTerm = termAt(log.outline, position.appliedIndex) ?? position.term;
  if (position.term > loggedTerm || isForeign(remains, examined))
    return 'belongs to another cluster';
  // A backup that contradicts the log is still usable in two cases. Its member may have skipped or
  // repeated entries, and the backup then has the state that the member really had. Or a member's
  // database is left too, whose rows the merge can prefer to the backup's wrong ones.
  const isUsable = fault === undefined || agreement?.hasDiverged === true || own.length > 0;
  return isUsable ? undefined : `does not match the log: it ${fault}`;
}

function isForeign({ log, members }: Remains, examined: ExaminedDatabase): boolean {
  const ids = members.flatMap(({ loggedIds }) => loggedIds);
  return log !== undefined && isOfOtherCluster(examined, log, ids);
}

/** Whether a copy is a backup of which it is not known which entries of the log it has. */
export function isUnplacedBackup(copy: Copy): copy is BackupCopy {
  return isBackup(copy) && copy.position === undefined;
}

export function isBackup(copy: Copy): copy is BackupCopy {
  return copy.origin === 'backup';
}

import { ToolError } from '../../../../base/tool-error.js';
import { hasTrailingHash } from '../../../../storage/snap/snapshot-checksum.js';
import { databasePath } from '../../../files/database/database.js';
import { restoreOf, termAt } from '../../../logs/log-coverage.js';
import { revisionOf } from '../../../replay/examination/compare-members.js';
import {
  type ExaminedDatabase,
  examineDatabase,
  isOfOtherCluster,
  withAgreement,
} from '../../../replay/examination/examine-database.js';
import type { Remains } from '../shared/remains.js';
import { BACKUP, type Copy, indexOf, type LogPosition, wholeCopy } from './copy.js';

/** An older snapshot or database of the same cluster. */
export interface GivenBackup {
  readonly path: string;
  /** What the user calls it. */
  readonly name: string;
  /** The same with the changes that are stored after it. They do not advance its last entry. */
  readonly extended?: { readonly path: string } | undefined;
}

export interface BackupCopy extends Copy {
  /** Set if the log does not show that the backup is an earlier state of these members. */
  readonly doubt?: Doubt | undefined;
  /** Whether it has stored changes. Its rows are right, but its users and leases are older. */
  readonly isExtended: boolean;
}

interface Doubt {
  readonly reason: string;
  /** Where the log goes on if the backup is such a state after all. */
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
  const doubt = doubtOf(remains, compared, own, name);
  const refusal = doubt === undefined ? refusalOf(remains, compared, own) : undefined;
  if (refusal !== undefined) throw refuse(refusal);
  const misfit = doubt === undefined ? compared.agreement?.fault : undefined;
  if (misfit !== undefined)
    remains.faults.push(
      `${source.name} is of another history, or was made from a damaged member: ${misfit}`,
    );
  const copy = await wholeCopy(view, doubt ? alone : compared, source);
  const full: BackupCopy = {
    ...copy,
    hasHash: hasTrailingHash((await fs.stat(alone.path))?.size ?? 0),
    position: doubt ? undefined : copy.position,
    doubt,
    isExtended: false,
  };
  if (extended === undefined) return [full];
  const later = await examine(extended.path);
  const withChanges = await wholeCopy({ fs, path: later.path }, later, source);
  // The store has checked the hashes of the backup and of its changes.
  return [full, { ...withChanges, hasHash: true, position: undefined, doubt, isExtended: true }];
}

/** A restore numbers the entries anew, so the index of a backup from before it says nothing. */
function doubtOf(
  remains: Remains,
  examined: ExaminedDatabase,
  own: readonly Copy[],
  name: string,
): Doubt | undefined {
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
  const isRenumbered = (copy: Copy): boolean =>
    copy.condition !== 'slipped' &&
    indexOf(copy) > 0 &&
    indexOf(copy) < index &&
    copy.revision > revision;
  if (own.some(isRenumbered)) return { reason: `${name} is from before a restore`, assumed };
  if (fault !== undefined || agreement?.isUnrelated !== true) return undefined;
  return { reason: `none of the keys in ${name} was written by an entry of this log`, assumed };
}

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
  // A backup shares the slips of its member, and other wrong rows lose against a database.
  const isUsable = fault === undefined || agreement?.hasSlipped === true || own.length > 0;
  return isUsable ? undefined : `does not match the log: it ${fault}`;
}

function isForeign({ log, members }: Remains, examined: ExaminedDatabase): boolean {
  const ids = members.flatMap(({ loggedIds }) => loggedIds);
  return log !== undefined && isOfOtherCluster(examined, log, ids);
}

/** Whether a copy is a backup whose index does not tell where the log goes on. */
export function isUnplacedBackup(copy: Copy): copy is BackupCopy {
  return isBackup(copy) && copy.position === undefined;
}

export function isBackup(copy: Copy): copy is BackupCopy {
  return copy.origin === 'backup';
}

import { differenceOf, joinKeys } from '../../../base/key-join.js';
import { shownKey } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { hasLog } from '../../sources/abilities.js';
import { requireSound } from '../../sources/completeness.js';
import { knownKey, lossesIn, revisionBefore } from '../../sources/gaps.js';
import { lastBackupRevision } from '../../sources/open/stored-history.js';
import { RangeProbe } from '../../sources/range-probe.js';
import { eachKey, type KeySource, keyAt } from '../../sources/source.js';
import type { RevisionRun } from '../touched-keys.js';
import { findLastChange, noChangeError } from './last-change.js';
import type { ChangeSearch } from './user-changes.js';

/*
 * Decides what `undelete KEY --from SOURCE` means when the user names neither a revision nor a
 * time. Usually the source is older than the loss, and its latest state has the keys. But new
 * backups are still made after a loss, so their latest state may already lack the keys. The
 * deletion must then be found in the history of the source, or else the command would restore
 * nothing and report success.
 */

interface Request extends Pick<ChangeSearch, 'source' | 'range' | 'decoding'> {
  /** The source as the user has named it: a file, a directory or a bucket. */
  readonly location: string;
  /** The cluster that is written to. */
  readonly cluster: KeySource;
  /** Whether keys that have changed are reset too. */
  readonly overwrites?: boolean | undefined;
}

/**
 * Returns the deletion to take back, or undefined if the latest state of the source is meant.
 * @throws ToolError if the deletion may lie in revisions that the source lacks, or if the one that
 *   was found may have been made on purpose
 */
export async function findDeletionInBackups(request: Request): Promise<RevisionRun | undefined> {
  const { source, range, location } = request;
  const isEmpty = (await source.count(range)) === 0;
  if (!isEmpty && (await isStateMeant(request))) return undefined;

  const search = { ...request, onlyDeletions: true };
  const deletion = await findLastChange(search);
  if (deletion === undefined) {
    const revisions = await source.revisions();
    const isWhole = revisions.compacted === 0 && lossesIn(revisions).length === 0;
    // No deletion was found. The latest state is used if it has some of the keys, or if the history
    // is complete and so proves that they never existed. Otherwise the deletion may lie in
    // revisions that the source lacks, which is an error.
    if (!isEmpty || isWhole) return undefined;
    await requireSound(source);
    throw await noChangeError(search);
  }

  // The latest state has none of the named keys, so the user can only mean this deletion.
  if (isEmpty) return deletion;
  // A deletion after the latest full backup is taken back too. That backup is from before the
  // deletion, so the user expects to get the keys from it.
  const backedUp = hasLog(source) ? Infinity : await lastBackupRevision(location);
  if (deletion.first > backedUp) return deletion;
  await refuseOldDeletion(deletion, request);
  return undefined;
}

/**
 * Whether the user means a state of the source, by default the latest. That is so if it has keys to restore. It
 * is also so if an earlier run of the same command may have restored them, which shows in revisions
 * that differ from the source's. Otherwise a repeated command would find nothing to do, and go on
 * to take back an older deletion.
 */
export async function isStateMeant(
  {
    source,
    cluster,
    range,
    overwrites,
  }: Pick<Request, 'source' | 'cluster' | 'range' | 'overwrites'>,
  revision?: number,
): Promise<boolean> {
  const pairs = joinKeys(
    eachKey(new RangeProbe(source, range), { range, revision }),
    eachKey(new RangeProbe(cluster, range), { range }),
    'lease',
  );
  for await (const { kind, before: stored, after: present } of pairs) {
    if (stored === undefined) continue;
    if (present === undefined || (overwrites && kind === 'changed')) return true;
    const mayBeRestored =
      stored.createRevision !== present.createRevision ||
      (overwrites && stored.modRevision !== present.modRevision);
    if (mayBeRestored) return true;
  }
  return false;
}

/**
 * Some keys of a prefix were deleted before the latest backup, and the others are still there. That
 * may have been done on purpose long ago, so the keys are named but not restored.
 * @throws ToolError if the cluster lacks one of the deleted keys, or has it with other content
 */
async function refuseOldDeletion({ first, last }: RevisionRun, request: Request): Promise<void> {
  const { source, cluster, range } = request;
  const message = `the cluster has all of these keys that the latest state of ${source.name} has`;
  let hintOfOther: string | undefined;
  for await (const changes of source.changes({ range, from: first, to: last })) {
    for (const change of changes.filter(({ isDelete }) => isDelete)) {
      const { key } = change.keyValue;
      const before = revisionBefore(change);
      const present = await keyAt(cluster, key);
      if (present === undefined) {
        const hint = `deleted earlier: ${shownKey(key)}; --rev ${before} is from before that, and --since selects all deletions in a period`;
        throw new ToolError('failed', message, { hint });
      }
      const deleted = hintOfOther ? undefined : await knownKey(source, key, before);
      if (deleted !== undefined && differenceOf(deleted, present, 'lease'))
        hintOfOther = `${shownKey(key)} was deleted earlier, and exists again with other content; --rev ${before} --overwrite resets it`;
    }
  }
  if (hintOfOther !== undefined) throw new ToolError('failed', message, { hint: hintOfOther });
}

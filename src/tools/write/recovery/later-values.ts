import { keyBytes } from '../../../base/bytes.js';
import { shownKey } from '../../../base/shown-key.js';
import { type KeySource, keysAt } from '../../sources/source.js';
import { isSameCluster } from '../same-cluster.js';
import { DoubtfulChangesError, hasPuts, textOf } from './earlier-runs.js';
import { type Commit, contentOf, readTrail, type TrailChange } from './trail.js';
import { type ChangeSearch, UserChanges } from './user-changes.js';

/*
 * `undelete --from` names backups, but the cluster may still have the deletion in its own history, and
 * with it later values. Nobody wants last night's value by accident. Some want it on purpose, because
 * a bad write came before the deletion. So the user chooses.
 */

interface Request extends ChangeSearch {
  /** The cluster that is written to. */
  readonly cluster: KeySource;
  readonly overwrites?: boolean | undefined;
}

/**
 * @param revision the state of the source whose keys would be written
 * @throws DoubtfulChangesError if the cluster has deleted those keys in a later state
 */
export async function requireNoLaterValues(request: Request, revision: number): Promise<void> {
  const { source, cluster, range } = request;
  if (source.kind === 'cluster') return;
  const { current: end } = await source.revisions();
  const { current, compacted } = await cluster.revisions();
  const span = { from: Math.max(end, compacted) + 1, to: current };
  if (span.from > span.to) return;
  const userChanges = await UserChanges.of({ ...request, source: cluster }, [
    span.from - 1,
    current,
  ]);
  const commits = await readTrail(userChanges, span);
  const later = commits && (await findLaterValue(commits, request, revision));
  if (commits && later === undefined) return;
  if (!(await isSameCluster({ source, target: cluster, scope: range }))) return;
  const message = later
    ? `${shownKey(keyBytes(later.key))} was deleted in ${textOf(later.commit)} with a later value than ${source.name} has`
    : `the cluster has too many changes to tell whether it has later values than ${source.name}`;
  const older = { first: revision + 1, last: current };
  const rest = {
    purpose: 'add after that what only the source has',
    run: older,
    isRest: true,
    flags: ['--keep-existing'],
  };
  throw new DoubtfulChangesError(message, [
    {
      purpose: 'restore the keys as they were deleted',
      run: { first: later?.commit.first ?? span.from, last: current },
      takesDeletions: true,
      isOwnHistory: true,
    },
    // Deletions between the end of the source and the compaction are in neither history.
    ...(compacted > end ? [rest] : []),
    { purpose: 'restore the older values instead', run: older },
  ]);
}

/**
 * A key that the source lacks counts only if it went with one that the source has: in one request, or
 * one by one with no write in between. Otherwise every temporary key would.
 */
async function findLaterValue(
  commits: readonly Commit[],
  { source, decoding, overwrites }: Request,
  revision: number,
): Promise<TrailChange | undefined> {
  const isWanted = (change: TrailChange): boolean =>
    change.after === undefined && (overwrites ? isLastDeletion(change) : !change.later);
  let series = 0;
  const deletions = commits.flatMap((commit) => {
    if (hasPuts(commit) || commit.changes.length > 1) series++;
    const wanted = commit.changes.filter(isWanted);
    return wanted.map((change) => ({ key: keyBytes(change.key), revision, change, series }));
  });
  const withStoredKeys = new Set<number>();
  const newKeys: typeof deletions = [];
  for await (const found of keysAt(source, deletions)) {
    for (const [deletion, stored] of found) {
      const { change } = deletion;
      if (stored === undefined) newKeys.push(deletion);
      else if (contentOf(stored, decoding)?.hash !== change.before?.hash) return change;
      else withStoredKeys.add(deletion.series);
    }
  }
  return newKeys.find((each) => withStoredKeys.has(each.series) && !each.change.before?.lease)
    ?.change;
}

function isLastDeletion(change: TrailChange): boolean {
  for (let { later } = change; later; later = later.later) if (!later.after) return false;
  return true;
}

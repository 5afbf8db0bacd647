import {
  compareWithOutcomes,
  type OutcomeComparison,
} from '../../../member/replay/comparison/compare-with-outcomes.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { RevisionTraces } from '../../../member/replay/outcomes/revision-traces.js';
import { factsOf } from '../../../member/replay/outcomes/stored-facts.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { readDatabase } from '../../files/database/database.js';

/** Number of the backup's last revisions that are searched in the log. */
const SEARCHED_REVISIONS = 256;
/** At most this many candidate entries are tried. Each costs a full comparison with the log. */
const MAX_CANDIDATES = 8;

/**
 * Finds the entry of the log that made the last revision of a backup with stored changes, so that
 * the log can be applied from the next entry on. Stored changes have revisions, but no log indexes.
 * If several entries fit, this returns the first, so that no later write is skipped.
 * `false-indexes.ts` also uses it for a member's database whose stored index is in doubt.
 */
export async function placeInLog(
  backup: DatabaseView,
  log: EntryLog,
): Promise<{ readonly index: number; readonly comparison: OutcomeComparison } | undefined> {
  for (const index of (await candidatesOf(backup, log)).slice(0, MAX_CANDIDATES)) {
    const comparison = await compareWithOutcomes(backup, log, index, { isBackup: true });
    if (comparison.fault === undefined) return { index, comparison };
  }
  return undefined;
}

/**
 * Returns the indexes of the entries that can have made the backup's last revision.
 *
 * Many entries may fit one revision: any revocation of a lease can have deleted a key. So the
 * search goes back from the last revision to an anchor, which is a put that only one entry can have
 * made. From there it goes forward one revision at a time, and considers only entries that come
 * after the first candidate for the previous revision.
 */
async function candidatesOf({ fs, path }: DatabaseView, log: EntryLog): Promise<number[]> {
  const facts = await readDatabase(fs, path, factsOf);
  const first = Math.max(2, facts.revision - SEARCHED_REVISIONS + 1);
  const count = log.outline.runs.reduce((sum, run) => sum + run.lastIndex - run.firstIndex + 1, 0);
  const traces = new RevisionTraces(count, first, facts.revision);
  const indexes: number[] = [];
  await log.entries((entry) =>
    traces.takeRequest(indexes.push(entry.index), loggedRequestOf(entry)),
  );
  await traces.readRows(fs, facts);
  const makers = (revision: number, after = 0): number[] =>
    indexes.filter((index, at) => index > after && traces.canMake(at + 1, revision));
  const isAnchor = (revision: number): boolean =>
    traces.deletedAt(revision) === undefined && makers(revision).length === 1;
  let revision = facts.revision;
  while (revision > first && !isAnchor(revision)) revision -= 1;
  let found = makers(revision);
  // If no entry fits a revision, that revision is taken to be older than the log. `found[0]` is
  // then undefined, so all entries are candidates for the next revision.
  while (revision < facts.revision) found = makers(++revision, found[0]);
  return found;
}

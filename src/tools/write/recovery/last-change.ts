import { shownKey } from '../../../base/shown-key.js';
import type { ToolError } from '../../../base/tool-error.js';
import { selectionText } from '../../kubernetes/objects/last-deletions.js';
import { partsIn } from '../../sources/abilities.js';
import { lossesIn, NoChangeError, spanText } from '../../sources/gaps.js';
import type { KeyChange } from '../../sources/key-history.js';
import { inGrowingWindows } from '../../sources/recent-windows.js';
import type { SourceRange } from '../../sources/source.js';
import type { RevisionRun } from '../touched-keys.js';
import { type ChangeSearch, UserChanges } from './user-changes.js';

/*
 * `revert KEY` and `undelete KEY` need neither a revision nor a time: they mean the last change or
 * the last deletion. This file finds its revision, by reading the history in spans of revisions,
 * the newest span first.
 */

/** The revision of a change, or all revisions of the gap in which it was made. */
type LastChange = RevisionRun & Pick<KeyChange, 'previous'>;

interface SearchLimits {
  /** The last revision that counts. */
  readonly until?: number;
  /** How many backups, logs and gaps are read after the running cluster. */
  readonly maxStoredParts?: number;
}

/** Finds the last change or deletion in a range. Heartbeats and statuses do not count. */
export async function findLastChange(
  search: ChangeSearch,
  { until = Infinity, maxStoredParts = Infinity }: SearchLimits = {},
): Promise<LastChange | undefined> {
  const { source, onlyDeletions } = search;
  const userChanges = await UserChanges.of(search);
  const lastOf = async (changes: readonly KeyChange[]): Promise<KeyChange | undefined> => {
    for (const change of changes.toReversed())
      if (await userChanges.isByUser(change)) return change;
    return undefined;
  };
  let storedParts = 0;
  for await (const { from, to } of inGrowingWindows(source, userChanges.range)) {
    if (from > until) continue;
    if (partsIn(source, to, to)[0]?.isLive === false && ++storedParts > maxStoredParts) break;
    let found: KeyChange | undefined;
    for await (const changes of userChanges.read({ from, to: Math.min(to, until) }, onlyDeletions))
      found = (await lastOf(changes)) ?? found;
    if (found === undefined) continue;
    const { gap, keyValue, previous } = found;
    const { from: first = keyValue.modRevision, to: last = first } = gap ?? {};
    return { first, last, previous };
  }
  return undefined;
}

/** Returns advice for a user who has named one key in vain, and may have meant a prefix. */
export function prefixHint({ rangeEnd }: SourceRange): string | undefined {
  return rangeEnd.length === 0 ? '--prefix takes all keys that begin with it' : undefined;
}

/** @throws ToolError if {@link findLastChange} finds none */
export async function lastChange(search: ChangeSearch): Promise<RevisionRun> {
  const found = await findLastChange(search);
  if (found !== undefined) return { first: found.first, last: found.last };
  throw await noChangeError(search);
}

/** Returns the error for a search that has found nothing, with the likely reasons as its hint. */
export async function noChangeError(search: ChangeSearch): Promise<ToolError> {
  const { source, range, onlyDeletions } = search;
  const revisions = await source.revisions();
  const { compacted } = revisions;
  const gap = lossesIn(revisions).at(-1);
  const subject = search.selection ? `a ${selectionText(search.selection)}` : shownKey(range.key);
  const what = `${onlyDeletions ? 'deletion' : 'change'} of ${subject}`;
  const hints = [
    /^\d[\d.,]*$/.test(String(range.key)) && `"revert --rev ${range.key}" reverts a revision`,
    gap && `the history has a gap at ${spanText(gap)}`,
    prefixHint(range),
    compacted > 0 && '--from reads older changes from backups or a data directory',
  ];
  return new NoChangeError(
    'failed',
    `${source.name} shows no ${what}${compacted > 0 ? ` after revision ${compacted}` : ''}`,
    {
      hint: hints.filter(Boolean).join('; ') || undefined,
    },
  );
}

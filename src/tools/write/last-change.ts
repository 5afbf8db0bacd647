import { prefixRange } from '../../base/key-range.js';
import { shownKey } from '../../base/shown-key.js';
import type { ToolError } from '../../base/tool-error.js';
import { routineOfKey } from '../decoding/routine-changes.js';
import { selectionText } from '../kubernetes/objects/last-deletions.js';
import { Autoscalers } from '../read/autoscalers.js';
import { decodedSides, describeChange } from '../read/describe-change.js';
import { lossesIn, NoChangeError, spanText } from '../sources/gaps.js';
import { type KeyChange, keyHistory } from '../sources/key-history.js';
import { inGrowingWindows } from '../sources/recent-windows.js';
import { selectKeys } from '../sources/selected-objects.js';
import type { SourceChange, SourceRange } from '../sources/source.js';
import type { ChosenChanges, RevisionRun } from './touched-keys.js';

/*
 * `revert KEY` and `undelete KEY` need neither a revision nor a time: they mean the last change or
 * the last deletion. This file finds its revision, by reading the history in spans of revisions,
 * the newest span first.
 */

export type ChangeSearch = Pick<
  ChosenChanges,
  'source' | 'range' | 'selection' | 'onlyDeletions' | 'decoding'
>;

export type LastChange = Pick<ChosenChanges, 'range' | 'runs'>;

/** Finds the last change or deletion in a range. Heartbeats and statuses do not count. */
export async function findLastChange(search: ChangeSearch): Promise<LastChange | undefined> {
  const run = await lastRun(search);
  return run && { range: search.range, runs: [run] };
}

/** Returns advice for a user who has named one key in vain, and may have meant a prefix. */
export function prefixHint({ rangeEnd }: SourceRange): string | undefined {
  return rangeEnd.length === 0 ? '--prefix takes all keys that begin with it' : undefined;
}

/** @throws ToolError if {@link findLastChange} finds none */
export async function lastChange(search: ChangeSearch): Promise<LastChange> {
  const found = await findLastChange(search);
  if (found !== undefined) return found;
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

/** Returns the revision of the last change, or all revisions of the gap in which it was made. */
async function lastRun(search: ChangeSearch): Promise<RevisionRun | undefined> {
  const { source, selection, onlyDeletions, decoding } = search;
  const { selector } = selection ? await selectKeys([{ source }], selection, decoding) : {};
  // Objects of one kind are all in one directory, so the rest of the registry need not be read.
  const [directory, other] = selector?.directories ?? [];
  const prefix = selector && `${selector.prefix}${directory && !other ? `${directory}/` : ''}`;
  const range = prefix === undefined ? search.range : prefixRange(Buffer.from(prefix));
  const isCandidate = ({ isDelete, keyValue }: SourceChange): boolean =>
    (isDelete || !onlyDeletions) &&
    routineOfKey(keyValue.key) === undefined &&
    selector?.matches(keyValue.key) !== false;
  const autoscalers = new Autoscalers(source, search.decoding);
  const lastOf = async (changes: readonly KeyChange[]): Promise<KeyChange | undefined> => {
    for (const change of changes.toReversed()) {
      const sides = decodedSides(change, search.decoding);
      if (describeChange(change, search, sides).routine) continue;
      if (!(await autoscalers.haveMade(change, sides.before?.object, sides.after?.object)))
        return change;
    }
    return undefined;
  };
  for await (const span of inGrowingWindows(source, range)) {
    const keyFilter = (key: Buffer): boolean => routineOfKey(key) === undefined;
    const request = { range, ...span, needsPrevious: true, keyFilter };
    const history = keyHistory(source, request, await source.revisions(), isCandidate);
    let last: SourceChange | undefined;
    for await (const changes of history) last = (await lastOf(changes)) ?? last;
    if (last === undefined) continue;
    const { gap, keyValue } = last;
    return { first: gap?.from ?? keyValue.modRevision, last: gap?.to ?? keyValue.modRevision };
  }
  return undefined;
}

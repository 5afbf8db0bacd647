import { keyBytes } from '../../base/bytes.js';
import { shownKey } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import { lastUninstall } from '../kubernetes/objects/last-uninstall.js';
import type { TimeOptions } from '../sources/time/time-report.js';
import { type ChangeSearch, lastChange } from './last-change.js';
import { runsBetween, type Span, type SpanEnds } from './runs-between.js';
import { type ChosenChanges, findTouchedKeys, type RevisionRun } from './touched-keys.js';

/*
 * Users name what `revert` takes back in several ways, but its plan knows only lists of revisions.
 * This file reads the history to find the revisions that the user means.
 */

export type WantedChanges =
  /** `--rev 4..6` */
  | { readonly kind: 'revisions'; readonly runs: readonly RevisionRun[] }
  /** `--since 10m` or `--start-rev 4`, perhaps with an end */
  | { readonly kind: 'span'; readonly ends: SpanEnds }
  /** A key or an object without a revision or a time, which means its last change. */
  | { readonly kind: 'last-change' }
  /**
   * `--release web` without a start, which means the revisions of its last `helm uninstall`. With
   * `--until` or `--end-rev`, the revisions end there instead of at the end of the uninstall.
   */
  | { readonly kind: 'last-uninstall'; readonly ends: SpanEnds };

interface RevertChoice extends ChangeSearch, Pick<TimeOptions, 'onNotice'> {
  readonly changes: WantedChanges;
}

/** A selected change may have been made on either side of a time that the user has named. */
export class DoubtfulSpanError extends ToolError {
  readonly readings: Span['readings'];

  constructor(key: Buffer, others: number, { readings }: Span) {
    const which = `${shownKey(key)}${others > 0 ? ` and ${others} more` : ''}`;
    super('invalid-argument', `it is not known whether ${which} changed within that time`);
    this.readings = readings;
  }
}

/**
 * Returns the revisions to take back. The range and the selection may be narrower than the ones
 * that were asked for: a release, for example, is limited to the namespace from which it was
 * uninstalled.
 * @throws ToolError if the history has no such change
 */
export async function chooseRevert(
  request: RevertChoice,
): Promise<Pick<ChosenChanges, 'range' | 'runs' | 'selection'> & { isLastChange?: boolean }> {
  const { source, changes, range, selection, decoding } = request;
  switch (changes.kind) {
    case 'revisions':
      return { range, selection, runs: changes.runs };
    case 'span':
      return { range, selection, runs: await certainRuns(request, changes.ends) };
    case 'last-change':
      return { selection, isLastChange: true, ...(await lastChange(request)) };
    case 'last-uninstall': {
      const uninstall = selection && (await lastUninstall(source, selection, decoding));
      if (uninstall === undefined) {
        throw new ToolError('failed', 'the history has no uninstall of this release', {
          hint: '--since reverts its other changes; --from reads backups',
        });
      }
      const last = changes.ends.last ?? uninstall.last;
      const ends = { ...changes.ends, first: uninstall.first, last };
      return {
        range,
        selection: uninstall.selection,
        runs: await certainRuns({ ...request, selection: uninstall.selection }, ends),
      };
    }
  }
}

/**
 * Returns the revisions of a span. Its times may be estimates, which matters only if a selected
 * key has changed in the revisions that are in doubt.
 * @throws DoubtfulSpanError
 */
export async function certainRuns(
  request: Omit<RevertChoice, 'changes'>,
  ends: SpanEnds,
): Promise<RevisionRun[]> {
  const { source, selection, decoding, onNotice } = request;
  const times = { onNotice, decoding, registryPrefix: selection?.registryPrefix };
  const span = await runsBetween(source, ends, times);
  if (span.doubtful.length === 0) return span.runs;
  const chosen = { ...request, runs: span.doubtful };
  const { keys } = await findTouchedKeys(chosen, await source.revisions());
  const [first] = keys.keys();
  if (first === undefined) return span.runs;
  throw new DoubtfulSpanError(keyBytes(first), keys.size - 1, span);
}

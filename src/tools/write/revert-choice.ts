import { ToolError } from '../../base/tool-error.js';
import { lastUninstall } from '../kubernetes/objects/last-uninstall.js';
import type { TimeOptions } from '../sources/time/time-report.js';
import { type ChangeSearch, lastChange } from './last-change.js';
import { runsBetween, type SpanEnds } from './runs-between.js';
import type { ChosenChanges, RevisionRun } from './touched-keys.js';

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

/**
 * Returns the revisions to take back. The range and the selection may be narrower than the ones
 * that were asked for: a release, for example, is limited to the namespace from which it was
 * uninstalled.
 * @throws ToolError if the history has no such change
 */
export async function chooseRevert(
  request: RevertChoice,
): Promise<Pick<ChosenChanges, 'range' | 'runs' | 'selection'>> {
  const { source, changes, range, selection, decoding, onNotice } = request;
  const times = { onNotice, decoding, registryPrefix: selection?.registryPrefix };
  switch (changes.kind) {
    case 'revisions':
      return { range, selection, runs: changes.runs };
    case 'span':
      return { range, selection, runs: await runsBetween(source, changes.ends, times) };
    case 'last-change':
      return { selection, ...(await lastChange(request)) };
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
        runs: await runsBetween(source, ends, times),
      };
    }
  }
}

import { keyBytes } from '../../../base/bytes.js';
import { shownKey } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { lastUninstall } from '../../kubernetes/objects/last-uninstall.js';
import type { TimeOptions } from '../../sources/time/time-report.js';
import { findTouchedKeys, type RevisionRun } from '../touched-keys.js';
import type { WritePolicy } from '../write-policy.js';
import { DoubtfulChangesError } from './earlier-runs.js';
import { lastChange } from './last-change.js';
import type { Recovery } from './recovery-plan.js';
import { unlessRepeated } from './repeated-change.js';
import { requireSamePeriod } from './repeated-period.js';
import { runsBetween, type SpanEnds } from './runs-between.js';
import type { ChangeSearch } from './user-changes.js';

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

interface RevertChoice
  extends ChangeSearch,
    Pick<TimeOptions, 'onNotice'>,
    Pick<WritePolicy, 'takesLeased'> {
  readonly changes: WantedChanges;
}

/**
 * Returns the revisions to take back. The range and the selection may be narrower than the ones
 * that were asked for: a release, for example, is limited to the namespace from which it was
 * uninstalled.
 * @throws ToolError if the history has no such change; DoubtfulChangesError
 */
export async function chooseRevert(
  request: RevertChoice,
): Promise<Extract<Recovery, { kind: 'changes' }>> {
  const { source, changes, range, selection, decoding, onNotice } = request;
  const keys = { kind: 'changes', source, range, selection } as const;
  switch (changes.kind) {
    case 'revisions':
      return { ...keys, runs: changes.runs };
    case 'span': {
      const { since, until, last } = changes.ends;
      const runs = await certainRuns(request, changes.ends);
      // A user who names the last revision has named all that lie before it.
      for (const run of last === undefined ? runs : [])
        await requireSamePeriod(request, { ...run, since, takesNewChanges: until === undefined });
      return { ...keys, runs };
    }
    case 'last-change': {
      const newest = await lastChange(request);
      const { first, last } = await unlessRepeated(request, newest);
      if (last < newest.last)
        onNotice?.(
          `Going on with revision ${last}, which revision ${newest.last} has begun to take back`,
        );
      return { ...keys, isLastChange: true, runs: [{ first, last }] };
    }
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
        ...keys,
        selection: uninstall.selection,
        runs: await certainRuns({ ...request, selection: uninstall.selection }, ends),
      };
    }
  }
}

/**
 * Returns the revisions of a span. Its times may be estimates, which matters only if a selected
 * key has changed in the revisions that are in doubt.
 * @throws DoubtfulChangesError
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
  const which = `${shownKey(keyBytes(first))}${keys.size > 1 ? ` and ${keys.size - 1} more` : ''}`;
  throw new DoubtfulChangesError(`it is not known whether ${which} changed within that time`, [
    { purpose: 'revert only what is certain', run: span.readings.narrow },
    { purpose: 'include what is in doubt', run: span.readings.wide },
  ]);
}

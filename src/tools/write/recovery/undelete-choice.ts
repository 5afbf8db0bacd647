import { isLatest } from '../../../base/recovery-target.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import type { Selection } from '../../decoding/object-selector.js';
import { lastUninstall } from '../../kubernetes/objects/last-uninstall.js';
import { requireLastChanges, requireSound } from '../../sources/completeness.js';
import { gapAround, NoChangeError, requireKnownKey } from '../../sources/gaps.js';
import type { KeySource, SourceRange } from '../../sources/source.js';
import type { SourceState } from '../../sources/source-diff.js';
import type { Moment } from '../../sources/time/moment.js';
import type { TimeOptions, WantedState } from '../../sources/time/time-report.js';
import { isSameCluster } from '../same-cluster.js';
import type { StateOptions } from '../state-plan.js';
import type { RevisionRun } from '../touched-keys.js';
import type { WritePolicy } from '../write-policy.js';
import { certainState } from './certain-state.js';
import { findDeletionInBackups, isStateMeant } from './deletion-in-backups.js';
import { type Series, seriesUpTo } from './deletion-series.js';
import {
  begunRunError,
  DoubtfulChangesError,
  findBegunRun,
  RECENT_REVISIONS,
} from './earlier-runs.js';
import { lastChange, prefixHint } from './last-change.js';
import { requireNoLaterValues } from './later-values.js';
import type { Recovery } from './recovery-plan.js';
import { requireSamePeriod } from './repeated-period.js';
import { certainRuns } from './revert-choice.js';
import type { SpanEnds } from './runs-between.js';
import { readTrail } from './trail.js';
import { UserChanges } from './user-changes.js';

/*
 * Decides what `undelete` and `backup restore` bring back into a cluster. Depending on the flags and on what the source has, that is
 * either what some revisions have deleted, or the keys or objects of one earlier state. Nothing is
 * written here.
 */

interface UndeleteRequest
  extends Pick<TimeOptions, 'onNotice'>,
    Pick<StateOptions, 'objectsIfIn'>,
    WritePolicy {
  readonly source: KeySource;
  /** The cluster that is written to. */
  readonly cluster: KeySource;
  /**
   * The source as the user has named it, if `--from` was given once. If the user names no revision
   * or time, the keys normally come from the latest state of this source. With no `--from`, or with
   * several, the last deletion in the history is taken back instead.
   */
  readonly location: string | undefined;
  readonly range: SourceRange;
  readonly selection: Selection | undefined;
  /** Whether the keys of that latest state are meant even if it is from after their deletion. */
  readonly takesLatestState?: boolean | undefined;
  /** The state that `--rev` or `--time` asks for. */
  readonly wanted: WantedState;
  /**
   * `--since` or `--start-rev`, and `--until`. With a start, the deletions between them are taken back.
   */
  readonly period: Omit<SpanEnds, 'last'>;
  readonly decoding: DecodeOptions;
}

type Undeletion = Recovery & Omit<Series, 'runs'>;

/**
 * Returns the revisions of the period.
 * @throws ShortfallError if a selected key may have been deleted just outside that period
 */
async function runsOfPeriod(request: UndeleteRequest): Promise<RevisionRun[]> {
  try {
    return await certainRuns({ ...request, onlyDeletions: true }, request.period);
  } catch (error) {
    if (!(error instanceof DoubtfulChangesError)) throw error;
    const hint = '--allow-incomplete restores what is in doubt too, and --rev takes one state';
    if (!request.allowsIncomplete)
      requireNoShortfall(
        [{ kind: 'unconfirmed', text: error.message, hint }],
        'nothing was written',
      );
    return error.readings.slice(-1).map(({ run }) => run);
  }
}

/**
 * Reads a source to find out what `undelete` brings back.
 * @throws ToolError if there is no such deletion or state
 */
export async function chooseUndeletion(request: UndeleteRequest): Promise<Undeletion> {
  const { source, wanted, period } = request;
  const chosen = await chooseInSource(request);
  const isNamed = !isLatest(wanted.state) || wanted.moment || period.since || period.first;
  if (!isNamed && !request.takesLatestState) {
    const state = chosen.kind === 'changes' ? (chosen.runs[0]?.first ?? 1) - 1 : chosen.revision;
    await requireNoLaterValues(request, state ?? (await source.revisions()).current);
  }
  return chosen;
}

async function chooseInSource(request: UndeleteRequest): Promise<Undeletion> {
  const { source, range, selection, wanted, period, decoding, objectsIfIn } = request;
  const deletions = { kind: 'changes', source, range, selection, onlyDeletions: true } as const;
  if (period.first) return { ...deletions, runs: await runsOfPeriod(request) };
  if (period.since) {
    const runs = await runsOfPeriod(request);
    for (const run of runs)
      await requireSameAge({ ...request, overwrites: false }, run, period.since);
    return { ...deletions, runs };
  }
  const isStateChosen = !isLatest(wanted.state) || wanted.moment !== undefined;
  if (!isStateChosen) await requireLastChanges(source);
  const needsNoSearch = selection || isStateChosen || request.takesLatestState;
  const last = needsNoSearch ? undefined : await lastDeletion(request);
  if (last) {
    const series = await seriesUpTo(
      { source, range, decoding, overwrites: request.overwrites },
      last,
    );
    return { ...deletions, ...series, isLastChange: true };
  }
  const state = await certainState(source, wanted, request);
  if (wanted.moment) {
    const since = { first: state.revision + 1, last: (await source.revisions()).current };
    await requireSameAge(request, since, wanted.moment);
  }
  if (selection === undefined) {
    await requireKnownKey(source, range, state.revision);
    if (!isStateChosen) await requireSameLatest(state, request);
    if (!request.deletesCreated) await requireKeysToRestore(state, request);
    return { kind: 'state', ...state, range, objectsIfIn };
  }
  const isRelease = (selection.content?.releases.length ?? 0) > 0 && !isStateChosen;
  const uninstall = isRelease ? await lastUninstall(source, selection, decoding) : undefined;
  if (uninstall)
    return {
      kind: 'objects',
      source,
      selection: uninstall.selection,
      revision: uninstall.first - 1,
    };
  if (isRelease && source === request.cluster) {
    throw new ToolError('failed', 'the history has no uninstall of this release', {
      hint: '--rev and --time take a state that had its objects, and --from a backup',
    });
  }
  const revision = wanted.moment ? state.revision : wanted.state.revision;
  return { kind: 'objects', source, selection, revision };
}

/**
 * Backups go on, so their latest state may by now be that of an interrupted run.
 * @throws DoubtfulChangesError
 */
async function requireSameLatest(state: SourceState, request: UndeleteRequest): Promise<void> {
  const { cluster, range, decoding } = request;
  const { current, compacted } = await cluster.revisions();
  const from = Math.max(compacted, current - RECENT_REVISIONS) + 1;
  if (state.source.kind === 'cluster' || state.revision < from || state.revision > current) return;
  if ((await cluster.count(range)) === 0) return;
  const search = { source: cluster, range, decoding };
  const commits = await readTrail(await UserChanges.of(search), { from, to: current });
  const begun = findBegunRun(commits ?? [], search);
  if (begun === undefined || begun.run.first > state.revision) return;
  if (await isSameCluster({ source: state.source, target: cluster, scope: range }))
    throw begunRunError(begun, []);
}

/**
 * An age such as `10m` stands for a later revision when the command is repeated.
 * @throws DoubtfulChangesError
 */
async function requireSameAge(
  request: UndeleteRequest,
  run: RevisionRun,
  since: Moment,
): Promise<void> {
  // Only the history of the cluster itself has the writes of an earlier run.
  if (request.source !== request.cluster) return;
  const search = { ...request, onlyDeletions: !request.overwrites };
  await requireSamePeriod(search, { ...run, since, takesNewChanges: false });
}

/**
 * Like a restore, `undelete` writes no older values in place of the lost newest ones of a store.
 * @throws ToolError
 */
export function requireLatestState(source: KeySource): void {
  const lost = source.shortfalls().find(({ kind }) => kind === 'stale-end');
  if (lost === undefined) return;
  const hint = '"etcdkit backup list" shows the revisions that are left, and --rev chooses one';
  requireNoShortfall([{ ...lost, hint }], `the latest state of ${source.name} cannot be read`);
}

/** Returns undefined if the latest state of the source is meant. */
async function lastDeletion(request: UndeleteRequest): Promise<RevisionRun | undefined> {
  const { source, range, decoding, location } = request;
  if (location === undefined || source === request.cluster)
    return lastChange({ source, range, decoding, onlyDeletions: true });
  // `--from` names another running cluster. Its deletions say nothing about what the target has
  // lost, so its present keys are meant.
  if (source.kind === 'cluster') return undefined;
  return findDeletionInBackups({ ...request, location });
}

/**
 * Refuses a state that has nothing to bring back because the user has made a mistake: a mistyped
 * prefix, or the revision of the deletion itself.
 * @throws NoChangeError
 */
async function requireKeysToRestore(
  { source, revision }: SourceState,
  request: UndeleteRequest,
): Promise<void> {
  const { range, onNotice } = request;
  const count = await source.count(range, revision);
  const revisions = await source.revisions();
  const hasEarlier =
    revision > Math.max(1, revisions.compacted) && !gapAround(revisions, revision - 1);
  if (hasEarlier && (await source.count(range, revision - 1)) > count) {
    const message = `revision ${revision} has itself deleted keys, and its state lacks them`;
    const hint = `--rev ${revision - 1} restores them`;
    if (!(await isStateMeant({ ...request, source }, revision)))
      throw new NoChangeError('failed', message, { hint });
    // The state has keys to restore, as when the last of two deletions is taken back.
    onNotice?.(`Warning: ${message}; ${hint}`);
  }
  if (count > 0) return;
  await requireSound(source);
  const hints = [
    prefixHint(range),
    '"etcdkit history" shows when they were deleted, and --rev takes the revision before; --since selects all deletions in a period',
  ];
  const message = `${source.name} has none of these keys at revision ${revision}`;
  throw new NoChangeError('failed', message, { hint: hints.filter(Boolean).join('\n') });
}

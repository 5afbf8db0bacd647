import { isLatest } from '../../base/recovery-target.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { ToolError } from '../../base/tool-error.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { Selection } from '../decoding/object-selector.js';
import { lastUninstall } from '../kubernetes/objects/last-uninstall.js';
import { requireLastChanges, requireSound } from '../sources/completeness.js';
import { gapAround, NoChangeError, requireKnownKey } from '../sources/gaps.js';
import type { KeySource, SourceRange } from '../sources/source.js';
import type { SourceState } from '../sources/source-diff.js';
import type { TimeOptions, WantedState } from '../sources/time/time-report.js';
import { certainState } from './certain-state.js';
import { findDeletionInBackups, isStateMeant } from './deletion-in-backups.js';
import { lastChange, prefixHint } from './last-change.js';
import { certainRuns, DoubtfulSpanError } from './revert-choice.js';
import type { SpanEnds } from './runs-between.js';
import type { ChosenChanges, RevisionRun } from './touched-keys.js';
import type { Acceptance } from './write-shortfalls.js';

/*
 * Decides what `undelete` brings back. Depending on the flags and on what the source has, that is
 * either what some revisions have deleted, or the keys or objects of one earlier state. Nothing is
 * written here.
 */

interface UndeleteRequest
  extends Pick<TimeOptions, 'onNotice'>,
    Pick<Acceptance, 'allowsIncomplete'> {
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
  /** The state that `--rev` or `--time` asks for. */
  readonly wanted: WantedState;
  /** Whether keys that have changed are reset too. */
  readonly overwrites: boolean;
  /**
   * The times of `--since` and `--until`. With `since`, the deletions between them are taken back.
   */
  readonly period: Pick<SpanEnds, 'since' | 'until'>;
  readonly decoding: DecodeOptions;
}

/** What is brought back. */
export type Undeletion =
  /** What some revisions have deleted. */
  | ({ readonly kind: 'deletions' } & Pick<ChosenChanges, 'range' | 'runs'>)
  /** The keys of a state. */
  | { readonly kind: 'keys'; readonly state: SourceState }
  /** Kubernetes objects. Without a revision, each as it was before its last deletion. */
  | {
      readonly kind: 'objects';
      readonly selection: Selection;
      readonly revision: number | undefined;
    };

/**
 * Returns the revisions of `--since` and `--until`.
 * @throws ShortfallError if a selected key may have been deleted just outside that period
 */
async function runsOfPeriod(request: UndeleteRequest): Promise<RevisionRun[]> {
  try {
    return await certainRuns({ ...request, onlyDeletions: true }, request.period);
  } catch (error) {
    if (!(error instanceof DoubtfulSpanError)) throw error;
    const hint = '--allow-incomplete restores what is in doubt too, and --rev takes one state';
    if (!request.allowsIncomplete)
      requireNoShortfall(
        [{ kind: 'unconfirmed', text: error.message, hint }],
        'nothing was written',
      );
    return [error.readings.wide];
  }
}

/**
 * Reads a source to find out what `undelete` brings back.
 * @throws ToolError if there is no such deletion or state
 */
export async function chooseUndeletion(request: UndeleteRequest): Promise<Undeletion> {
  const { source, range, selection, wanted, period, decoding } = request;
  if (period.since) return { kind: 'deletions', range, runs: await runsOfPeriod(request) };
  const isStateChosen = !isLatest(wanted.state) || wanted.moment !== undefined;
  if (!isStateChosen) await requireLastChanges(source);
  const last = selection || isStateChosen ? undefined : await lastDeletion(request);
  if (last) return last;
  const state = await certainState(source, wanted, request);
  if (selection === undefined) {
    await requireKnownKey(source, range, state.revision);
    await requireKeysToRestore(state, request);
    return { kind: 'keys', state };
  }
  const isRelease = (selection.content?.releases.length ?? 0) > 0 && !isStateChosen;
  const uninstall = isRelease ? await lastUninstall(source, selection, decoding) : undefined;
  if (uninstall)
    return { kind: 'objects', selection: uninstall.selection, revision: uninstall.first - 1 };
  if (isRelease && source === request.cluster) {
    throw new ToolError('failed', 'the history has no uninstall of this release', {
      hint: '--rev and --time take a state that had its objects, and --from a backup',
    });
  }
  const revision = wanted.moment ? state.revision : wanted.state.revision;
  return { kind: 'objects', selection, revision };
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
async function lastDeletion(request: UndeleteRequest): Promise<Undeletion | undefined> {
  const { source, range, decoding, location } = request;
  if (location === undefined || source === request.cluster) {
    const last = await lastChange({ source, range, decoding, onlyDeletions: true });
    return { kind: 'deletions', ...last };
  }
  // `--from` names another running cluster. Its deletions say nothing about what the target has
  // lost, so its present keys are meant.
  if (source.kind === 'cluster') return undefined;
  const found = await findDeletionInBackups({ ...request, location });
  return found.kind === 'latest-state' ? undefined : found;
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

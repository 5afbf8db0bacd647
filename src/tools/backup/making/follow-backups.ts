import { once } from 'node:events';
import { errorMessage } from '../../../base/errors.js';
import { pause } from '../../../base/platform/time/pause.js';
import { requireNoShortfall, type Shortfall } from '../../../base/shortfall.js';
import type { ToolError } from '../../../base/tool-error.js';
import { StoreError } from '../../stores/store.js';
import { Follower } from '../following/follower.js';
import type { FollowerEvent, FollowerOptions } from '../following/follower-options.js';
import type { Manifest } from '../manifest.js';
import { backupOutcome } from '../metrics/backup-metrics.js';
import type { OutcomeRecorder } from '../metrics/outcome-recorder.js';
import type { Pruned } from '../retention/prune.js';
import { NO_WINDOW_WARNING } from '../retention/retention.js';
import { backupShortfalls, drillShortfalls } from './backup-shortfalls.js';
import type { BackupJob } from './job.js';
import { applyRetention, type BackupEvent, type BackupRun, makeBackup } from './make-backup.js';

/*
 * The backup follower itself (`following/follower.ts`) receives and stores changes. This file gives
 * it what it needs besides: full backups, pruning, metrics, warnings that are not repeated, and a
 * time limit for stopping.
 */

/** A warning is not repeated while it is among this many of the latest warnings. */
const REMEMBERED_WARNINGS = 16;
/**
 * How long the work may go on after the signal to stop. Kubernetes kills a pod 30 s after SIGTERM.
 */
const STOP_MILLIS = 25_000;

/** What `backup follow` tells its user. */
export type FollowEvent = FollowerEvent | Extract<BackupEvent, { readonly kind: 'drilled' }>;

export interface FollowJob
  extends Omit<
      FollowerOptions,
      | 'backUp'
      | 'storeFiles'
      | 'windowMillis'
      | 'needsDrill'
      | 'onEvent'
      | 'onOutcome'
      | 'onRestorable'
      | 'onAdopted'
      | 'onResumed'
      | 'onExtending'
    >,
    BackupJob {
  /** Connects to a member for one full backup. */
  readonly connect: () => Pick<BackupRun, 'source'> & { close(): void };
  readonly metrics: OutcomeRecorder;
  readonly onEvent: (event: FollowEvent) => void;
}

/**
 * Stores all changes of a cluster until the signal is aborted, with full backups, retention and
 * metrics. Returns at most {@link STOP_MILLIS} after the signal, even if requests are still open.
 * @throws the errors of {@link Follower.run}; ShortfallError if the store may lack something from
 *   before the signal, or the backup is doubtful or has failed its drill; ToolError if included files are not stored
 */
export async function followBackups(job: FollowJob): Promise<void> {
  const { store, retention, metrics, clock } = job;
  const warn = warnerWithoutRepeats(job);
  const onEvent = (event: BackupEvent): void => {
    if (event.kind === 'warning') warn(event.warning);
    if (event.kind === 'files' || event.kind === 'drilled') job.onEvent(event);
  };
  const report = (error: unknown): void => {
    if (!job.signal.aborted) job.onEvent({ kind: 'problem', problem: errorMessage(error) });
  };
  const tellPruned = (outcomes: readonly Pruned[]): void => {
    for (const { name: backup, action, reason } of outcomes) {
      if (action === 'remove' || action === 'remove-changes')
        job.onEvent({ kind: 'pruned', backup, action, reason });
    }
  };
  // Old backups are removed in the background, because storing changes must not wait for that. One
  // pruning runs at a time. While a further pruning waits for its turn, `due` is the manifest of
  // the latest full backup, which that pruning will use.
  let pruning = Promise.resolve();
  let due: Manifest | undefined;
  const prune = (latest: Manifest): void => {
    if (due === undefined) {
      pruning = pruning.then(() => {
        const manifest = due ?? latest;
        due = undefined;
        return applyRetention(job, manifest, onEvent).then(tellPruned, report);
      });
    }
    due = latest;
  };
  /** The last backup whose outcome is in the metrics. */
  let recorded: string | undefined;
  /** Set while included files are not stored. The changes are stored all the same. */
  let filesFailure: ToolError | undefined;
  let areFilesCheckedAfterSignal = false;
  /** Those of the latest full backup. Its changes are stored all the same. */
  let shortfalls: readonly Shortfall[] = [];
  const noteShortfalls = (manifest: Manifest): void => {
    const known = shortfalls.map(({ text }) => text);
    shortfalls = [...backupShortfalls(manifest, job), ...drillShortfalls(manifest, job)];
    for (const { text } of shortfalls) if (!known.includes(text)) report(text);
  };
  const withoutPruning: BackupJob = { ...job, retention: undefined };
  const follower = new Follower({
    ...job,
    windowMillis: retention?.withinMillis,
    needsDrill: job.drill !== undefined,
    async storeFiles(name, revision) {
      if (job.inclusion === undefined) return;
      areFilesCheckedAfterSignal = false;
      const files = await job.inclusion.store(store, { name, revision });
      const { archive, count, failure, warnings = [] } = files;
      if (archive !== undefined) onEvent({ kind: 'files', archive, count });
      for (const warning of warnings) onEvent({ kind: 'warning', warning });
      if (failure !== undefined && failure.message !== filesFailure?.message) report(failure);
      filesFailure = failure;
      areFilesCheckedAfterSignal = job.signal.aborted;
    },
    async backUp(signal, leftBackup) {
      const { source, close } = job.connect();
      // A last backup, after the signal, has only seconds. A drill must not use them up.
      const drill = job.signal.aborted ? undefined : job.drill;
      const { manifest, laterFailures, files } = await makeBackup(
        { ...withoutPruning, drill },
        {
          signal,
          source,
          leftBackup,
          onEvent,
          record: (outcome) => metrics.record('backup', outcome),
        },
      ).finally(close);
      recorded = manifest.name;
      filesFailure = files?.failure;
      laterFailures.forEach(report);
      noteShortfalls(manifest);
      prune(manifest);
      return manifest;
    },
    // The backup follower has found a newer full backup that another program made. If that program
    // makes all full backups, `backUp` is never called, and old backups must be pruned here
    // instead.
    onAdopted: retention?.withinMillis === undefined ? undefined : prune,
    // The backup follower extends an existing backup. The program that made it may write no
    // metrics, or write them to another file, so the backup is recorded here too.
    onResumed(manifest) {
      if (manifest.name !== recorded)
        metrics.record('backup', backupOutcome(manifest, job.drill !== undefined));
      recorded = manifest.name;
    },
    onExtending: noteShortfalls,
    onRestorable: (period) => metrics.setRestorable(period),
    onOutcome(isUpToDate) {
      const isDoubtful = shortfalls.some(({ kind }) => kind === 'doubtful-data');
      const isSuccess = isUpToDate && filesFailure === undefined && !isDoubtful;
      const times = { endedAt: clock.wallMillis(), durationMillis: undefined };
      metrics.record('follow', { ...times, isSuccess, bytes: undefined });
    },
  });
  const run = async (): Promise<void> => {
    await store.prepare();
    if (retention !== undefined && retention.withinMillis === undefined) warn(NO_WINDOW_WARNING);
    await follower.run().finally(() => pruning);
  };
  const hasEnded = await endsInTime(run(), job).catch((error: unknown) => {
    const lost = follower.unstoredText;
    if (lost !== undefined) job.onEvent({ kind: 'problem', problem: lost });
    throw error;
  });
  const late = `${STOP_MILLIS / 1000} s after the signal`;
  const lost = follower.unstoredText;
  if (!hasEnded && lost !== undefined)
    throw new StoreError(`${lost}: the store has not taken them ${late}`, undefined);
  if (filesFailure !== undefined) throw filesFailure;
  if (!hasEnded && job.inclusion !== undefined && !areFilesCheckedAfterSignal) {
    const message = `the latest included files may not be stored: a request was still open ${late}`;
    throw new StoreError(message, undefined);
  }
  requireNoShortfall([...shortfalls, ...follower.shortfalls]);
}

/** Returns a function that reports a warning, unless the same one was reported recently. */
function warnerWithoutRepeats(job: FollowJob): (warning: string) => void {
  let recent: string[] = [];
  return (warning) => {
    if (recent.includes(warning)) return;
    recent = [warning, ...recent].slice(0, REMEMBERED_WARNINGS);
    job.onEvent({ kind: 'problem', problem: `Warning: ${warning}` });
  };
}

/**
 * Waits for work, but after the signal only for {@link STOP_MILLIS}. Returns whether it has ended.
 */
async function endsInTime(work: Promise<void>, { clock, signal }: FollowJob): Promise<boolean> {
  const ended = new AbortController();
  const timeUp = async (): Promise<boolean> => {
    if (!signal.aborted) await once(signal, 'abort', { signal: ended.signal });
    await pause(STOP_MILLIS, { clock, signal: ended.signal });
    return false;
  };
  return Promise.race([work.then(() => true), timeUp()]).finally(() => ended.abort());
}

import { errorMessage } from '../../base/errors.js';
import { applyRetention, type BackupEvent, type BackupJob, makeBackup } from './make-backup.js';
import type { Manifest } from './manifest.js';
import type { OutcomeRecorder } from './outcome-recorder.js';
import { NO_WINDOW_WARNING } from './retention.js';
import { encryptionWarning } from './run-backup.js';
import { Follower } from './segments/follower.js';
import type { FollowerOptions } from './segments/follower-options.js';

/** A warning is not repeated while it is among this many of the latest. */
const REMEMBERED_WARNINGS = 16;

export interface FollowJob
  extends Omit<
      FollowerOptions,
      'backUp' | 'windowMillis' | 'onOutcome' | 'onRestorable' | 'onAdopted'
    >,
    Pick<BackupJob, 'compression' | 'retention' | 'environment'> {
  /** Connects to a member for one full backup. */
  readonly connect: () => Pick<BackupJob, 'source'> & { close(): void };
  readonly metrics: OutcomeRecorder;
}

/**
 * Stores all changes of a cluster until the signal is aborted, with full backups, retention and
 * metrics.
 * @throws the errors of {@link Follower.run}
 */
export async function followBackups(job: FollowJob): Promise<void> {
  const { store, keys, retention, metrics, clock } = job;
  let warnings: string[] = [];
  const warn = (warning: string | undefined): void => {
    if (warning === undefined || warnings.includes(warning)) return;
    warnings = [warning, ...warnings].slice(0, REMEMBERED_WARNINGS);
    job.onEvent({ kind: 'problem', problem: `Warning: ${warning}` });
  };
  const onEvent = (event: BackupEvent): void => {
    if (event.kind === 'warning') warn(event.warning);
  };
  const report = (error: unknown): void => {
    if (!job.signal.aborted) job.onEvent({ kind: 'problem', problem: errorMessage(error) });
  };
  await store.prepare();
  warn(await encryptionWarning(store, keys));
  if (retention !== undefined && retention.withinMillis === undefined) warn(NO_WINDOW_WARNING);
  // Old backups are removed in the background, one run at a time, because changes must not wait.
  let pruning = Promise.resolve();
  let due: Manifest | undefined;
  const prune = (latest: Manifest): void => {
    if (due === undefined) {
      pruning = pruning.then(() => {
        const manifest = due ?? latest;
        due = undefined;
        return applyRetention({ store, retention, onEvent }, manifest).catch(report);
      });
    }
    due = latest;
  };
  const follower = new Follower({
    ...job,
    windowMillis: retention?.withinMillis,
    async backUp(signal, leftBackup) {
      const { source, close } = job.connect();
      const { manifest, laterFailures } = await makeBackup({
        ...job,
        keys,
        retention: undefined,
        signal,
        source,
        leftBackup,
        onEvent,
        record: (outcome) => metrics.record('backup', outcome),
      }).finally(close);
      laterFailures.forEach(report);
      prune(manifest);
      return manifest;
    },
    // If another program makes all full backups, the window must move on all the same.
    onAdopted: retention?.withinMillis === undefined ? undefined : prune,
    onRestorable: (period) => metrics.setRestorable(period),
    onOutcome(isSuccess) {
      const times = { endedAt: clock.wallMillis(), durationMillis: undefined };
      metrics.record('follow', { ...times, isSuccess, bytes: undefined });
    },
  });
  await follower.run().finally(() => pruning);
}

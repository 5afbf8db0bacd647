import { errorMessage } from '../../../base/errors.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { runOnSchedule, type ScheduledWork } from '../../../base/platform/time/schedule.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import type { SnapshotSource } from '../../files/snapshots/snapshot-source.js';
import { openStoreForWriting } from '../../stores/open-store.js';
import { type BackupStore, unlessRefused } from '../../stores/store.js';
import { backupError } from '../backup-error.js';
import type { Manifest } from '../manifest.js';
import { recordOutcome } from '../metrics/outcome-recorder.js';
import { requireEncryption } from '../plain-backups.js';
import type { StartMember } from '../restore/drill.js';
import { checkedSnapshot, packed } from '../snapshot-stream.js';
import type { TimeClues } from '../snapshot-time.js';
import { backupShortfalls, drillShortfalls } from './backup-shortfalls.js';
import { type BackupJob, type BackupSettings, keysOfContext, openJob } from './job.js';
import { type BackupEvent, type BackupResult, type BackupRun, makeBackup } from './make-backup.js';
import { checkSnapshotFile } from './snapshot-import.js';

/* Full backups for `backup run` and the exported tools: once, on a schedule, or as a stream. */

export { MissingEncryptionError } from '../plain-backups.js';
export { validTags } from '../tags.js';
export type { BackupEvent, BackupSettings, StartMember };

/** An unpacked copy of a snapshot file, which nobody else changes. */
export interface SnapshotFile extends TimeClues {
  readonly path: string;
  /** Makes an error about the copy name the user's file. */
  named(error: unknown): unknown;
}

/** Where snapshots come from. It is closed after each backup, so no connection waits for the next. */
export interface Origin {
  open(): Promise<SnapshotSource | SnapshotFile>;
  close(): void | Promise<void>;
}

/** How the program that asks for backups supplies their snapshots, and hears of them. */
export interface BackupCaller {
  readonly origin: Origin;
  /** Empty if no metrics are written. */
  readonly metricsFile: string;
  /** Runs the steps that have work to undo, and gives them an abort signal. */
  readonly abortable: <T>(steps: (signal: AbortSignal) => Promise<T>) => Promise<T>;
  /** Runs the making of one backup, and gives it a listener for the bytes that have arrived. */
  readonly withProgress: <T>(work: (report: BackupRun['onProgress']) => Promise<T>) => Promise<T>;
  readonly onEvent: (event: BackupEvent, store: BackupStore) => void;
  /** Gets the failures that are not thrown. */
  readonly onProblem: (problem: string) => void;
}

/**
 * Makes one backup, and returns it with the location of its file.
 * @throws also if the backup is stored: ShortfallError, or the error of a later step
 */
export async function backUp(
  settings: BackupSettings,
  caller: BackupCaller,
): Promise<Manifest & { location: string }> {
  const job = await recordingFailure(caller, openJob(settings));
  return caller.abortable(async (signal) => {
    const { manifest, laterFailures } = await backUpFromOrigin(job, caller, signal);
    const shortfalls = [...backupShortfalls(manifest, job), ...drillShortfalls(manifest, job)];
    const thrown = shortfalls.length === 0 ? laterFailures.slice(0, 1) : [];
    for (const error of laterFailures.slice(thrown.length)) caller.onProblem(errorMessage(error));
    requireNoShortfall(shortfalls);
    if (thrown.length > 0) throw thrown[0];
    return { ...manifest, location: job.store.locate(manifest.file.name) };
  });
}

/** Makes backups until it is aborted, and then throws the reason of the signal. */
export async function backUpOnSchedule(
  settings: BackupSettings,
  caller: BackupCaller,
  timing: Pick<ScheduledWork, 'schedule' | 'onFailure'>,
): Promise<void> {
  const job = await recordingFailure(caller, openJob(settings));
  // Each backup checks this itself, but a service that does not start is noticed sooner.
  if (job.keys === undefined) await recordingFailure(caller, requirePlainStore(job));
  const backUpAt = async (due: number, signal: AbortSignal): Promise<void> => {
    // Reopen the store to reload the bucket's credentials, because their file may have changed.
    const store = await recordingFailure(caller, openStoreForWriting(settings.location));
    const { manifest, laterFailures } = await backUpFromOrigin(
      { ...job, store },
      caller,
      signal,
      due,
    );
    const shortfalls = [...backupShortfalls(manifest, job), ...drillShortfalls(manifest, job)];
    for (const { text } of shortfalls) caller.onProblem(text);
    for (const error of laterFailures.map(backupError)) {
      caller.onProblem(`the backup was saved, but a later step failed: ${errorMessage(error)}`);
    }
  };
  const onOverdue = (running: string): void => {
    caller.onProblem(`the backup is still running after ${running}, and the next one is due`);
    void recordFailure(caller);
  };
  await caller.abortable(async (signal) => {
    const work = (due: number): Promise<void> => backUpAt(due, signal);
    await runOnSchedule({ ...timing, clock: nodeClock, signal, work, onOverdue });
    signal.throwIfAborted();
  });
}

interface StreamCaller extends Pick<BackupCaller, 'withProgress'> {
  readonly openMember: () => Promise<SnapshotSource>;
  readonly write: (chunk: Uint8Array) => Promise<void>;
  readonly onWarning: (warning: string) => void;
}

/**
 * Streams a member's snapshot, compressed and optionally encrypted, without a temporary file.
 * @throws at the end, if the snapshot is incomplete or doubtful
 */
export async function streamBackup(
  settings: BackupSettings,
  { openMember, write, withProgress, onWarning }: StreamCaller,
): Promise<void> {
  const keys = (await settings.readKeys()) ?? (await keysOfContext(settings));
  const source = await openMember();
  if (source.warning !== undefined) onWarning(source.warning);
  await withProgress(async (report) => {
    const chunks = packed(checkedSnapshot(source, report), keys, settings.compression);
    for await (const chunk of chunks) await write(chunk);
  });
  const facts = { doubt: source.doubt, omits_v2_keys: source.hasV2Keys || undefined };
  requireNoShortfall(backupShortfalls({ name: 'on standard output', ...facts }, settings));
}

/** A store that fails now is left to the backups, which are retried. */
async function requirePlainStore(job: BackupJob): Promise<void> {
  const files = await job.store.list().catch(unlessRefused);
  await requireEncryption(job, files ?? [], nodeClock);
}

function backUpFromOrigin(
  job: BackupJob,
  caller: BackupCaller,
  signal: AbortSignal,
  due?: number,
): Promise<BackupResult> {
  const run: BackupRun = {
    due,
    signal,
    async source() {
      const opened = await caller.origin.open();
      if (!('path' in opened)) return opened;
      return checkSnapshotFile(opened.path, opened).catch((error: unknown) => {
        throw opened.named(error);
      });
    },
    onEvent: (event) => caller.onEvent(event, job.store),
    record: (outcome) => recordOutcome(caller.metricsFile, 'backup', outcome),
  };
  return caller
    .withProgress((onProgress) => makeBackup(job, { ...run, onProgress }))
    .finally(() => caller.origin.close());
}

/** Waits for a step without which there is no backup, so that the metrics show its failure too. */
function recordingFailure<T>(caller: BackupCaller, step: Promise<T>): Promise<T> {
  return step.catch(async (error: unknown) => {
    await recordFailure(caller);
    throw error;
  });
}

/** If this fails too, it is only mentioned, so that the run ends with the error of the backup. */
async function recordFailure({ metricsFile, onProblem }: BackupCaller): Promise<void> {
  await recordOutcome(metricsFile, 'backup', undefined).catch((refusal: unknown) => {
    onProblem(`the metrics are not written: ${errorMessage(refusal)}`);
  });
}

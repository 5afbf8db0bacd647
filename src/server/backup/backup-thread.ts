import { Worker } from 'node:worker_threads';
import { errorMessage } from '../../base/errors.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { DueBackup } from '../../tools/backup/making/due-backup.js';
import type { SnapshotPart } from '../../tools/files/snapshots/snapshot-source.js';
import type {
  BackupThreadAnswer,
  BackupThreadMessage,
  BackupThreadSettings,
} from './thread-messages.js';

/**
 * Size of the snapshot parts that are sent to the thread. Smaller parts would need more messages.
 */
const PART_BYTES = 1024 * 1024;
/** How long a backup that was aborted may take to remove its files. */
const ABORT_MILLIS = 5000;

export interface ThreadedBackup extends Omit<DueBackup, 'startMember'> {
  /** URL of the program that the thread runs. */
  readonly program: URL;
  readonly clock: Clock;
}

/**
 * Runs makeDueBackup on a worker thread.
 * @throws Error with the reason why the backup failed
 */
export async function backUpOnThread(options: ThreadedBackup): Promise<void> {
  const { program, clock, config, due, signal, report } = options;
  const { snapshot, ...facts } = options.source;
  const settings: BackupThreadSettings = { config, due, facts };
  const worker = new Worker(program, { workerData: settings, name: 'backup' });
  const answer = (message: BackupThreadAnswer): void => worker.postMessage(message);
  let parts: AsyncGenerator<SnapshotPart> | undefined;
  const send = async (): Promise<void> => {
    parts ??= joined(snapshot(signal));
    try {
      const { value, done } = await parts.next();
      answer({ kind: 'part', part: done === true ? undefined : value });
    } catch (error) {
      answer({ kind: 'failed', reason: errorMessage(error) });
    }
  };
  let limit: Timer | undefined;
  const abort = (): void => {
    answer({ kind: 'abort' });
    limit = clock.setTimer(ABORT_MILLIS, () => void worker.terminate());
  };
  signal.addEventListener('abort', abort, { once: true });
  try {
    await new Promise<void>((resolve, reject) => {
      worker.on('message', (message: BackupThreadMessage) => {
        if (message.kind === 'next') void send();
        else if (message.kind === 'report') report(message.report);
        else if (message.kind === 'done') resolve();
        else reject(new Error(message.reason));
      });
      worker.on('error', reject);
      worker.on('exit', () => reject(new Error('the thread of the backup ended')));
      if (signal.aborted) abort();
    });
  } finally {
    signal.removeEventListener('abort', abort);
    limit?.cancel();
    await parts?.return(undefined);
    await worker.terminate();
  }
}

/**
 * Joins small parts. Each result has its own memory, because sending an array to a thread copies
 * its whole underlying buffer.
 */
async function* joined(parts: AsyncIterable<SnapshotPart>): AsyncGenerator<SnapshotPart> {
  let waiting: Uint8Array[] = [];
  let bytes = 0;
  let last = 0;
  for await (const { blob, remainingBytes } of parts) {
    waiting.push(blob);
    bytes += blob.length;
    last = remainingBytes;
    if (bytes < PART_BYTES) continue;
    yield { blob: concat(waiting, bytes), remainingBytes };
    waiting = [];
    bytes = 0;
  }
  if (bytes > 0) yield { blob: concat(waiting, bytes), remainingBytes: last };
}

function concat(chunks: readonly Uint8Array[], bytes: number): Uint8Array {
  const whole = new Uint8Array(bytes);
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole;
}

/*
 * The program of the thread that makes a backup. On the main thread, the checks, the compression
 * and the drill would delay requests.
 */

import { parentPort, workerData } from 'node:worker_threads';
import { offerNativeCrc32c } from '../base/crc32c.js';
import { failureText } from '../base/platform/files/file-error-text.js';
import { loadNativeCrc32c } from '../base/platform/process/native-crc32c.js';
import { makeDueBackup } from '../tools/backup/making/due-backup.js';
import type { SnapshotPart } from '../tools/files/snapshots/snapshot-source.js';
import type {
  BackupThreadAnswer,
  BackupThreadMessage,
  BackupThreadSettings,
} from './backup/thread-messages.js';

const tell = (message: BackupThreadMessage): void => parentPort?.postMessage(message);
const aborted = new AbortController();
let answered: ((answer: BackupThreadAnswer) => void) | undefined;

parentPort?.on('message', (answer: BackupThreadAnswer) => {
  if (answer.kind === 'abort') aborted.abort(new Error('the backup was aborted'));
  answered?.(answer);
});

/** Fetches the snapshot from the server, part by part. */
async function* snapshot(): AsyncGenerator<SnapshotPart> {
  for (;;) {
    const answer = await new Promise<BackupThreadAnswer>((resolve) => {
      answered = resolve;
      tell({ kind: 'next' });
    });
    aborted.signal.throwIfAborted();
    if (answer.kind === 'failed') throw new Error(answer.reason);
    if (answer.kind !== 'part' || answer.part === undefined) return;
    yield answer.part;
  }
}

offerNativeCrc32c(loadNativeCrc32c);
const { config, facts, due }: BackupThreadSettings = workerData;
makeDueBackup({
  config,
  due,
  source: { ...facts, snapshot },
  signal: aborted.signal,
  async startMember(directory, flags) {
    const { startPrivateServer } = await import('./private-server.js');
    return startPrivateServer(directory, flags);
  },
  report: (report) => tell({ kind: 'report', report }),
}).then(
  () => tell({ kind: 'done' }),
  (error: unknown) => tell({ kind: 'failed', reason: failureText(error) }),
);

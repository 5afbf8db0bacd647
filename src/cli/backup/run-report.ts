import { counted } from '../../base/counted.js';
import { errorMessage } from '../../base/errors.js';
import { formatGoMillis, humanizeBytes } from '../../base/go-format.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { BackupCaller, BackupEvent } from '../../tools/backup/making/back-up.js';
import type { BackupStore } from '../../tools/stores/store.js';
import { CommandFailure } from '../exit.js';
import { ProgressLine } from '../terminal/progress-line.js';
import type { Terminal } from '../terminal/terminal.js';
import { backupFailure } from './backup-failure.js';

/* What `backup run` and `backup follow` print about their full backups. */

const DATE_SOURCES = {
  flag: 'by --taken-at',
  manifest: 'like the backup that it is a copy of',
  leases: "by Kubernetes' last heartbeat in it, or the backup before it",
  'file-time': 'by the time of the file; the snapshot may be older',
  arrival: 'by its arrival; the snapshot may be older',
};

export function backupPrinter(
  terminal: Terminal,
  isJson: boolean,
  isQuiet: boolean,
): Pick<BackupCaller, 'withProgress' | 'onEvent' | 'onProblem'> {
  let progress: ProgressLine | undefined;
  return {
    withProgress(work) {
      progress = new ProgressLine(terminal, nodeClock, 'fetching snapshot');
      const report = (done: number, total: number): void => progress?.update(done, total);
      return work(isJson ? undefined : report).finally(() => progress?.end());
    },
    onEvent(event, store) {
      if (event.kind === 'saved') progress?.end();
      if (event.kind === 'warning') terminal.error(eventText(event, store));
      else if (isJson && 'manifest' in event) terminal.out(`${JSON.stringify(event.manifest)}\n`);
      else if (!isJson && !isQuiet) terminal.out(eventText(event, store));
    },
    onProblem: (problem) => terminal.error(`${problem}\n`),
  };
}

export function eventText(event: BackupEvent, store: BackupStore): string {
  switch (event.kind) {
    case 'saved': {
      const { file, revision, keys, imported, startedAt } = event.manifest;
      const facts = `revision ${revision}, ${counted(keys, 'key')}, ${humanizeBytes(file.bytes)}`;
      const dated = imported && `It is dated ${startedAt}, ${DATE_SOURCES[imported.dated_by]}\n`;
      return `Backup saved at ${store.locate(file.name)} (${facts})\n${dated ?? ''}`;
    }
    case 'present':
      return `This snapshot is already stored at ${store.locate(event.manifest.file.name)}\n`;
    case 'files':
      return `Stored ${counted(event.count, 'file')} of ${event.archive.node} with the backup ${event.archive.backup}\n`;
    case 'removed':
      return `Removed ${counted(event.count, 'old backup')}\n`;
    case 'warning':
      return `Warning: ${event.warning}\n`;
  }
}

/** Returns the lines about a scheduled backup that has failed. */
export function retryText(error: unknown, retryMillis: number | undefined): string {
  const next = retryMillis === undefined ? 'as scheduled' : `in ${formatGoMillis(retryMillis)}`;
  const failure = backupFailure(error);
  const hint = failure instanceof CommandFailure && failure.hint ? `${failure.hint}\n` : '';
  return `the backup failed: ${errorMessage(failure)}; the next attempt is ${next}\n${hint}`;
}

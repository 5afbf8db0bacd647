import { counted } from '../../base/counted.js';
import { errorMessage } from '../../base/errors.js';
import { formatGoMillis, humanizeBytes } from '../../base/go-format.js';
import { listText } from '../../base/list-text.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { printableMessage } from '../../base/shown-key.js';
import type { BackupCaller, BackupEvent } from '../../tools/backup/making/back-up.js';
import type { BackupStore } from '../../tools/stores/store.js';
import { CommandFailure } from '../exit.js';
import { ProgressLine } from '../terminal/progress-line.js';
import type { Terminal } from '../terminal/terminal.js';
import { backupFailure } from './backup-failure.js';
import { isNodeCheck, nodeAdvice, nodeNotes } from './drill-report.js';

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
      if (event.kind === 'drilled') terminal.error(drillRemarks(event, isQuiet));
    },
    onProblem: (problem) => terminal.error(`${problem}\n`),
  };
}

export function eventText(event: BackupEvent, store: BackupStore): string {
  return printableMessage(sentenceOf(event, store));
}

function sentenceOf(event: BackupEvent, store: BackupStore): string {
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
    case 'drilled':
      return passedDrillText(event);
    case 'removed':
      return `Removed ${counted(event.count, 'old backup')}\n`;
    case 'warning':
      return `Warning: ${event.warning}\n`;
  }
}

type Drilled = Extract<BackupEvent, { readonly kind: 'drilled' }>;

/** Says what a drill has proved. A failure is a shortfall, and is printed as one. */
function passedDrillText({ verification, checks }: Drilled): string {
  if (verification.drilledAt === undefined) return '';
  const proofs = [
    'the data restores',
    ...checks.filter(isNodeCheck).map(({ node }) => `${node} has the files to start`),
    'the store has the bytes that were sent',
  ];
  const limit = verification.before_encryption
    ? 'Only "backup verify --drill" with the decryption key proves that someone has that key\n'
    : '';
  return `Drill passed: ${listText(proofs)}\n${limit}`;
}

/** Returns what goes to standard error: what a drill has not checked, and how to repair a node. */
export function drillRemarks({ checks, notes }: Drilled, isQuiet: boolean): string {
  const nodes = checks.filter(isNodeCheck).filter(({ state }) => !isQuiet || state !== 'sound');
  const remarks = isQuiet ? [] : [...notes, ...nodes.flatMap(nodeNotes)];
  return [...remarks.map((note) => `Note: ${note}\n`), ...nodes.flatMap(nodeAdvice)].join('');
}

/** Returns the lines about a scheduled backup that has failed. */
export function retryText(error: unknown, retryMillis: number | undefined): string {
  const next = retryMillis === undefined ? 'as scheduled' : `in ${formatGoMillis(retryMillis)}`;
  const failure = backupFailure(error);
  const hint = failure instanceof CommandFailure && failure.hint ? `${failure.hint}\n` : '';
  return `the backup failed: ${errorMessage(failure)}; the next attempt is ${next}\n${hint}`;
}

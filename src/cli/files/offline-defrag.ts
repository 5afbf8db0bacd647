import { type DatabaseSize, defragmentedFields, sizeFields } from '../../base/database-size.js';
import { goErrorText } from '../../base/platform/files/file-error-text.js';
import { FileLockError } from '../../base/platform/locks/file-lock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { defragmentDataDirectory, memberDatabase } from '../../tools/files/members/defragment.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { ProgressLine } from '../terminal/progress-line.js';
import type { Terminal } from '../terminal/terminal.js';
import { consoleLine, ToolLogger } from '../terminal/tool-log.js';

/** If etcdutl cannot lock the database, it panics, and a Go program that panics exits with 2. */
const EXIT_LOCKED = 2;

export interface OfflineDefragOptions {
  readonly dataDirectory: string;
  readonly lockTimeoutMillis: number;
  /** Whether to log in columns like etcdutl, not in JSON lines. */
  readonly logsColumns: boolean;
}

/**
 * Runs `defrag --data-dir`, which defragments the database of a stopped member, with the log lines
 * and exit codes of etcdutl.
 * @throws CommandFailure
 */
export async function defragOffline(
  terminal: Terminal,
  { dataDirectory, lockTimeoutMillis, logsColumns }: OfflineDefragOptions,
): Promise<void> {
  const encoder = logsColumns ? [consoleLine] : [];
  const caller = 'offline/defragment.ts';
  const logger = new ToolLogger(terminal, 'info', undefined, caller, ...encoder);
  const progress = new ProgressLine(terminal, nodeClock, 'defragmenting');
  const started = nodeClock.monotonicMillis();
  try {
    const { path } = await memberDatabase(dataDirectory);
    let before: DatabaseSize = { allocated: 0, inUse: 0 };
    const after = await defragmentDataDirectory(dataDirectory, {
      lockTimeoutMillis,
      onStart(size) {
        before = size;
        logger.info('defragmenting', { path, ...sizeFields(size) });
      },
      onProgress: (read, total) => progress.update(read, total),
    });
    const millis = nodeClock.monotonicMillis() - started;
    const fields = defragmentedFields(path, before, after, millis);
    logger.info('finished defragmenting directory', fields);
  } catch (error) {
    const exitCode = error instanceof FileLockError ? EXIT_LOCKED : ExitCode.Error;
    const message = `Failed to defragment etcd data[${dataDirectory}] (${goErrorText(error)})`;
    throw new CommandFailure(exitCode, message, { cause: error });
  } finally {
    progress.end();
  }
}

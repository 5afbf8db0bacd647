import { TextError } from '../../base/decode-text.js';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Client } from '../../client/client.js';
import type { WritePlan } from '../../tools/write/apply-plan.js';
import { RecordError } from '../../tools/write/import/field-values.js';
import { readRecords } from '../../tools/write/import/read-records.js';
import type { RecordOptions, RecordWrite } from '../../tools/write/import/record-decoder.js';
import { type ImportOptions, planImport } from '../../tools/write/import-plan.js';
import { fileText } from '../../tools/write/recovery/origin.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { Terminal } from '../terminal/terminal.js';
import { withRepeatableInput } from './repeatable-input.js';
import { runWrite } from './write-keys.js';

/*
 * Turns a file of keys into a plan of writes, for `import` and `exec --seed`. The file is read
 * twice: once to check all of it, so that a fault in its last line leaves the cluster unchanged,
 * and once to write.
 */

/** The path that stands for stdin. */
const STDIN = '-';

/**
 * Checks a file of records, or stdin, and runs `work` with the plan to write them.
 * @throws CommandFailure, ToolError
 */
export function withImportPlan(
  path: string,
  terminal: Terminal,
  options: RecordOptions & Omit<ImportOptions, 'read'>,
  work: (plan: WritePlan) => Promise<void>,
): Promise<void> {
  const warn = (message: string): void => terminal.error(`Warning: ${message}\n`);
  return withRepeatableInput(path, terminal, async (open) => {
    const read = (isCheck: boolean) =>
      recordsOf(path, open(), isCheck ? { ...options, warn } : options);
    await work(await planImport({ ...options, read }));
  });
}

/** Prints the first line of a plan, which only a dry run shows. */
export async function tellFileOrigin(path: string, terminal: Terminal): Promise<void> {
  const name = path === STDIN ? 'stdin' : await fileText(path, nodeClock.wallMillis());
  terminal.error(`From ${name}.\n`);
}

/** Imports a file into a new cluster, which has none of the file's leases. */
export function seedKeys(path: string, client: Client, terminal: Terminal): Promise<void> {
  return withImportPlan(path, terminal, {}, async (plan) => {
    const report = await runWrite(plan, { client, terminal, lostLeases: 'drop' });
    report.requireComplete();
  });
}

/** Reads the records of a file, and puts its name into the errors. */
async function* recordsOf(
  path: string,
  chunks: AsyncIterable<Buffer>,
  options: RecordOptions,
): AsyncGenerator<RecordWrite[]> {
  try {
    yield* readRecords(chunks, options);
  } catch (error) {
    if (error instanceof RecordError || error instanceof TextError) {
      const name = path === STDIN ? 'stdin' : path;
      const separator = error.message.startsWith('line ') ? ',' : ':';
      throw new CommandFailure(ExitCode.InvalidInput, `${name}${separator} ${error.message}`);
    }
    if (!isSystemError(error)) throw error;
    throw fileFailure(error.syscall ?? 'open', path, error);
  }
}

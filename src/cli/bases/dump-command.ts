import type { Flags, NoFlags } from '../../base/flags/declaration.js';
import { isErrno } from '../../base/platform/errno.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { argumentsOf } from '../sources/member-flags.js';
import { DatabaseCommand } from './database-command.js';

/** Lines are written together up to this many characters. */
const BATCH_LENGTH = 64 * 1024;

/**
 * Base of the `dump-db` commands, which print the contents of a database file as etcd's tool
 * etcd-dump-db does. Their formats are `simple`, and `json` with one object per line.
 */
export abstract class DumpCommand<
  Declared extends Flags = NoFlags,
> extends DatabaseCommand<Declared> {
  /**
   * Returns the arguments, of which the first is the database or its data directory.
   * @throws CommandFailure with etcd-dump-db's message
   */
  protected async requireArguments(
    input: Parameters<typeof argumentsOf>[0],
    count: number,
    text: string,
  ): Promise<readonly string[]> {
    const positionals = argumentsOf(input);
    if (positionals.length >= count)
      return [...(await this.openMembers(positionals.slice(0, 1))), ...positionals.slice(1)];
    const message = `Must provide ${text} (got [${positionals.join(' ')}])`;
    throw new CommandFailure(ExitCode.Error, message);
  }

  /** Writes lines in batches. Waits when the reader of stdout is slow. */
  protected async writeLines(lines: AsyncIterable<string>): Promise<void> {
    let waiting = '';
    try {
      for await (const line of lines) {
        waiting += `${line}\n`;
        if (waiting.length < BATCH_LENGTH) continue;
        await this.write(waiting);
        waiting = '';
      }
    } finally {
      await this.write(waiting);
    }
  }

  /** Runs `work` and replaces the error for a missing file by etcd-dump-db's message. */
  protected async dumping(path: string, work: () => Promise<void>): Promise<void> {
    await this.reading('reading', async () => {
      try {
        await work();
      } catch (error) {
        if (!isErrno(error, 'ENOENT')) throw error;
        throw new CommandFailure(ExitCode.Error, `"${path}" does not exist`, { cause: error });
      }
    });
  }
}

import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { copyCompacted } from '../../tools/files/bbolt/compact-copy.js';

const FLAGS = {
  output: valueFlag('string', '', '', { short: 'o' }),
  'tx-max-size': valueFlag('int', '65536', ''),
  'no-sync': boolFlag(''),
};

/**
 * `bbolt compact`: copies a database file without its free pages. It stands in for the same command
 * of bbolt, etcd's storage engine. bbolt's flags `--tx-max-size` and `--no-sync` are accepted but
 * have no effect, because the copy is written in one pass.
 */
export default class BboltCompact extends BboltCommand<typeof FLAGS> {
  static override summary = 'Writes a copy of a file without its unused space';
  static override usage = 'bbolt compact [options] -o <dst-bbolt-file> <src-bbolt-file>';
  static override examples = ['<%= config.bin %> bbolt compact -o smaller.db backup.db'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { positionals, flags, given } = input;
    this.requireAtLeast(positionals, 1);
    if (!given.has('output')) throw failure('required flag(s) "output" not set');
    const [path = ''] = positionals;
    const { output } = flags;
    if (output === '') throw failure('output file required');
    // Refuse an existing output file. bbolt's own command would add the rows to that database.
    if ((await nodeFs.stat(output)) !== undefined) throw failure(`${output} already exists`);
    const [before, after] = await this.reading('copying', () =>
      this.withFile(path, async (file) => {
        const size = (await nodeFs.stat(path))?.size ?? file.bytes;
        return [size, await copyCompacted(nodeFs, file, output)] as const;
      }),
    );
    const gain = (before / after).toFixed(2);
    await this.write(`${before} -> ${after} bytes (gain=${gain}x)\n`);
  }
}

function failure(message: string): CommandFailure {
  return new CommandFailure(ExitCode.Error, message);
}

import { argumentBytes } from '../../base/argument-bytes.js';
import { valueFlag } from '../../base/flags/declaration.js';
import { quoteGo } from '../../base/go-format.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { formatBytes, formatFlag } from '../../cli/files/byte-format.js';

const FLAGS = {
  'parse-format': valueFlag(
    'string',
    'ascii-encoded',
    'how the key is written on the command line: ascii-encoded|hex',
  ),
  format: formatFlag('how to print the value: MODES'),
};

/**
 * `bbolt get`: prints one value from a bucket (a table) of a database file. It stands in for the
 * same command of bbolt, etcd's storage engine.
 */
export default class BboltGet extends BboltCommand<typeof FLAGS> {
  static override summary = 'Prints the value that a bucket holds for a key';
  static override usage = 'bbolt get PATH [BUCKET..] KEY';
  static override examples = ['<%= config.bin %> bbolt get backup.db meta consistent_index'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { positionals, flags } = input;
    this.requireAtLeast(positionals, 3);
    const [path = '', ...names] = positionals;
    const key = parseKey(names.pop() ?? '', flags['parse-format']);
    await this.withFile(path, async (file) => {
      const value = await file.get(await this.bucketAt(file, names), key);
      if (value === undefined) {
        const text = `Error key not found for key: ${quoteGo(key)} hex: "${key.toString('hex')}"`;
        throw new CommandFailure(ExitCode.Error, text);
      }
      await this.write(Buffer.concat([formatBytes(value, flags.format), Buffer.from('\n')]));
    });
  }
}

/** @throws CommandFailure */
function parseKey(text: string, format: string): Buffer {
  if (format !== 'ascii-encoded' && format !== 'hex') {
    throw new CommandFailure(ExitCode.Error, `parseBytes: unsupported format: ${format}`);
  }
  if (format === 'hex' && !/^(?:[0-9a-f]{2})*$/i.test(text)) {
    throw new CommandFailure(ExitCode.Error, `${quoteGo(argumentBytes(text))} is not hexadecimal`);
  }
  const key = format === 'hex' ? Buffer.from(text, 'hex') : argumentBytes(text);
  if (key.length === 0) throw new CommandFailure(ExitCode.Error, 'key is required: key required');
  return key;
}

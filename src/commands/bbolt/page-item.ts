import { errorMessage } from '../../base/errors.js';
import { boolFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand, pageNumbers } from '../../cli/bases/bbolt-command.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { formatBytes, formatFlag } from '../../cli/files/byte-format.js';
import { leafItem } from '../../tools/files/bbolt/leaf-item.js';

const FLAGS = {
  'key-only': boolFlag('leave out the value'),
  'value-only': boolFlag('leave out the key'),
  format: formatFlag('how to print the key and the value: MODES'),
};

/**
 * `bbolt page-item`: prints one row of a leaf page of a database file. It stands in for the same
 * command of bbolt, etcd's storage engine.
 */
export default class BboltPageItem extends BboltCommand<typeof FLAGS> {
  static override summary = 'Prints one key of a leaf page and its value';
  static override usage = 'bbolt page-item [options] <bbolt-file> pageid itemid';
  static override examples = ['<%= config.bin %> bbolt page-item backup.db 3 0'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { positionals, flags } = input;
    this.requireExactly(positionals, 3);
    const [path = '', ...texts] = positionals;
    const [id = 0, index = 0] = pageNumbers(texts);
    if (flags['key-only'] && flags['value-only']) {
      const text = 'the --key-only or --value-only flag may be set, but not both';
      throw new CommandFailure(ExitCode.Error, text);
    }
    const { key, value } = await this.withFile(path, (file) =>
      leafItem(file, id, index).catch((error) => {
        throw new CommandFailure(ExitCode.Error, errorMessage(error), { cause: error });
      }),
    );
    const parts = [...(flags['value-only'] ? [] : [key]), ...(flags['key-only'] ? [] : [value])];
    for (const part of parts) {
      await this.write(Buffer.concat([formatBytes(part, flags.format), Buffer.from('\n')]));
    }
  }
}

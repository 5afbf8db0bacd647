import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';
import { formatBytes, formatFlag } from '../../cli/files/byte-format.js';

const FLAGS = { format: formatFlag('how to print the keys: MODES', 'f') };
const NEWLINE = Buffer.from('\n');

/**
 * `bbolt keys`: lists the keys in a bucket (a table) of a database file. It stands in for the same
 * command of bbolt, etcd's storage engine.
 */
export default class BboltKeys extends BboltCommand<typeof FLAGS> {
  static override summary = 'Lists the keys of a bucket';
  static override usage = 'bbolt keys <bbolt-file> <buckets>';
  static override examples = ['<%= config.bin %> bbolt keys backup.db meta'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { positionals, flags } = input;
    this.requireAtLeast(positionals, 2);
    const [path = '', ...names] = positionals;
    await this.withFile(path, async (file) => {
      const bucket = await this.bucketAt(file, names);
      for await (const rows of file.rows(bucket)) {
        await this.write(
          Buffer.concat(rows.flatMap(({ key }) => [formatBytes(key, flags.format), NEWLINE])),
        );
      }
    });
  }
}

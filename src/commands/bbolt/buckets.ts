import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';

/**
 * `bbolt buckets`: lists the buckets (the tables) of a database file. It stands in for the same
 * command of bbolt, etcd's storage engine.
 */
export default class BboltBuckets extends BboltCommand {
  static override summary = 'Lists the top-level buckets of a file';
  static override usage = 'bbolt buckets <bbolt-file>';
  static override examples = ['<%= config.bin %> bbolt buckets backup.db'];

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    this.requireExactly(positionals, 1);
    const [path = ''] = positionals;
    await this.withFile(path, async (file) => {
      for await (const { name } of file.buckets()) await this.write(`${name}\n`);
    });
  }
}

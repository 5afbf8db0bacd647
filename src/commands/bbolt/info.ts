import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';

/**
 * `bbolt info`: prints the page size of a database file. It stands in for the same command of
 * bbolt, etcd's storage engine.
 */
export default class BboltInfo extends BboltCommand {
  static override summary = 'Shows the page size of a file';
  static override usage = 'bbolt info <bbolt-file>';
  static override examples = ['<%= config.bin %> bbolt info backup.db'];

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    this.requireExactly(positionals, 1);
    const [path = ''] = positionals;
    const pageBytes = await this.withFile(path, async (file) => file.pageBytes);
    await this.write(`Page Size: ${pageBytes}\n`);
  }
}

import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';
import { type ListedPage, listPages } from '../../tools/files/bbolt/list-pages.js';

const HEADING = 'ID       TYPE       ITEMS  OVRFLW\n======== ========== ====== ======\n';

/**
 * `bbolt pages`: lists the pages of a database file. It stands in for the same command of bbolt,
 * etcd's storage engine.
 */
export default class BboltPages extends BboltCommand {
  static override summary = 'Lists the pages of a file with their types';
  static override description =
    'Prints a table of the pages with their types: meta, leaf, branch, freelist or free. For leaf and branch pages the column "items" contains the number of keys. For the freelist it contains the number of free pages. The last column contains the number of further pages that a page needs for large keys and values.';
  static override usage = 'bbolt pages <bbolt-file>';
  static override examples = ['<%= config.bin %> bbolt pages backup.db'];

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    this.requireExactly(positionals, 1);
    const [path = ''] = positionals;
    await this.withFile(path, async (file) => {
      await this.write(HEADING);
      for await (const page of listPages(file)) await this.write(row(page));
    });
  }
}

function row({ id, kind, items, overflow }: ListedPage): string {
  const count = kind === 'free' ? '' : String(items);
  const further = overflow === 0 ? '' : String(overflow);
  return `${String(id).padEnd(8)} ${kind.padEnd(10)} ${count.padEnd(6)} ${further.padEnd(6)}\n`;
}

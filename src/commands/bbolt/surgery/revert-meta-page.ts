import type { ParsedArguments } from '../../../cli/args/flag-set.js';
import { OUTPUT_FLAG, SurgeryCommand } from '../../../cli/bases/surgery-command.js';
import { revertMetaPage } from '../../../tools/files/surgery/edit-pages.js';

/**
 * `bbolt surgery revert-meta-page`: writes a copy of a database file without its last transaction.
 * Commits alternate between two meta pages, so the older one still points to the tree as it was
 * before that transaction. It stands in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltRevertMetaPage extends SurgeryCommand<typeof OUTPUT_FLAG> {
  static override summary = 'Reverts the last transaction by using the older meta page';
  static override usage = 'bbolt surgery revert-meta-page [options] <bbolt-file>';
  static override examples = [
    '<%= config.bin %> bbolt surgery revert-meta-page --output repaired.db broken.db',
  ];
  static override flags = OUTPUT_FLAG;

  protected override async execute(input: ParsedArguments<typeof OUTPUT_FLAG>): Promise<void> {
    const path = this.requireInput(input, ['output']);
    await this.editPages('revert-meta-page', path, revertMetaPage);
    await this.write('The meta page is reverted.\n');
  }
}

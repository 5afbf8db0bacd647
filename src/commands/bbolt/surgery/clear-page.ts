import { valueFlag } from '../../../base/flags/declaration.js';
import { clampToSafe } from '../../../base/flags/flag-values.js';
import type { ParsedArguments } from '../../../cli/args/flag-set.js';
import { OUTPUT_FLAG, SurgeryCommand } from '../../../cli/bases/surgery-command.js';
import { clearElements } from '../../../tools/files/surgery/edit-pages.js';

const FLAGS = { ...OUTPUT_FLAG, pageId: valueFlag('uint', '0', 'number of the page to empty') };

/**
 * `bbolt surgery clear-page`: writes a copy of a damaged database file in which one page of its
 * tree is empty. It stands in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltClearPage extends SurgeryCommand<typeof FLAGS> {
  static override summary = 'Empties a branch or leaf page';
  static override usage = 'bbolt surgery clear-page [options] <bbolt-file>';
  static override examples = [
    '<%= config.bin %> bbolt surgery clear-page --pageId 12 --output repaired.db broken.db',
  ];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = this.requireInput(input, ['output', 'pageId']);
    const { pageId } = input.flags;
    this.requireTreePage(pageId);
    const abandons = await this.editPages('clear-page', path, (pages) =>
      clearElements(pages, clampToSafe(pageId), 0, -1),
    );
    if (abandons) await this.adviseAbandoning();
    await this.write(`The page (${pageId}) was cleared\n`);
  }
}

import { valueFlag } from '../../../base/flags/declaration.js';
import { clampToSafe } from '../../../base/flags/flag-values.js';
import type { ParsedArguments } from '../../../cli/args/flag-set.js';
import { OUTPUT_FLAG, SurgeryCommand } from '../../../cli/bases/surgery-command.js';
import { clearElements } from '../../../tools/files/surgery/edit-pages.js';

const FLAGS = {
  ...OUTPUT_FLAG,
  pageId: valueFlag('uint', '0', 'number of the page to change'),
  'from-index': valueFlag('int', '0', 'position of the first element to remove, counted from 0'),
  'to-index': valueFlag(
    'int',
    '0',
    'position after the last element to remove; -1 removes all the rest',
  ),
};

/**
 * `bbolt surgery clear-page-elements`: writes a copy of a damaged database file in which some
 * elements of one page are removed. It stands in for the same command of bbolt, etcd's storage
 * engine.
 */
export default class BboltClearPageElements extends SurgeryCommand<typeof FLAGS> {
  static override summary = 'Removes some elements of a branch or leaf page';
  static override usage = 'bbolt surgery clear-page-elements [options] <bbolt-file>';
  static override examples = [
    '# The elements 3 and 4 of page 12\n<%= config.bin %> bbolt surgery clear-page-elements --pageId 12 --from-index 3 --to-index 5 --output repaired.db broken.db',
  ];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = this.requireInput(input, ['from-index', 'output', 'pageId', 'to-index']);
    const { pageId, 'from-index': start, 'to-index': end } = input.flags;
    this.requireTreePage(pageId);
    const abandons = await this.editPages('clear-page-element', path, (pages) =>
      clearElements(pages, clampToSafe(pageId), start, end),
    );
    if (abandons) await this.adviseAbandoning();
    await this.write(`All elements in [${start}, ${end}) in page ${pageId} were cleared\n`);
  }
}

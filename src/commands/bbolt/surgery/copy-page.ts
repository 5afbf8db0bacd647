import { valueFlag } from '../../../base/flags/declaration.js';
import { clampToSafe } from '../../../base/flags/flag-values.js';
import type { ParsedArguments } from '../../../cli/args/flag-set.js';
import { OUTPUT_FLAG, SurgeryCommand, surgeryFailure } from '../../../cli/bases/surgery-command.js';
import { copyPage } from '../../../tools/files/surgery/edit-pages.js';
import { storesFreelist } from '../../../tools/files/surgery/meta-record.js';

const FLAGS = {
  ...OUTPUT_FLAG,
  'from-page': valueFlag('uint', '0', 'number of the page to copy'),
  'to-page': valueFlag('uint', '0', 'number of the page to overwrite'),
};

/**
 * `bbolt surgery copy-page`: writes a copy of a damaged database file in which one page is
 * overwritten by another. It stands in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltCopyPage extends SurgeryCommand<typeof FLAGS> {
  static override summary = 'Overwrites one page with another';
  static override usage = 'bbolt surgery copy-page [options] <bbolt-file>';
  static override examples = [
    '<%= config.bin %> bbolt surgery copy-page --from-page 9 --to-page 12 --output repaired.db broken.db',
  ];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = this.requireInput(input, ['from-page', 'output', 'to-page']);
    const { 'from-page': from, 'to-page': to } = input.flags;
    if (from === to) {
      throw surgeryFailure(`'--from-page' and '--to-page' have the same value: ${from}`);
    }
    const hasFreelist = await this.editPages('copy-page', path, async (pages) => {
      const isStored = await storesFreelist(pages.file, pages.pageBytes);
      await copyPage(pages, clampToSafe(from), clampToSafe(to));
      return isStored;
    });
    if (hasFreelist) await this.adviseAbandoning('the free list might have changed.');
    await this.write(`The page ${from} was successfully copied to page ${to}\n`);
  }
}

import { boolFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand, pageNumbers } from '../../cli/bases/bbolt-command.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { formatBytes, formatFlag } from '../../cli/files/byte-format.js';
import { pageText } from '../../tools/files/bbolt/page-text.js';
import { BboltError, type BboltFile } from '../../tools/files/bbolt/read-bbolt.js';

const FLAGS = {
  all: boolFlag('show every page of the file'),
  'format-value': formatFlag('how to print the values of leaf pages: MODES'),
};

const SEPARATOR = '===============================================\n';

/**
 * `bbolt page`: decodes pages of a database file. It stands in for the same command of bbolt,
 * etcd's storage engine. A damaged page is reported, and the command goes on with the next one.
 */
export default class BboltPage extends BboltCommand<typeof FLAGS> {
  static override summary = 'Decodes pages and shows what they hold';
  static override usage = 'bbolt page <bbolt-file> [pageid...]';
  static override examples = ['<%= config.bin %> bbolt page backup.db 0'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { positionals, flags } = input;
    this.requireAtLeast(positionals, 1);
    const [path = '', ...texts] = positionals;
    const ids = pageNumbers(texts);
    if (ids.length === 0 && !flags.all) {
      throw new CommandFailure(ExitCode.Error, 'page id required');
    }
    if (ids.length > 0 && flags.all) {
      throw new CommandFailure(ExitCode.Error, "invalid args: either use '--all' or 'pageid...'");
    }
    await this.withFile(path, async (file) => {
      const last = flags.all ? file.pageCount : ids.length;
      for (let at = 0; at < last;) {
        if (at > 0) await this.write(SEPARATOR);
        const pages = await this.#print(
          file,
          flags.all ? at : (ids[at] ?? 0),
          flags['format-value'],
        );
        at += flags.all ? pages : 1;
      }
    });
  }

  /**
   * Prints a page. Returns how many pages it occupies, which is more than one if its contents
   * overflow into the following pages.
   */
  async #print(file: BboltFile, id: number, format: string): Promise<number> {
    try {
      const { text, pages } = await pageText(file, id, (value) => formatBytes(value, format));
      await this.write(text);
      return pages;
    } catch (error) {
      if (!(error instanceof BboltError)) throw error;
      await this.write(`Printing page ${id} failed: ${error.reason}. Continuing...\n`);
      return 1;
    }
  }
}

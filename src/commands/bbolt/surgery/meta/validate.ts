import { errorMessage } from '../../../../base/errors.js';
import { nodeFs } from '../../../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../../../cli/args/flag-set.js';
import { BboltCommand } from '../../../../cli/bases/bbolt-command.js';
import { surgeryFailure } from '../../../../cli/bases/surgery-command.js';
import { metaFaults } from '../../../../tools/files/surgery/edit-meta.js';

/**
 * `bbolt surgery meta validate`: checks the two meta pages at the start of a database file, which
 * say where its tree and its list of free pages are. It stands in for the same command of bbolt,
 * etcd's storage engine.
 */
export default class BboltValidateMeta extends BboltCommand {
  static override summary = 'Validates both meta pages';
  static override usage = 'bbolt surgery meta validate <bbolt-file>';
  static override examples = ['<%= config.bin %> bbolt surgery meta validate broken.db'];

  protected override async execute({ positionals }: ParsedArguments): Promise<void> {
    this.requireExactly(positionals, 1);
    const [path = ''] = positionals;
    await this.requireFile(path);
    const faults = await metaFaults(nodeFs, path).catch((error: unknown) => {
      throw surgeryFailure(errorMessage(error), error);
    });
    for (const [page, fault] of faults.entries()) {
      await this.write(
        fault === undefined
          ? `The meta page ${page} is valid!\n`
          : `WARNING: The meta page ${page} isn't valid: ${fault}!\n`,
      );
    }
  }
}

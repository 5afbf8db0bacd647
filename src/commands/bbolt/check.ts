import { valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BboltCommand } from '../../cli/bases/bbolt-command.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { DatabaseChangedError } from '../../storage/offline/database.js';
import { hasSoundPages } from '../../tools/files/bbolt/check-pages.js';
import { pageFaults } from '../../tools/files/bbolt/page-faults.js';
import { BboltError } from '../../tools/files/bbolt/read-bbolt.js';

const FLAGS = {
  'from-page': valueFlag('uint', '0', 'check only the tree below this page'),
};

/**
 * `bbolt check`: checks the pages of a database file, and lists all damage that it finds. It stands
 * in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltCheck extends BboltCommand<typeof FLAGS> {
  static override summary = 'Checks the pages of a file for corruption';
  static override usage = 'bbolt check <bbolt-file>';
  static override examples = ['<%= config.bin %> bbolt check backup.db'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { positionals, flags } = input;
    this.requireExactly(positionals, 1);
    const [path = ''] = positionals;
    const fromPage = Number(flags['from-page']);
    let faults = 0;
    await this.withFile(path, async (file) => {
      const isSound = await this.reading('checking', () => hasSoundPages(file, fromPage));
      if (isSound) return;
      // If a running server has written to the file during the check, sound pages can look damaged.
      // Report that change instead of false damage.
      if (await file.isChanged()) throw new DatabaseChangedError(path);
      for await (const fault of pageFaults(file, fromPage)) {
        faults++;
        await this.write(`${fault.message}\n`);
      }
    }).catch(async (error: unknown) => {
      // A BboltError here means that the file cannot be opened, which counts as damage.
      if (!(error instanceof BboltError)) throw error;
      faults++;
      await this.write(`${error.message}\n`);
    });
    if (faults > 0) {
      await this.write(`${faults} errors found\n`);
      throw new CommandFailure(ExitCode.Error, 'invalid value');
    }
    await this.write('OK\n');
  }
}

import { nodeFs } from '../../../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../../../cli/args/flag-set.js';
import {
  OUTPUT_FLAG,
  SurgeryCommand,
  surgeryFailure,
} from '../../../../cli/bases/surgery-command.js';
import { rebuildFreelist } from '../../../../tools/files/surgery/rebuild-freelist.js';

/**
 * `bbolt surgery freelist rebuild`: writes a copy of a database file with a new list of its free
 * pages, if the file has no such list. It stands in for the same command of bbolt, etcd's storage
 * engine.
 */
export default class BboltRebuildFreelist extends SurgeryCommand<typeof OUTPUT_FLAG> {
  static override summary = 'Rebuilds the freelist';
  static override usage = 'bbolt surgery freelist rebuild [options] <bbolt-file>';
  static override examples = [
    '<%= config.bin %> bbolt surgery freelist rebuild --output repaired.db abandoned.db',
  ];
  static override flags = OUTPUT_FLAG;

  protected override async execute(input: ParsedArguments<typeof OUTPUT_FLAG>): Promise<void> {
    const path = this.requireInput(input, ['output']);
    const hasFreelist = await this.withFile(path, async (file) => file.storesFreelist);
    if (hasFreelist) {
      throw surgeryFailure(
        'the file already has freelist, please consider to abandon the freelist to forcibly rebuild it',
      );
    }
    await this.edit('freelist rebuild', path, (copy, temporaryPath) =>
      rebuildFreelist(nodeFs, temporaryPath, copy),
    );
    await this.write('The freelist was successfully rebuilt.\n');
  }
}

import type { ParsedArguments } from '../../../../cli/args/flag-set.js';
import { OUTPUT_FLAG, SurgeryCommand } from '../../../../cli/bases/surgery-command.js';
import { abandonFreelist } from '../../../../tools/files/surgery/edit-pages.js';

/**
 * `bbolt surgery freelist abandon`: writes a copy of a database file without its stored list of
 * free pages. That helps if the list is wrong, because the next start then finds the free pages by
 * scanning the file. It stands in for the same command of bbolt, etcd's storage engine.
 */
export default class BboltAbandonFreelist extends SurgeryCommand<typeof OUTPUT_FLAG> {
  static override summary = 'Drops the freelist, so that it is rebuilt at the next startup';
  static override usage = 'bbolt surgery freelist abandon [options] <bbolt-file>';
  static override examples = [
    '<%= config.bin %> bbolt surgery freelist abandon --output repaired.db broken.db',
  ];
  static override flags = OUTPUT_FLAG;

  protected override async execute(input: ParsedArguments<typeof OUTPUT_FLAG>): Promise<void> {
    const path = this.requireInput(input, ['output']);
    await this.editPages('freelist abandon', path, abandonFreelist);
    await this.write(
      'The freelist was abandoned in both meta pages.\nIt may cause some delay on next startup because bbolt needs to scan the whole db to reconstruct the free list.\n',
    );
  }
}

import { boolFlag } from '../base/flags/declaration.js';
import { clampToSafe, parseGoInt } from '../base/flags/flag-values.js';
import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';

const FLAGS = {
  physical: boolFlag('return only when the old revisions are gone from the database'),
};

/** `compaction` (etcd: etcdctl/ctlv3/command/compaction_command.go). */
export default class Compaction extends ClientCommand<typeof FLAGS> {
  static override summary = 'Compacts the history before a revision';
  static override knownAs = ['gc REV'];
  static override usage = 'compaction [options] <revision>';
  static override examples = ['<%= config.bin %> compaction 1000 --physical'];
  static override section: Section = 'Key-value commands';
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const text = singleArgument(input.positionals, 'compaction command needs 1 argument');
    // As in etcdctl, an argument that is not a number ends this command with the exit code 1,
    // although most commands exit with 128 for a bad argument.
    const revision = clampToSafe(parseGoInt(text, 10));
    await this.withClient('after-setup', async ({ client, options }) => {
      await client.kv.compact({ revision, physical: input.flags.physical }, options);
      this.terminal.out(`compacted revision ${revision}\n`);
    });
  }
}

import type { Flags } from '../../base/flags/declaration.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BaseCommand } from '../../cli/bases/base-command.js';
import type { ProgramName } from '../../cli/catalog/programs.js';
import { ContextsFile } from '../../cli/connection/contexts-file.js';

/**
 * `context delete`, which only etcdkit has. A context is a named set of connection settings in the
 * user's file of contexts. The cluster itself is not contacted.
 */
export default class ContextDelete extends BaseCommand<Flags> {
  static override summary = 'Removes a context';
  static override knownAs = ['config delete-context', 'remote remove'];
  static override usage = 'context delete <name>';
  static override examples = ['<%= config.bin %> context delete prod'];
  static override programs: readonly ProgramName[] = ['etcdkit'];

  protected override async execute(input: ParsedArguments<Flags>): Promise<void> {
    const { flags: values, given, positionals } = input;
    const name = singleArgument(positionals, 'context delete needs the name of the context');
    const file = new ContextsFile({ values, given }, this.terminal.environment);
    // This fails if there is no such context, so that a mistyped name is not reported as deleted.
    await file.get(name);
    await file.change(name, undefined);
    await this.write(`Context ${name} deleted\n`);
  }
}

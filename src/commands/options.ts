import { BaseCommand } from '../cli/bases/base-command.js';
import { flagUsages } from '../cli/catalog/help.js';
import { helpFlag } from '../cli/catalog/manifest.js';
import { optionsPage } from '../cli/catalog/own-help.js';
import { PROGRAMS, type ProgramName } from '../cli/catalog/programs.js';
import { textWidth } from '../cli/catalog/wrap.js';

/**
 * `options`: prints the global flags, which help pages omit (etcd:
 * etcdctl/ctlv3/command/options_command.go).
 */
export default class Options extends BaseCommand {
  static override summary = 'Lists the flags that all commands accept';
  static override usage = 'options';
  static override examples = ['<%= config.bin %> options'];
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl'];

  protected override async execute(): Promise<void> {
    if (this.invocation.program === 'etcdkit') {
      this.terminal.out(optionsPage(textWidth(this.terminal)));
      return;
    }
    const flags = Object.entries(PROGRAMS[this.invocation.program].globalFlags);
    const usages = flagUsages(flags.map(([name, flag]) => helpFlag(name, flag)));
    this.terminal.out(`The following options can be passed to any command:\n\n${usages}`);
  }
}

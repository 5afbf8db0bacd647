import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag } from '../base/flags/declaration.js';
import { quoteGo } from '../base/go-format.js';
import { type ParsedArguments, ParseError } from '../cli/args/flag-set.js';
import { BaseCommand } from '../cli/bases/base-command.js';
import type { ProgramName } from '../cli/catalog/programs.js';
import { completionScript, SHELLS } from '../cli/program/completion/scripts.js';

const FLAGS = { 'no-descriptions': boolFlag('offer only the words, without their explanations') };

/** `completion` (etcd: etcdctl/ctlv3/command/completion_command.go). */
export default class Completion extends BaseCommand<typeof FLAGS> {
  static override summary = 'Prints a script for tab completion in a shell';
  static override description =
    'Prints a script that lets a shell complete commands, flags and their values, and also keys, ids, users and roles from the server.';
  static override knownAs = ['autocomplete [SHELL=bash] => SHELL'];
  static override usage = 'completion [bash|zsh|fish|powershell]';
  static override examples = [
    '# bash, in ~/.bashrc\nsource <(<%= config.bin %> completion bash)',
    '# zsh, in ~/.zshrc after compinit\nsource <(<%= config.bin %> completion zsh)',
    '# fish, once\n<%= config.bin %> completion fish > ~/.config/fish/completions/<%= config.bin %>.fish',
    '# PowerShell, in the file that $PROFILE names\n<%= config.bin %> completion powershell | Out-String | Invoke-Expression',
  ];
  static override flags = FLAGS;
  static override programs: readonly ProgramName[] = [
    'etcdkit',
    'etcdctl',
    'etcdutl',
    'etcd-dump-db',
    'etcd-dump-logs',
  ];

  protected override async execute({
    positionals,
    flags,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { program } = this.invocation;
    const [word = ''] = positionals;
    if (positionals.length !== 1) {
      throw new ParseError(`accepts 1 arg(s), received ${positionals.length}`);
    }
    const shell = SHELLS.find((name) => name === word);
    if (shell === undefined) {
      const shown = quoteGo(argumentBytes(word));
      throw new ParseError(`invalid argument ${shown} for "${program} completion"`);
    }
    this.terminal.out(completionScript(shell, program, !flags['no-descriptions']));
  }
}

import { boolFlag } from '../base/flags/declaration.js';
import { findCommand, UnknownCommandError } from '../cli/args/command-tree.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { quoteWords } from '../cli/args/quote-words.js';
import { BaseCommand } from '../cli/bases/base-command.js';
import { helpPage, usagePage } from '../cli/catalog/help.js';
import { allCommandsPage, ownHelpPage } from '../cli/catalog/own-help.js';
import { programTree } from '../cli/catalog/program-tree.js';
import type { ProgramName } from '../cli/catalog/programs.js';
import { textWidth } from '../cli/catalog/wrap.js';
import { NO_SURROUNDINGS } from '../cli/connection/target-flags.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { wrongLineReport } from '../cli/program/guess/advice.js';

const FLAGS = { all: boolFlag('list all commands') };

/** `help [command]`: prints the same as `<command> --help`. */
export default class Help extends BaseCommand<typeof FLAGS> {
  static override summary = 'Shows help for a command';
  static override description =
    'Shows what a command does, with its flags and examples. Name a subcommand after its group.';
  static override knownAs = ['man|usage|commands|command'];
  static override usage = 'help [command]';
  static override examples = ['<%= config.bin %> help'];
  static override flags = FLAGS;
  static override etcdkitFlags = Object.keys(FLAGS);
  static override programs: readonly ProgramName[] = [
    'etcdkit',
    'etcdctl',
    'etcdutl',
    'etcd-dump-db',
  ];

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { program, commands } = this.invocation;
    const root = programTree(program, commands);
    const width = textWidth(this.terminal);
    // The page of a command or of a group is complete anyway.
    if (flags.all && positionals.length === 0) {
      this.terminal.out(allCommandsPage(root, commands, width));
      return;
    }
    try {
      const found = findCommand(root, positionals);
      this.terminal.out(
        program === 'etcdkit'
          ? await ownHelpPage(found, commands, width)
          : helpPage(program, found, commands),
      );
    } catch (error) {
      if (!(error instanceof UnknownCommandError)) throw error;
      if (program === 'etcdkit') {
        const argv = [...positionals, '--help'];
        const failed = { argv, found: undefined, commands, width, surroundings: NO_SURROUNDINGS };
        this.terminal.error(await wrongLineReport(error, failed));
        throw new CommandFailure(ExitCode.BadArguments);
      }
      // etcd's tools do not treat an unknown topic as a failure, and exit with 0.
      const usage = usagePage(program, { path: [root], node: root, argv: [] }, commands);
      this.terminal.error(`Unknown help topic ${quoteWords(positionals, '`')}\n${usage}`);
    }
  }
}

import { dirname, join, resolve } from 'node:path';
import { etcdkitLine } from '../base/command-variables.js';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { removeLeftovers } from '../base/platform/files/leftovers.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { shownText } from '../base/shown-key.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { BaseCommand } from '../cli/bases/base-command.js';
import type { ProgramName } from '../cli/catalog/programs.js';
import {
  DROP_IN_NAMES,
  type DropInName,
  isOnPath,
  type LinkOutcome,
  linkName,
  otherProgram,
  programsOf,
  unlinkName,
} from '../cli/drop-in-names.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';

const FLAGS = {
  dir: valueFlag(
    'string',
    '',
    'directory in which to create the links (default: the one that contains etcdkit)',
  ),
  force: boolFlag('replace other programs of the same name'),
  remove: boolFlag('remove the links'),
};

const TEXTS: Readonly<Record<LinkOutcome, string>> = {
  linked: 'is etcdkit now',
  present: 'is etcdkit already',
  removed: 'removed',
  absent: 'is not there',
  taken: 'is another program, left alone',
};

/** `link`, which only etcdkit has: installs the program under the names of etcd's programs. */
export default class Link extends BaseCommand<typeof FLAGS> {
  static override summary = 'Makes etcdkit available as etcd, etcdctl, etcdutl and others';
  static override description =
    `Creates links to etcdkit under the names of etcd's programs (${DROP_IN_NAMES.join(', ')}), or only under the given names, in the directory of etcdkit. If another program has a name there or elsewhere on the PATH, that name is not linked and the exit code is 1. Give the name to link it beside a program elsewhere; --force also replaces one in the directory. Run "etcdkit link --remove" before you uninstall the package.`;
  static override usage = 'link [name...]';
  static override examples = [
    '<%= config.bin %> link',
    '<%= config.bin %> link etcdctl --dir ~/bin',
  ];
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { dir, force, remove } = input.flags;
    const program = process.argv[1] ?? '';
    const programs = programsOf(program);
    const directory = dir === '' ? dirname(program) : resolve(dir);
    if (directory === programs) {
      throw badArguments(
        'etcdkit was not started from a directory on the PATH: set the directory for the links with --dir',
      );
    }
    const names = namesOf(input.positionals);
    if (!remove) await nodeFs.makeDirectory(directory, { recursive: true });
    if (force) await removeLeftovers(directory);
    const searchPath = this.terminal.environment.PATH ?? '';
    const mayHide = dir === '' || isOnPath(directory, searchPath);
    const sparesOthers = mayHide && input.positionals.length === 0 && !remove && !force;
    let isTaken = false;
    for (const name of names) {
      const other = sparesOthers
        ? otherProgram(name, { programs, directory }, searchPath)
        : undefined;
      if (other !== undefined) {
        const command = etcdkitLine(['link', name, ...(dir === '' ? [] : ['--dir', dir])]);
        this.terminal.out(
          `${shownText(other)} ${TEXTS.taken}; to link the name anyway: ${command}\n`,
        );
        isTaken = true;
        continue;
      }
      const outcome = remove
        ? unlinkName(name, { programs, directory })
        : linkName(name, { programs, directory, force });
      this.terminal.out(`${shownText(join(directory, name))} ${TEXTS[outcome]}\n`);
      isTaken ||= !remove && outcome === 'taken';
    }
    if (isTaken) throw new CommandFailure(ExitCode.Error);
  }
}

/** @throws CommandFailure */
function namesOf(words: readonly string[]): readonly DropInName[] {
  if (words.length === 0) return DROP_IN_NAMES;
  return words.map((word) => {
    const name = DROP_IN_NAMES.find((known) => known === word);
    if (name !== undefined) return name;
    const known = DROP_IN_NAMES.join(', ');
    throw badArguments(`unknown name ${word}; valid names: ${known}`);
  });
}

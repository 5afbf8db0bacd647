import type { Flag } from '../../src/base/flags/declaration.js';
import { commandExamples } from '../../src/cli/catalog/help.js';
import {
  helpFlag,
  type ManifestCommand,
  type ManifestCommands,
  type ManifestFlag,
} from '../../src/cli/catalog/manifest.js';
import { PROGRAMS, SECTIONS } from '../../src/cli/catalog/programs.js';
import { EXIT_CODES, exitCodeRows } from './exit-codes.js';
import { code, fenced, GENERATED, page, prose, table } from './markdown.js';

const nameOf = ({ id }: ManifestCommand): string => id.replaceAll(':', ' ');
const named = (text: string): string => text.replaceAll('<%= config.bin %>', 'etcdkit');

/**
 * Returns the page that lists all commands.
 * @throws Error if {@link EXIT_CODES} names a command that does not exist
 */
export function commandReference(manifest: ManifestCommands): string {
  const commands = Object.values(manifest)
    .filter(({ hidden }) => hidden !== true)
    .sort((left, right) => (nameOf(left) < nameOf(right) ? -1 : 1));
  const unknown = Object.keys(EXIT_CODES).find((name) => !commands.map(nameOf).includes(name));
  if (unknown !== undefined) throw new Error(`exit codes for an unknown command: ${unknown}`);
  const sections = SECTIONS.map((title) => ({
    title,
    members: commands.filter(({ section }) => section === title),
  }));
  const link = (name: string): string => `[${name}](#${name.replaceAll(' ', '-')})`;
  return page([
    GENERATED,
    '# Commands',
    '`etcdkit COMMAND --help` prints the same descriptions. The flags of `serve` are in [Server settings](server.md).',
    table(
      ['group', 'commands'],
      sections.map(({ title, members }) => [title, members.map(nameOf).map(link).join(', ')]),
    ),
    '## Global flags',
    'Commands accept these flags before or after their name. Those that connect to a cluster also read each from a variable: `--dial-timeout` from `ETCDCTL_DIAL_TIMEOUT`. Setting both a flag and its variable is an error, as in etcdctl. Under the name `etcdkit`, an empty variable makes way for its flag.',
    ...flagTable(PROGRAMS.etcdkit.globalFlags),
    '## Exit codes',
    'A name such as `conflict` is a kind of shortfall: something that the command could not do. With `-w json`, the [last line of stderr](command-line.md#error-codes) lists them.',
    table(['exit code', 'commands', 'meaning'], exitCodeRows()),
    ...sections.flatMap(({ title, members }) => [`## ${title}`, ...members.flatMap(entry)]),
  ]);
}

function entry(command: ManifestCommand): string[] {
  const name = nameOf(command);
  const description = named(command.description ?? `${command.summary}.`).trim();
  const examples = commandExamples('etcdkit', command);
  const others = command.programs.filter((program) => program !== 'etcdkit').map(code);
  return [
    `### ${name}`,
    fenced(`etcdkit ${command.usage}`),
    // A description with several lines is laid out for a terminal.
    description.includes('\n') ? fenced(description) : prose(description),
    ...(others.length === 0 ? [] : [`Also in ${others.join(', ')}.`]),
    ...flagTable(command.flags),
    ...(examples.length === 0 ? [] : ['Examples:', fenced(examples.join('\n'))]),
  ];
}

/** Returns no table if there are no flags. */
function flagTable(flags: Readonly<Record<string, Flag | ManifestFlag>>): string[] {
  const rows = Object.entries(flags)
    .map(([name, flag]) => helpFlag(name, flag))
    .filter(({ hidden }) => !hidden)
    .sort((left, right) => (left.name < right.name ? -1 : 1))
    .map(({ name, short, valueName, shownDefault = '', description }) => [
      code(`--${name}`) + (short === undefined ? '' : `, ${code(`-${short}`)}`),
      valueName,
      code(shownDefault.replace(/^["[](.*)["\]]$/, '$1')),
      prose(description),
    ]);
  return rows.length === 0 ? [] : [table(['flag', 'value', 'default', 'meaning'], rows)];
}

import type { Flag } from '../../src/base/flags/declaration.js';
import { TIME_FORMS } from '../../src/cli/args/time-flags.js';
import { COMMANDS_BY_TASK } from '../../src/cli/catalog/commands-by-task.js';
import {
  helpFlag,
  type ManifestCommand,
  type ManifestCommands,
  type ManifestFlag,
} from '../../src/cli/catalog/manifest.js';
import { PROGRAMS } from '../../src/cli/catalog/programs.js';
import { EXIT_CODES, exitCodeRows } from './exit-codes.js';
import { code, GENERATED, page, prose, table } from './markdown.js';

interface FlagRow {
  readonly name: string;
  /** The flag with its value, its default and its meaning. */
  readonly cells: readonly string[];
}

interface SharedFlag extends FlagRow {
  /** How a command refers to the row. */
  readonly label: string;
}

const OTHER_COMMANDS = 'Other commands';

const nameOf = ({ id }: ManifestCommand): string => id.replaceAll(':', ' ');
const byName = (left: { name: string }, right: { name: string }): number =>
  left.name.localeCompare(right.name, 'en');
const textOf = ({ cells }: FlagRow): string => cells.join('|');

/**
 * Returns the page that lists all commands and their flags. Descriptions and examples are left to
 * the help.
 * @throws Error if {@link EXIT_CODES} names a command that does not exist
 */
export function commandReference(manifest: ManifestCommands): string {
  const commands = Object.values(manifest)
    .filter(({ hidden }) => hidden !== true)
    .sort((left, right) => (nameOf(left) < nameOf(right) ? -1 : 1));
  const unknown = Object.keys(EXIT_CODES).find((name) => !commands.map(nameOf).includes(name));
  if (unknown !== undefined) throw new Error(`exit codes for an unknown command: ${unknown}`);
  const shared = sharedFlags(commands);
  const byTask = Map.groupBy(commands, taskOf);
  const tasks = [...Object.keys(COMMANDS_BY_TASK), OTHER_COMMANDS];
  return page([
    GENERATED,
    '# Commands',
    '`etcdkit COMMAND --help` explains each command, with examples. The flags of `serve` are in [Server settings](server.md).',
    '## Global flags',
    'Commands accept these flags before or after their name. Those that connect to a cluster also read each from a variable: `--dial-timeout` from `ETCDCTL_DIAL_TIMEOUT`. Under the name `etcdkit`, [a flag wins over its variable](command-line.md#logins). `etcdctl` refuses the two together, as etcd does.',
    flagTable(flagRows(PROGRAMS.etcdkit.globalFlags)),
    '## Exit codes',
    'A name such as `conflict` is a kind of shortfall: something that the command could not do. With `-w json`, the [last line of stderr](command-line.md#error-codes) lists them.',
    table(['exit code', 'commands', 'meaning'], exitCodeRows()),
    '## Shared flags',
    'Each command below names those of these flags that it has. A raised number tells the meanings of one name apart.',
    flagTable([...shared.values()]),
    ...tasks.flatMap((task) => [
      `## ${task}`,
      ...(byTask.get(task) ?? []).flatMap((command) => entry(command, shared)),
    ]),
  ]);
}

function taskOf({ id }: ManifestCommand): string {
  const [word = ''] = id.split(':');
  const [task] = Object.entries(COMMANDS_BY_TASK).find(([, names]) => names.includes(word)) ?? [];
  return task ?? OTHER_COMMANDS;
}

/** Groups the flags that several commands declare alike, the commonest first. */
function repeatedFlags(commands: readonly ManifestCommand[]): FlagRow[][] {
  const rows = commands.flatMap(({ flags }) => flagRows(flags));
  const repeated = [...Map.groupBy(rows, textOf).values()].filter(({ length }) => length > 1);
  return repeated.sort((left, right) => right.length - left.length);
}

/** Returns the shared flags by their text. A name with several meanings gets numbers. */
function sharedFlags(commands: readonly ManifestCommand[]): Map<string, SharedFlag> {
  const rows = repeatedFlags(commands).flatMap((alike) => alike.slice(0, 1));
  const meaningsByName = [...Map.groupBy(rows, ({ name }) => name).values()];
  return new Map(
    meaningsByName.flatMap((meanings) =>
      meanings.map((row, at): [string, SharedFlag] => {
        const number = meanings.length === 1 ? '' : `<sup>${at + 1}</sup>`;
        const [flag, ...others] = row.cells;
        const label = code(`--${row.name}`) + number;
        return [textOf(row), { name: row.name, cells: [flag + number, ...others], label }];
      }),
    ),
  );
}

function entry(command: ManifestCommand, shared: ReadonlyMap<string, SharedFlag>): string[] {
  const rows = flagRows(command.flags);
  const own = rows.filter((row) => !shared.has(textOf(row)));
  const labels = rows.flatMap((row) => shared.get(textOf(row))?.label ?? []);
  const programs = command.programs.filter((program) => program !== 'etcdkit').map(code);
  const usage = command.usage.replace(' [options]', '');
  const sentences = [
    ...(usage === nameOf(command) ? [] : [`${code(usage)}:`]),
    `${prose(command.summary ?? '')}.`,
    ...(programs.length === 0 ? [] : [`Also in ${programs.join(', ')}.`]),
    ...(labels.length === 0 ? [] : [`Shared flags: ${labels.join(', ')}.`]),
  ];
  const tables = own.length === 0 ? [] : [flagTable(own)];
  return [`### ${nameOf(command)}`, sentences.join(' '), ...tables];
}

function flagRows(flags: Readonly<Record<string, Flag | ManifestFlag>>): FlagRow[] {
  return Object.entries(flags)
    .map(([name, flag]) => helpFlag(name, flag))
    .filter(({ hidden }) => !hidden)
    .sort(byName)
    .map(({ name, short, valueName, shownDefault = '', description }) => ({
      name,
      cells: [
        code(valueName === '' ? `--${name}` : `--${name}=${valueName.toUpperCase()}`) +
          (short === undefined ? '' : `, ${code(`-${short}`)}`),
        code(shownDefault.replace(/^["[](.*)["\]]$/, '$1')),
        prose(description).replace(`: ${TIME_FORMS}`, ' ([forms](command-line.md#times))'),
      ],
    }));
}

function flagTable(rows: readonly FlagRow[]): string {
  return table(
    ['flag', 'default', 'meaning'],
    rows.toSorted(byName).map(({ cells }) => cells),
  );
}

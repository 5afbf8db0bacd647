/**
 * The help pages under the names of etcd's programs, such as `etcdctl`. They have the layout that
 * those programs get from the Go libraries cobra, pflag and flag. `own-help.ts` has the pages under
 * the name `etcdkit`.
 */

import { boolFlag, type Flags } from '../../base/flags/declaration.js';
import type { CommandNode, FoundCommand } from '../args/command-tree.js';
import { columns } from '../output/columns.js';
import {
  type HelpFlag,
  helpFlag,
  type ManifestCommand,
  type ManifestCommands,
} from './manifest.js';
import {
  flagsIn,
  GROUPS,
  type GroupCommand,
  PROGRAMS,
  type ProgramName,
  SECTIONS,
  type Section,
} from './programs.js';

/** Minimum width of the name column in a list of commands. */
const MIN_NAME_WIDTH = 11;
/** oclif's placeholder for the name of the program. */
const BIN = '<%= config.bin %>';

/** Returns the help page of a command or group: its description and usage. */
export function helpPage(
  program: ProgramName,
  found: FoundCommand,
  commands: ManifestCommands,
): string {
  const usage = usagePage(program, found, commands, exampleList(program, found, commands));
  if (PROGRAMS[program].helpIsUsage) return usage;
  const { description, summary } = describe(program, found, commands);
  const page = `${(description ?? summary).trimEnd()}\n\n${usage}`;
  if (PROGRAMS[program].listsGlobalFlags) return page;
  return `${page}Use "${program} options" for a list of global command-line options (applies to all commands).\n`;
}

/**
 * Returns the usage text of a command, without the description. Printed after a parse error.
 * @param examples the text to print below the usage line
 */
export function usagePage(
  program: ProgramName,
  found: FoundCommand,
  commands: ManifestCommands,
  examples = '',
): string {
  const path = found.path.map((node) => node.name).join(' ');
  const { usage, flags } = describe(program, found, commands);
  const children = [...found.node.children.values()].filter(
    ({ id }) => id === undefined || commands[id]?.hidden !== true,
  );
  const parts = ['Usage:\n'];
  if (found.node.id !== undefined) parts.push(`  ${program} ${ownUsage(program, usage)} [flags]\n`);
  if (children.length > 0) parts.push(`  ${path} [command]\n`);
  parts.push(examples);
  if (children.length > 0) parts.push(childList(program, found, children, commands));
  const local = flags.filter((flag) => !flag.inherited && !flag.hidden);
  const inherited = flags.filter((flag) => flag.inherited && !flag.hidden);
  if (local.length > 0) parts.push('\nFlags:\n', flagUsages(local));
  if (inherited.length > 0) parts.push('\nGlobal Flags:\n', flagUsages(inherited));
  if (children.length > 0) {
    parts.push(`\nUse "${path} [command] --help" for more information about a command.\n`);
  }
  return parts.join('');
}

/** Returns what Go's `flag` package prints for `-h` and after an invalid command line. */
export function goFlagUsage(
  program: ProgramName,
  found: FoundCommand,
  commands: ManifestCommands,
): string {
  const command = found.node.id === undefined ? undefined : commands[found.node.id];
  const flags = { ...command?.flags, ...PROGRAMS[program].globalFlags };
  const rows = Object.entries(flags)
    .map(([name, flag]) => helpFlag(name, flag))
    .toSorted((left, right) => (left.name < right.name ? -1 : 1))
    .map(({ name, short, valueName, description, shownDefault }) => {
      const names = short === undefined ? `-${name}` : `-${short}, -${name}`;
      const head = valueName === '' ? names : `${names} ${valueName}`;
      const fallback = shownDefault === undefined ? '' : ` (default ${shownDefault})`;
      return `  ${head}\n    \t${description.replaceAll('\n', '\n    \t')}${fallback}\n`;
    });
  return `Usage of ${program}:\n${rows.join('')}`;
}

/**
 * Returns the usage that `txn` prints after a request, such as `put key value`, with an invalid
 * flag. As in etcdctl, the usage line is indented by three spaces instead of two: cobra prints the
 * name of the parent command and a space first, and that name is empty for these requests.
 */
export function commandUsage(usage: string, flags: Flags): string {
  const [name] = usage.split(' ', 1);
  const shown = Object.entries(flags).map(([flagName, flag]) => helpFlag(flagName, flag));
  shown.push(helpFlag('help', boolFlag(`help for ${name}`, { short: 'h' })));
  return `Usage:\n   ${usage} [flags]\n\nFlags:\n${flagUsages(shown)}`;
}

/**
 * Formats flags like pflag's FlagUsages: one line per flag, sorted by name, descriptions aligned.
 * If a description contains a word in back quotes, that word names the value.
 */
export function flagUsages(flags: readonly HelpFlag[]): string {
  const rows = flags
    .toSorted((left, right) => (left.name < right.name ? -1 : 1))
    .map((flag) => {
      const quoted = /`([^`]*)`/.exec(flag.description)?.[1];
      const valueName = quoted ?? flag.valueName;
      const short = flag.short === undefined ? '      ' : `  -${flag.short}, `;
      const head = `${short}--${flag.name}${valueName === '' ? '' : ` ${valueName}`}`;
      const fallback = flag.shownDefault === undefined ? '' : ` (default ${flag.shownDefault})`;
      const text = flag.description.replace(/`([^`]*)`/, '$1');
      return [head, `${text}${fallback}`];
    });
  return columns(rows, { gap: '   ' });
}

interface Description {
  readonly summary: string;
  readonly description: string | undefined;
  readonly usage: string;
  readonly flags: readonly HelpFlag[];
}

function describe(
  program: ProgramName,
  found: FoundCommand,
  commands: ManifestCommands,
): Description {
  const { node } = found;
  const help = helpFlag('help', boolFlag(`help for ${node.name}`, { short: 'h' }));
  const command = node.id === undefined ? undefined : commands[node.id];
  const globals = shownGlobals(program, found);
  if (command !== undefined) {
    const own = Object.entries(flagsIn(program, command)).map(([name, flag]) =>
      helpFlag(name, flag),
    );
    return {
      summary: named(command.summary ?? '', program),
      description: command.description,
      usage: command.usage,
      flags: [...own, help, ...globals],
    };
  }
  const isRoot = found.path.length === 1;
  const group = isRoot ? undefined : groupOf(node.name);
  const own = Object.entries(group?.flags ?? {}).map(([name, flag]) => ({
    ...helpFlag(name, flag),
    inherited: false,
  }));
  return {
    summary: group?.summary ?? PROGRAMS[program].summary,
    description: undefined,
    usage: group?.usage ?? '',
    flags: [...own, { ...help, hidden: isRoot && program === 'etcdctl' }, ...globals],
  };
}

/** Returns the global flags if the program's help pages list them. */
function shownGlobals(program: ProgramName, found: FoundCommand): HelpFlag[] {
  const { listsGlobalFlags, globalFlags } = PROGRAMS[program];
  if (!listsGlobalFlags) return [];
  const inherited = found.path.length > 1;
  return Object.entries(globalFlags).map(([name, flag]) => ({
    ...helpFlag(name, flag),
    inherited,
  }));
}

/**
 * Removes the first word of a usage line if the program's name replaces it: for etcd-dump-db,
 * `dump-db hash` becomes `hash`.
 */
function ownUsage(program: ProgramName, usage: string): string {
  const word = `${PROGRAMS[program].root} `;
  return usage.startsWith(word) ? usage.slice(word.length) : usage;
}

function childList(
  program: ProgramName,
  found: FoundCommand,
  children: readonly CommandNode[],
  commands: ManifestCommands,
): string {
  const width = Math.max(MIN_NAME_WIDTH, ...children.map((child) => child.name.length));
  const line = (child: CommandNode) =>
    `  ${child.name.padEnd(width)} ${commandSummary(program, child, commands)}\n`;
  if (found.path.length > 1 || PROGRAMS[program].listsGlobalFlags)
    return `\nAvailable Commands:\n${children.map(line).join('')}`;
  return SECTIONS.map((section) => {
    const members = children.filter((child) => sectionOf(child, commands) === section);
    return members.length === 0 ? '' : `\n${section}\n${members.map(line).join('')}`;
  }).join('');
}

/** Returns the summary line of a command or group, as shown in a list of commands. */
export function commandSummary(
  program: ProgramName,
  child: CommandNode,
  commands: ManifestCommands,
): string {
  return named(childInfo(child, commands).summary, program) + hint(program, child);
}

function sectionOf(child: CommandNode, commands: ManifestCommands): Section {
  return childInfo(child, commands).section;
}

/** Returns the examples of a command, with the program's name filled in. */
export function commandExamples(program: ProgramName, command: ManifestCommand): string[] {
  const { root } = PROGRAMS[program];
  return (command.examples ?? []).map((text) =>
    named(root === undefined ? text : text.replaceAll(`${BIN} ${root}`, BIN), program),
  );
}

function exampleList(
  program: ProgramName,
  { node }: FoundCommand,
  commands: ManifestCommands,
): string {
  const command = node.id === undefined ? undefined : commands[node.id];
  const examples = command === undefined ? [] : commandExamples(program, command);
  if (examples.length === 0) return '';
  const lines = examples.join('\n').split('\n');
  return `\nExamples:\n${lines.map((line) => `  ${line}\n`).join('')}`;
}

/** Returns the text that etcdctl's list of commands appends to most groups. */
function hint(program: ProgramName, child: CommandNode): string {
  const isPlain = program !== 'etcdctl' || child.children.size === 0 || child.name === 'snapshot';
  return isPlain ? '' : `. Use \`${program} ${child.name} --help\` to see subcommands`;
}

function named(text: string, program: string): string {
  return text.replaceAll(BIN, program);
}

function childInfo(
  child: CommandNode,
  commands: ManifestCommands,
): { summary: string; section: Section } {
  const command = child.id === undefined ? undefined : commands[child.id];
  const fallback = groupOf(child.name);
  return {
    summary: command?.summary ?? (command === undefined ? fallback.summary : ''),
    section: command?.section ?? fallback.section,
  };
}

/** Describes a group, also one that {@link GROUPS} does not have, such as a plugin's. */
function groupOf(name: string): GroupCommand {
  const summary = `${name.charAt(0).toUpperCase()}${name.slice(1)} related commands`;
  return GROUPS[name] ?? { summary, usage: `${name} <subcommand>`, section: 'Utility commands' };
}

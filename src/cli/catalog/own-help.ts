/**
 * The help pages under the name `etcdkit`: examples first, flags in groups, and text wrapped to the
 * width of the terminal. Under the names of etcd's programs, `help.ts` prints pages in their layout
 * instead.
 */
import type { Flags } from '../../base/flags/declaration.js';
import type { CommandNode, FoundCommand } from '../args/command-tree.js';
import { COMMANDS_BY_TASK } from './commands-by-task.js';
import { flagGroups } from './flag-groups.js';
import { commandExamples, commandSummary } from './help.js';
import {
  type HelpFlag,
  helpFlag,
  type ManifestCommand,
  type ManifestCommands,
} from './manifest.js';
import { overview } from './overview.js';
import { PROGRAMS } from './programs.js';
import { fillLines, wrap } from './wrap.js';

/**
 * The maximum width of the column with the flags' names. A longer name gets a line of its own, so
 * that the column of descriptions stays wide enough.
 */
const MAX_HEAD = 28;
/** A description that is one long paragraph is split into paragraphs of about this length. */
const PARAGRAPH_LENGTH = 320;
/** How many examples the page of a group shows. */
const GROUP_EXAMPLES = 6;
const GLOBAL_FLAGS_NOTE =
  'For --endpoints, --context, --kubeadm and other global flags: etcdkit options';

/** Returns the page of the program, of a group or of a command. */
export async function ownHelpPage(
  { path, node }: FoundCommand,
  commands: ManifestCommands,
  width: number,
): Promise<string> {
  const command = commands[node.id ?? ''];
  if (command !== undefined) return (await commandPage(command, node, commands, width)).join('\n');
  if (path.length === 1) return topPage(commands, width);
  const words = path.map(({ name }) => name).join(' ');
  return [...groupPage(node, commands, width), commandHelpNote(words, width)].join('\n');
}

/** Returns the page of `etcdkit options`. */
export function optionsPage(width: number): string {
  const flags = Object.entries(PROGRAMS.etcdkit.globalFlags);
  return [
    wrap('The following options can be passed to any command:', width),
    exampleList(
      ['etcdkit get greeting --endpoints 10.0.0.1:2379', 'etcdkit doctor --kubeadm'],
      width,
    ),
    `Flags:\n${flagList(
      flags.map(([name, flag]) => helpFlag(name, flag)),
      width,
    )}`,
  ].join('\n');
}

/** Returns the page of `etcdkit help --all`. */
export function allCommandsPage(
  root: CommandNode,
  commands: ManifestCommands,
  width: number,
): string {
  const all = visibleChildren(root, commands);
  const nameWidth = Math.max(...all.map(({ name }) => name.length));
  const list = (nodes: readonly CommandNode[]) => commandList(nodes, commands, width, nameWidth);
  const tasks = Object.entries(COMMANDS_BY_TASK).map(([task, names]) => {
    const nodes = names.flatMap((name) => root.children.get(name) ?? []);
    return `${wrap(task, width)}${list(nodes)}`;
  });
  const listed = Object.values(COMMANDS_BY_TASK).flat();
  return [
    ...tasks,
    `Other commands\n${list(all.filter(({ name }) => !listed.includes(name)))}`,
    wrap(GLOBAL_FLAGS_NOTE, width),
    commandHelpNote('etcdkit', width),
  ].join('\n');
}

function commandHelpNote(words: string, width: number): string {
  return wrap(`More about a command: ${words} COMMAND --help`, width);
}

/** The overview, and the commands of plugins, of which it knows nothing. */
function topPage(commands: ManifestCommands, width: number): string {
  const rows = Object.values(commands)
    .filter(({ pluginType, hidden }) => pluginType === 'user' && hidden !== true)
    .map(({ id, summary = '' }) => wrap(summary, width, `  ${id.replaceAll(':', ' ')}  `));
  return overview(width) + (rows.length === 0 ? '' : `\nPlugins\n${rows.join('')}`);
}

function groupPage(group: CommandNode, commands: ManifestCommands, width: number): string[] {
  const children = visibleChildren(group, commands);
  const examples = children.flatMap(({ id = '' }) => {
    const command = commands[id];
    return command === undefined ? [] : commandExamples('etcdkit', command).slice(0, 1);
  });
  const nameWidth = Math.max(...children.map(({ name }) => name.length));
  return [
    wrap(sentence(commandSummary('etcdkit', group, commands)), width),
    ...(examples.length > 0 ? [exampleList(examples.slice(0, GROUP_EXAMPLES), width)] : []),
    `Commands:\n${commandList(children, commands, width, nameWidth)}`,
  ];
}

async function commandPage(
  command: ManifestCommand,
  node: CommandNode,
  commands: ManifestCommands,
  width: number,
): Promise<string[]> {
  const summary = commandSummary('etcdkit', node, commands);
  const examples = commandExamples('etcdkit', command);
  const description = command.description?.trim() ?? '';
  const usage = /\[(options|flags)/.test(command.usage)
    ? command.usage
    : `${command.usage} [flags]`;
  const isServer = command.id === 'serve';
  const children = visibleChildren(node, commands);
  const nameWidth = Math.max(0, ...children.map(({ name }) => name.length));
  return [
    wrap(sentence(summary), width),
    examples.length === 0 ? '' : exampleList(examples, width),
    `Usage:\n${wrap(usage, width, '  etcdkit ')}`,
    sentence(description) === sentence(summary) ? '' : descriptionText(description, width),
    children.length === 0 ? '' : `Commands:\n${commandList(children, commands, width, nameWidth)}`,
    ...(isServer ? await serverFlagLists(width) : commandFlagLists(command, width)),
    isServer ? '' : wrap(GLOBAL_FLAGS_NOTE, width),
  ].filter((part) => part !== '');
}

function commandFlagLists(command: ManifestCommand, width: number): string[] {
  const flags = Object.entries(command.flags).map(([name, flag]) => helpFlag(name, flag));
  if (command.formats !== undefined) {
    const description = `how to print the result: ${command.formats.join(', ')}`;
    const flag = helpFlag('write-out', PROGRAMS.etcdkit.globalFlags['write-out'] as Flags[string]);
    flags.push({ ...flag, description });
  }
  const shown = flags.filter(({ hidden }) => !hidden);
  const groups = flagGroups(
    command,
    shown.map(({ name }) => name),
  );
  return groups.map(([heading, names]) => {
    const members = shown.filter(({ name }) => names.includes(name));
    return `${heading}:\n${flagList(members, width, shown)}`;
  });
}

async function serverFlagLists(width: number): Promise<string[]> {
  const { SECTIONS } = await import('../../server/config/flag-table.js');
  return Object.entries<Flags>(SECTIONS).flatMap(([heading, flags]) => {
    const all = Object.entries(flags).map(([name, flag]) => helpFlag(name, flag));
    const shown = all.filter(({ hidden }) => !hidden);
    return shown.length === 0 ? [] : `${heading}:\n${flagList(shown, width)}`;
  });
}

/**
 * Lists flags with their descriptions.
 * @param aligned all flags of the page, so that the descriptions begin in the same column under
 *   every heading
 */
function flagList(flags: readonly HelpFlag[], width: number, aligned = flags): string {
  const lengths = aligned.map((flag) => flagHead(flag).length);
  const room = Math.min(MAX_HEAD, Math.floor(width / 3));
  const column = Math.max(8, ...lengths.filter((length) => length <= room)) + 2;
  return flags
    .map((flag) => {
      const fallback = flag.shownDefault === undefined ? '' : ` (default ${flag.shownDefault})`;
      const text = `${flag.description.replace(/`([^`]*)`/, '$1')}${fallback}`.replace(/\s+/g, ' ');
      const head = flagHead(flag);
      if (head.length <= room) return wrap(text, width, head.padEnd(column));
      return `${head}\n${wrap(text, width, ' '.repeat(column))}`;
    })
    .join('');
}

/** As in cobra, a word in back quotes in the description names the value. */
function flagHead({ name, short, valueName, description }: HelpFlag): string {
  const value = /`([^`]*)`/.exec(description)?.[1] ?? valueName;
  return `  ${short === undefined ? '' : `-${short}, `}--${name} ${value}`.trimEnd();
}

function commandList(
  nodes: readonly CommandNode[],
  commands: ManifestCommands,
  width: number,
  nameWidth: number,
): string {
  const row = (node: CommandNode): string =>
    wrap(commandSummary('etcdkit', node, commands), width, `  ${node.name.padEnd(nameWidth)}  `);
  return nodes.map(row).join('');
}

function visibleChildren(node: CommandNode, commands: ManifestCommands): CommandNode[] {
  return [...node.children.values()].filter(({ id = '' }) => commands[id]?.hidden !== true);
}

/**
 * Lists examples. A line that is too long is broken with a backslash, as in a shell, so that it can
 * still be pasted.
 */
function exampleList(examples: readonly string[], width: number): string {
  const lines = examples.flatMap((example) => example.split('\n'));
  const text = lines.map((line) => {
    if (line.startsWith('# '))
      return fillLines(line.slice(2).split(' '), width - 4)
        .map((part) => `  # ${part}\n`)
        .join('');
    if (line.length + 2 <= width) return `  ${line}\n`;
    // Never break the line within a quoted text, or between a flag and its value.
    const words = line.match(/(?:--\S+ (?![-|]))?(?:'[^']*'|"[^"]*"|\S)+/g) ?? [];
    return `  ${fillLines(words, width - 6).join(' \\\n    ')}\n`;
  });
  return `Examples:\n${text.join('')}`;
}

/**
 * Wraps a description to `width`. The lines of a paragraph are joined first. Indented and numbered
 * lines, which form tables and lists, are wrapped one by one and keep their indentation.
 */
function descriptionText(description: string, width: number): string {
  if (description === '') return '';
  const text = description.includes('\n')
    ? description.replace(/(?<=^\S.*)\n(?=[A-Za-z])/gm, ' ')
    : fillLines(description.split(/(?<=\.) (?=[A-Z"-])/), PARAGRAPH_LENGTH).join('\n\n');
  const lines = text.split('\n');
  return lines
    .map((line) => {
      const head = /^ +\S.*? {2,}(?=\S)|^ *(\d\. )?/.exec(line)?.[0] ?? '';
      return wrap(line.slice(head.length), width, head);
    })
    .join('');
}

function sentence(text: string): string {
  return text === '' || text.endsWith('.') ? text : `${text}.`;
}

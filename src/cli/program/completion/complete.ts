/**
 * Finds what the word at the cursor can become: a command, a flag, a flag's value, or an argument.
 * The kind of an argument is read from the command's usage line, so `<key>` is completed with the
 * keys of the cluster. Shells (`answer.ts`) and the prompt of `batch` use this.
 */

import { boolFlag, type Flag, type Flags } from '../../../base/flags/declaration.js';
import { type CommandNode, type FoundCommand, findCommand } from '../../args/command-tree.js';
import { parseArguments } from '../../args/flag-set.js';
import { parseGoArguments } from '../../args/go-flag-set.js';
import { commandSummary } from '../../catalog/help.js';
import { declaredFlags, type ManifestCommands } from '../../catalog/manifest.js';
import { programTree } from '../../catalog/program-tree.js';
import { flagsIn, PROGRAMS, type ProgramName } from '../../catalog/programs.js';
import type { Terminal } from '../../terminal/terminal.js';
import type { Candidate, Completions } from './candidate.js';
import { serverFlags } from './server-flags.js';
import { type ServerSource, serverValues } from './server-values.js';

/** The possible values of an argument: either a fixed list, or the kind of thing to complete. */
type ArgumentValues = readonly string[] | ServerSource | 'files' | 'commands';

/** Maps the name of an argument, as written in the usage lines, to its possible values. */
const VALUES: Readonly<Record<string, ArgumentValues>> = {
  key: 'keys',
  'key or prefix': 'keys',
  prefix: 'keys',
  endkey: 'keys',
  range_end: 'keys',
  memberID: 'members',
  'transferee-member-id': 'members',
  leaseID: 'leases',
  'user name': 'users',
  'role name': 'roles',
  'read or write': ['read', 'write'],
  'permission type': ['read', 'write', 'readwrite'],
  before: 'files',
  after: 'files',
  command: 'commands',
};

const FILE = /\b(file|filename|dir)\b/;

export interface CompletionRequest {
  readonly program: ProgramName;
  readonly commands: ManifestCommands;
  /** The words between the program and the current word. */
  readonly words: readonly string[];
  /** The word at the cursor, up to the cursor. */
  readonly current: string;
  readonly environment: Terminal['environment'];
}

/**
 * Stands for the word at the cursor while the line is parsed. No typed word can be mistaken for it,
 * because arguments cannot contain a zero byte.
 */
const CURSOR = '\0';
/**
 * The id of the command that takes the server's flags. Unlike the flags of other commands, these
 * are not in oclif's manifest, and are loaded from the server's own table.
 */
const SERVER = 'serve';

/**
 * Returns the possible completions of the word at the cursor.
 * @throws UnknownCommandError, ParseError if the words before the cursor are wrong
 */
export async function complete(request: CompletionRequest): Promise<Completions> {
  const { candidates, lead, isFile } = await allCompletions(request);
  const typed = request.current.slice(lead.length);
  return { lead, isFile, candidates: candidates.filter(({ text }) => text.startsWith(typed)) };
}

async function allCompletions(request: CompletionRequest): Promise<Completions> {
  const { program, commands, words, current } = request;
  const root = programTree(program, commands);
  const found = findCommand(root, words);
  const flags = await flagsOf(request, found);
  const hasGoFlags = PROGRAMS[program].hasGoFlags === true || found.node.id === SERVER;
  const cursor = cursorPlace(hasGoFlags, flags, found.argv);
  if (cursor.flag !== undefined) return flagValues(cursor.flag, '');
  if (current.startsWith('-') && !cursor.isAfterDash)
    return flagCompletions(request, flags, cursor);
  const { node } = found;
  if (node.id === undefined) return only(cursor.index === 0 ? subcommands(node, request) : []);
  const usage = commands[node.id]?.usage ?? '';
  const values = argumentValues(usage, cursor.index);
  if (values === 'files') return { lead: '', candidates: [], isFile: true };
  if (values === 'commands') return only(subcommands(findCommand(root, found.argv).node, request));
  if (typeof values !== 'string') return only(values.map((text) => ({ text })));
  return serverCompletions(values, request, { flags, argv: found.argv }, cursor);
}

/** Completes a word that begins with a dash: a flag's name, or the value in `--order=A`. */
function flagCompletions(
  request: CompletionRequest,
  flags: Flags,
  cursor: CursorPlace,
): Completions {
  const [, lead = '', name = ''] = /^(--?([^=]*)=)/.exec(request.current) ?? [];
  if (lead === '') return only(flagNames(request, flags, cursor.given));
  const flag = flags[name];
  return flag === undefined ? only([]) : flagValues(flag, lead);
}

/** Completes an argument whose values only the cluster knows, such as a key or a lease id. */
async function serverCompletions(
  source: ServerSource,
  { program, current, environment }: CompletionRequest,
  line: { readonly flags: Flags; readonly argv: readonly string[] },
  cursor: CursorPlace,
): Promise<Completions> {
  // A program without `--endpoints`, such as etcdutl, talks to no cluster.
  if (!('endpoints' in PROGRAMS[program].globalFlags)) return only([]);
  const onServer = await serverValues(source, current, { program, ...line, environment });
  // Before `--`, omit keys such as `--endpoints=host`, which the program would mistake for flags.
  return only(onServer.filter(({ text }) => cursor.isAfterDash || !text.startsWith('-')));
}

/** Returns completions that are whole words, and not the names of files. */
function only(candidates: readonly Candidate[]): Completions {
  return { lead: '', candidates, isFile: false };
}

/** Returns all flags that the command line may contain. */
async function flagsOf(
  { program, commands }: CompletionRequest,
  found: FoundCommand,
): Promise<Flags> {
  const { id, name } = found.node;
  if (id === SERVER) return serverFlags();
  const command = id === undefined ? undefined : commands[id];
  const own = command === undefined ? {} : declaredFlags(flagsIn(program, command));
  const inherited: Flags[] = found.path.map((node) => node.inheritedFlags);
  const help = boolFlag(`help for ${name}`, { short: 'h' });
  return Object.assign({ help }, PROGRAMS[program].globalFlags, ...inherited, own);
}

interface CursorPlace {
  /** The flag that takes the current word as its value, if any. */
  readonly flag: Flag | undefined;
  /** The number of arguments before the current word, if that word is itself an argument. */
  readonly index: number;
  /** Whether `--` precedes the current word, in which case the word cannot be a flag. */
  readonly isAfterDash: boolean;
  /** Names of the flags that are already on the command line. */
  readonly given: ReadonlySet<string>;
}

/**
 * Determines the role of the current word by parsing the command line with a placeholder instead of
 * that word.
 */
function cursorPlace(hasGoFlags: boolean, flags: Flags, argv: readonly string[]): CursorPlace {
  // Treat all flag values as strings, so that any word can follow a flag even if it is not valid
  // yet.
  const lenient: Flags = Object.fromEntries(
    Object.entries(flags).map(([name, flag]) => [
      name,
      flag.kind === 'bool' ? flag : { ...flag, kind: 'string' as const, valueType: undefined },
    ]),
  );
  const parse = hasGoFlags ? parseGoArguments : parseArguments;
  const { flags: values, positionals, beforeDash, given } = parse(lenient, [...argv, CURSOR]);
  const name = Object.keys(values).find((each) => values[each] === CURSOR);
  return {
    flag: name === undefined ? undefined : flags[name],
    index: positionals.length - 1,
    isAfterDash: beforeDash !== undefined,
    given,
  };
}

function flagValues(flag: Flag, lead: string): Completions {
  const values = flag.type === 'boolean' ? ['false', 'true'] : (flag.options ?? []);
  const isFile = flag.kind === 'string' && values.length === 0;
  return { lead, candidates: values.map((text) => ({ text })), isFile };
}

/**
 * Returns the flags that can still be added: flags that are not on the command line yet, and list
 * flags, which can be repeated. There are many global flags, so they are offered only after the
 * first letter of a name has been typed, unless the program's help pages list them.
 */
function flagNames(
  { program, current }: CompletionRequest,
  flags: Flags,
  given: ReadonlySet<string>,
): Candidate[] {
  const { globalFlags, listsGlobalFlags, hasGoFlags } = PROGRAMS[program];
  const withGlobal = listsGlobalFlags === true || current.length > '--'.length;
  const dashes = hasGoFlags && !current.startsWith('--') ? '-' : '--';
  return Object.entries(flags)
    .filter(
      ([name, { hidden, kind }]) => hidden !== true && (kind === 'strings' || !given.has(name)),
    )
    .filter(([name]) => withGlobal || !Object.hasOwn(globalFlags, name))
    .map(([name, { description = '' }]) => ({ text: `${dashes}${name}`, description }))
    .sort((left, right) => (left.text < right.text ? -1 : 1));
}

function subcommands(node: CommandNode, { program, commands }: CompletionRequest): Candidate[] {
  return [...node.children.values()].map((child) => {
    return { text: child.name, description: commandSummary(program, child, commands) };
  });
}

/**
 * Returns the values of an argument of a command, or an empty list if they are unknown.
 * @param usage the usage line: `get [options] <key> [range_end]`
 * @param position 0 for the first argument. If the last argument in the usage line ends with `...`
 *   or is a command, all further arguments have the same values
 */
function argumentValues(usage: string, position: number): ArgumentValues {
  const names = [...usage.matchAll(/<([^>]+)>|\[([^\]]+)\]/g)]
    .map(([, required, optional]) => required ?? optional ?? '')
    .filter((name) => name !== 'options' && name !== '--');
  const last = names.at(-1);
  const isRepeated = last === 'command' || last?.endsWith('...');
  const name = names[position] ?? (isRepeated ? last : undefined) ?? '';
  if (name.includes('|')) return name.split('|');
  return VALUES[name] ?? (FILE.test(name) ? 'files' : []);
}

/**
 * Finds the lines that a user may have meant by a command line that failed. Each command has
 * several names: its own, and the phrases in its `knownAs` (see `phrase.ts`). The typed line is
 * compared with every name of every command, each comparison earns points, and the commands with
 * the most points win.
 */

import { boolFlag, type Flags } from '../../../base/flags/declaration.js';
import {
  declaredFlags,
  type ManifestCommand,
  type ManifestCommands,
} from '../../catalog/manifest.js';
import { PROGRAMS } from '../../catalog/programs.js';
import { NO_SURROUNDINGS, type Surroundings } from '../../connection/target-flags.js';
import { serverFlags } from '../completion/server-flags.js';
import { matchPhrase, mayMatch } from './match-phrase.js';
import { helpLine, maxArguments, meantLine, surroundingsFor } from './meant-line.js';
import { type Phrase, parsePhrase } from './phrase.js';
import { readTypedLine } from './typed-line.js';

/** What the user may have meant. It is only shown, never run. */
export interface Correction {
  readonly command: ManifestCommand;
  /**
   * The suggested line, ready to paste. If a typed flag or argument has no counterpart in the
   * command, it is `etcdkit COMMAND --help`.
   */
  readonly line: string;
  readonly explanation: string | undefined;
  /**
   * Whether a phrase has changed more than the command's name, as when `rmdir /app` becomes `del
   * /app/ --prefix`.
   */
  readonly isRewritten: boolean;
  readonly unknownFlags: readonly string[];
}

/** A correction with the points that it has earned. */
interface Candidate extends Correction {
  readonly points: number;
  readonly isOwnName: boolean;
}

/** One way to name a command. */
interface Name {
  readonly command: ManifestCommand;
  readonly phrase: Phrase;
  readonly isOwnName: boolean;
  /** Added to the points of a match. */
  readonly bias: number;
}

/** The command that the parser has already recognized in the line. */
export interface TypedCommand {
  readonly id: string;
  /** False if a word was abbreviated, and so may have been expanded to the wrong command. */
  readonly isSpeltOut: boolean;
}

/** What is the same for all comparisons of one line. */
interface Search {
  readonly vocabulary: ReadonlySet<string>;
  readonly typedCommand: TypedCommand | undefined;
  readonly surroundings: Surroundings;
}

const MAX_CORRECTIONS = 3;
/** Points that a candidate loses if the command has no counterpart for a typed flag or argument. */
const UNEXPLAINED = 8;
/** Names of other programs, which users may type before a command out of habit. */
const OTHER_PROGRAMS = /^(git|kubectl|restic|redis-cli|consul|kv|etcdctl|etcdutl|etcdkit|key)$/;
const HELP_FLAG = { help: boolFlag('help', { short: 'h' }) };

/**
 * Returns the likeliest meanings of a command line of `etcdkit`: usually one, several if they are
 * equally likely, or none.
 * @param typedCommand a correction must explain at least as many words as this command has
 */
export async function correctionsOf(
  argv: readonly string[],
  commands: ManifestCommands,
  typedCommand?: TypedCommand,
  surroundings: Surroundings = NO_SURROUNDINGS,
): Promise<Correction[]> {
  const offered = Object.values(commands).filter(
    ({ programs, hidden }) => programs.includes('etcdkit') && !hidden,
  );
  const names = offered.flatMap(namesOf);
  const vocabulary = new Set(
    names.flatMap(({ phrase }) => phrase.words.flatMap((part) => part.spellings)),
  );
  const ofServer = await serverFlags();
  const candidates = variantsOf(argv, vocabulary).flatMap((words) =>
    names
      .filter(({ phrase, isOwnName }) => mayMatch(phrase, words, { isOwnName, vocabulary }))
      .flatMap(
        (name) =>
          candidateOf(name, words, allFlags(name.command, ofServer), {
            vocabulary,
            typedCommand,
            surroundings,
          }) ?? [],
      ),
  );
  const most = Math.max(...candidates.map(({ points }) => points));
  const best = candidates.filter(({ points }) => points === most);
  return best
    .filter(({ command }, at) => best.findIndex((other) => other.command === command) === at)
    .slice(0, MAX_CORRECTIONS)
    .map((chosen) => {
      // If the command's real name matches too and gives the same suggested line, then the phrase
      // has changed nothing, and the correction does not count as rewritten.
      const isPlain = candidates.some(
        ({ isOwnName, line }) => isOwnName && haveSameWords(line, chosen.line),
      );
      return { ...chosen, isRewritten: chosen.isRewritten && !isPlain };
    });
}

function haveSameWords(one: string, other: string): boolean {
  return String(one.split(' ').sort()) === String(other.split(' ').sort());
}

function allFlags(command: ManifestCommand, ofServer: Flags): Flags {
  if (command.id === 'serve') return { ...ofServer, ...HELP_FLAG };
  return { ...PROGRAMS.etcdkit.globalFlags, ...declaredFlags(command.flags), ...HELP_FLAG };
}

/**
 * Returns all names of a command. Each name gets a small bias, which is added to its points and
 * decides between nearly equal matches: the command's real name beats a phrase of its `knownAs`,
 * and both beat the derived names, such as `list member` for `member list`.
 */
function namesOf(command: ManifestCommand): Name[] {
  const words = command.id.split(':');
  const name = (text: string, bias: number, isOwnName = false): Name => {
    const phrase = parsePhrase(text);
    // A phrase that names its arguments, such as `rename KEY NEW_KEY`, is more specific than one
    // that accepts any, such as `rename`, so it wins a tie.
    return { command, phrase, isOwnName, bias: bias + (phrase.meant === undefined ? 0 : 0.5) };
  };
  const declared = (command.knownAs ?? []).map((text) => name(text, 0));
  // A command of two words also answers to the reverse order (`list members`) and to its second
  // word alone (`health` for `endpoint health`). `bbolt` and `dump-db` are left out: someone who
  // types `keys` or `info` hardly means these low-level tools.
  const isPlain = words.length === 2 && !['bbolt', 'dump-db'].includes(words[0] ?? '');
  const derived = isPlain ? [name(words.toReversed().join(' '), -1), name(`${words[1]}`, -2)] : [];
  return [name(words.join(' '), 0.25, true), ...declared, ...derived];
}

/**
 * Returns the forms of the line to compare. A leading name of another program, such as `git`, is
 * dropped. If the first word is like `member-list`, a second form has it as two words.
 */
function variantsOf(argv: readonly string[], vocabulary: ReadonlySet<string>): string[][] {
  const start = argv.findIndex((word) => !OTHER_PROGRAMS.test(word));
  const [first = '', ...rest] = argv.slice(Math.max(start, 0));
  const [, group, verb] = /^([a-z]+)[-:_](.+)$/.exec(first) ?? [];
  const isJoined = group !== undefined && verb !== undefined && !vocabulary.has(first);
  return [[first, ...rest], ...(isJoined ? [[group, verb, ...rest]] : [])];
}

/** Compares the line with one name of one command. Returns undefined if they do not match. */
function candidateOf(
  { command, phrase, isOwnName, bias }: Name,
  argv: readonly string[],
  flags: Flags,
  { vocabulary, typedCommand, surroundings }: Search,
): Candidate | undefined {
  const commandWords = typedCommand?.id.split(':').length ?? 0;
  const typed = readTypedLine(argv, flags, phrase.flags);
  const match = matchPhrase(phrase, typed, { isOwnName, vocabulary });
  if (match === undefined || match.commandWords < commandWords) return undefined;
  const points = match.points + bias;
  const { unknownFlags } = typed;
  const helpOnly = { command, isOwnName, line: helpLine(command), isRewritten: false };

  const phraseMeansHelp = phrase.meant?.includes('--help') === true;
  if (phraseMeansHelp || typed.flags.some(({ name }) => name === 'help')) {
    const explanation = phraseMeansHelp ? phrase.explanation : undefined;
    return { ...helpOnly, explanation, unknownFlags: [], points };
  }

  // If a flag or an argument has no counterpart, point to the help instead of offering a line
  // without it. Leaving out a flag such as `--dry-run` could turn a cautious line into a harmful
  // one.
  const allowed = phrase.meant === undefined ? maxArguments(command) : 0;
  const isRightCommand = isOwnName && commandWords > 0;
  const hasSurplusArguments = match.rest.length > allowed && !isRightCommand;
  if (unknownFlags.length > 0 || hasSurplusArguments) {
    if (match.commandWords === 0) return undefined;
    // The user has named a command, and the line does not fit this other one either.
    if (command.id !== typedCommand?.id && typedCommand?.isSpeltOut) return undefined;
    return { ...helpOnly, explanation: undefined, unknownFlags, points: points - UNEXPLAINED };
  }

  return {
    command,
    isOwnName,
    line: meantLine(
      command,
      phrase,
      typed,
      match,
      isRightCommand,
      surroundingsFor(command, surroundings),
    ),
    explanation: phrase.explanation,
    isRewritten: phrase.meant !== undefined,
    unknownFlags,
    points,
  };
}

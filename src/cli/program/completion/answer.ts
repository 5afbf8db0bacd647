/**
 * Answers a shell when the user presses Tab. The completion script (`scripts.ts`) runs this program
 * with a hidden command such as `__complete`, and with the words typed so far. `complete.ts` finds
 * the candidates, and this file prints them in the form that the script expects.
 *
 * `__complete` speaks the protocol of the Go library cobra, so the scripts that the real etcdctl
 * has generated work too.
 */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { isPrintable } from '../../../base/go-format.js';
import { UnknownCommandError } from '../../args/command-tree.js';
import { ParseError } from '../../args/flag-set.js';
import type { ManifestCommands } from '../../catalog/manifest.js';
import type { ProgramName } from '../../catalog/programs.js';
import { ExitCode } from '../../exit.js';
import type { Terminal } from '../../terminal/terminal.js';
import { continueBashLine, splitBashLine } from './bash-words.js';
import type { Completions } from './candidate.js';
import { complete } from './complete.js';

/** Bits that tell cobra's scripts what to do with the printed words (cobra: completions.go). */
const NO_SPACE = { value: 2, name: 'ShellCompDirectiveNoSpace' };
const NO_FILES = { value: 4, name: 'ShellCompDirectiveNoFileComp' };
/** No bit is set: if no words were printed, the shell completes the names of files. */
const DEFAULT_DIRECTIVE = 'ShellCompDirectiveDefault';

/**
 * Matches words that no shell expands or executes. Only such words are offered to cobra's scripts,
 * which insert a word without quotes and pass the line to `eval` when the next word is completed. A
 * key such as `$(reboot)` would otherwise be run.
 */
const NEEDS_NO_QUOTES = /^[\p{L}\p{N}_:./-][\p{L}\p{N}_@%+=:,./-]*$/u;

type Find = (words: readonly string[]) => Promise<Completions>;

/** Maps each hidden command that shells use to request completions to its handler. */
const ANSWERS: Readonly<
  Record<string, (words: readonly string[], find: Find, terminal: Terminal) => Promise<void>>
> = {
  __complete: (words, find, terminal) => answerCobra(words, find, terminal, true),
  __completeNoDesc: (words, find, terminal) => answerCobra(words, find, terminal, false),
  __complete_bash: async (words, find, { out }) => out(await answerBash(words, find)),
  __complete_zsh: async (words, find, { out }) => out(await answerZsh(words, find, true)),
  __completeNoDesc_zsh: async (words, find, { out }) => out(await answerZsh(words, find, false)),
};

/**
 * Prints the possible completions of the word at the cursor.
 * @param argv the hidden command and its arguments
 * @returns the exit code
 */
export async function answerCompletion(
  program: ProgramName,
  argv: readonly string[],
  commands: ManifestCommands,
  terminal: Terminal,
): Promise<number> {
  const [name = '', ...words] = argv;
  const { environment } = terminal;
  const find: Find = (typed) =>
    complete({
      program,
      commands,
      words: typed.slice(0, -1),
      current: typed.at(-1) ?? '',
      environment,
    });
  try {
    const answer = ANSWERS[name];
    if (answer === undefined) throw new UnknownCommandError(`unknown command "${name}"`);
    await answer(words, find, terminal);
    return ExitCode.Success;
  } catch (error) {
    if (!isWrongLine(error)) throw error;
    terminal.error(`Error: ${error.message}\n`);
    return ExitCode.Error;
  }
}

function isWrongLine(error: unknown): error is UnknownCommandError | ParseError {
  return error instanceof UnknownCommandError || error instanceof ParseError;
}

/**
 * Prints one word per line, with its description after a tab, and a directive in the last line. As
 * in cobra, the exit code is 0 even if the command line is wrong, and stderr explains the
 * directive.
 */
async function answerCobra(
  words: readonly string[],
  find: Find,
  terminal: Terminal,
  withDescriptions: boolean,
): Promise<void> {
  const { candidates, isFile } = await find(words).catch((error: unknown) => {
    if (!isWrongLine(error)) throw error;
    terminal.error(`[Error] ${error.message}\n`);
    return { candidates: [], isFile: true };
  });
  const usable = candidates.filter(({ text }) => NEEDS_NO_QUOTES.test(text));
  const lines = usable.map(({ text, description = '' }) =>
    withDescriptions && description !== '' ? `${text}\t${oneLine(description)}\n` : `${text}\n`,
  );
  const directives = [
    ...(usable.some(({ text }) => text.endsWith('/')) ? [NO_SPACE] : []),
    ...(isFile ? [] : [NO_FILES]),
  ];
  const sum = directives.reduce((total, { value }) => total + value, 0);
  const names = directives.map(({ name }) => name).join(', ') || DEFAULT_DIRECTIVE;
  terminal.out(`${lines.join('')}:${sum}\n`);
  terminal.error(`Completion ended with directive: ${names}\n`);
}

/**
 * Answers `__complete_bash LINE REPLACED`. REPLACED is the suffix of LINE that bash will replace.
 * The first line of the answer is `files` if bash has to complete the name of a file; otherwise
 * that line says whether bash adds a space after the word: `nospace` or `space`. The other lines
 * are the possible replacements, with quotes.
 */
async function answerBash(
  [line = '', replaced = '']: readonly string[],
  find: Find,
): Promise<string> {
  const [, ...words] = splitBashLine(line).words;
  const { lead, candidates, isFile } = await find(words);
  const isOnly = candidates.length === 1;
  const replacements = candidates
    .map(({ text }) => continueBashLine(line, replaced, lead + text, isOnly))
    .filter((text) => text !== undefined);
  const ending = isOnly && candidates[0]?.text.endsWith('/') ? 'nospace' : 'space';
  return [isFile ? 'files' : ending, ...replacements].map((text) => `${text}\n`).join('');
}

/**
 * Answers `__complete_zsh WORD...`, or `__completeNoDesc_zsh WORD...`, which asks for no
 * descriptions. Each item of the answer ends with a zero byte. The first item is `files` if zsh has
 * to complete the name of a file, `values` if words follow, or `described` if words with
 * descriptions follow, in the format of zsh's `_describe`.
 */
async function answerZsh(
  words: readonly string[],
  find: Find,
  withDescriptions: boolean,
): Promise<Buffer> {
  const { lead, candidates, isFile } = await find(words);
  const isDescribed =
    withDescriptions && candidates.some(({ description }) => description !== undefined);
  const items = candidates.map(({ text, description = '' }) => {
    const word = lead + text;
    return isDescribed ? `${word.replaceAll(/[\\:]/g, '\\$&')}:${oneLine(description)}` : word;
  });
  const kindOfWords = isDescribed ? 'described' : 'values';
  const kind = isFile ? 'files' : kindOfWords;
  return Buffer.concat([kind, ...items].flatMap((item) => [argumentBytes(item), Buffer.alloc(1)]));
}

/**
 * Returns the first line of a description and replaces unprintable characters with spaces, because
 * descriptions can come from the server.
 */
function oneLine(text: string): string {
  const [line = ''] = text.split('\n', 1);
  return [...line].map((rune) => (isPrintable(rune) ? rune : ' ')).join('');
}

/**
 * After a command line of `etcdkit` has failed, tells the user which line was probably meant. For
 * `etcdkit rm a`, the error is followed by `etcdkit del a`. `corrections.ts` finds such lines, and
 * this file decides whether to show them, and words the advice. A suggested line is never run.
 */

import { etcdkitLine } from '../../../base/command-variables.js';
import { errorMessage } from '../../../base/errors.js';
import { withoutPrivateKeys } from '../../../base/private-keys.js';
import { shellWord } from '../../../base/shell-word.js';
import { type FoundCommand, UnknownCommandError } from '../../args/command-tree.js';
import { ParseError } from '../../args/flag-set.js';
import { declaredFlags, type ManifestCommands } from '../../catalog/manifest.js';
import { GROUPS, PROGRAMS } from '../../catalog/programs.js';
import { wrap } from '../../catalog/wrap.js';
import type { Surroundings } from '../../connection/target-flags.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { type Correction, correctionsOf } from './corrections.js';
import { linesOfReadings } from './readings.js';
import { readTypedLine } from './typed-line.js';

/** A command line of `etcdkit` that has failed. */
interface FailedLine {
  readonly argv: readonly string[];
  /** Undefined if the line names no command or group. */
  readonly found: FoundCommand | undefined;
  readonly commands: ManifestCommands;
  readonly width: number;
  readonly surroundings: Surroundings;
}

/**
 * If the typed command lacks a flag, the advice names the commands that have it, unless there are
 * more than this many.
 */
const MAX_OWNERS = 6;

/**
 * Returns the whole report of a line with an unknown command, or with flags that cannot be parsed.
 */
export async function wrongLineReport(
  error: UnknownCommandError | ParseError,
  failed: FailedLine,
): Promise<string> {
  const [headline = ''] = error.message.split('\n');
  const corrections = await correctionsFor(failed);
  // If the error is about a flag's value and the suggested line still has that value, the line
  // would only fail again. Point to the help instead.
  const value = /^invalid argument "(.*?)" for/s.exec(error.message)?.[1];
  const isRepetition = value !== undefined && corrections.some(({ line }) => hasValue(line, value));
  const advice =
    corrections.length > 0 && !isRepetition
      ? correctionsText(corrections, failed)
      : helpAdvice(error, failed);
  return `Error: ${withoutPrivateKeys(headline)}\n${advice}`;
}

/**
 * Returns what to add to the error of a command that was found and has run, if the line may have
 * meant something else. The text is empty otherwise.
 */
export async function adviceAfterFailure(error: unknown, failed: FailedLine): Promise<string> {
  const command = failed.commands[failed.found?.node.id ?? ''];
  const readings =
    command && linesOfReadings(error, command, failed.found?.argv ?? [], failed.surroundings);
  if (readings) return readings;
  // The command has understood the line, and has itself said what to run.
  if (error instanceof CommandFailure && /^ {2}etcdkit /m.test(error.hint ?? '')) return '';
  const asKey = await keyTakenAsFile(error, failed);
  if (asKey !== '') return asKey;
  const code = error instanceof CommandFailure ? error.exitCode : undefined;
  const isAbbreviated = hasAbbreviation(failed);
  // Only some failures suggest that another command was meant: bad arguments, a missing file, or a
  // command word that was abbreviated and may have been expanded to the wrong command.
  if (!isAbbreviated && code !== ExitCode.BadArguments && code !== ExitCode.Io) return '';
  const corrections = (await correctionsFor(failed)).filter(
    ({ isRewritten, command }) =>
      isRewritten || (isAbbreviated && command.id !== failed.found?.node.id),
  );
  if (corrections.length === 0) return '';
  const abbreviation = isAbbreviated
    ? `The command was taken as short for "${commandWordsOf(failed).join(' ')}".\n`
    : '';
  return abbreviation + correctionsText(corrections, failed);
}

function commandWordsOf({ found }: FailedLine): string[] {
  return found?.path.slice(1).map(({ name }) => name) ?? [];
}

function hasAbbreviation(failed: FailedLine): boolean {
  return commandWordsOf(failed).some((word) => !failed.argv.includes(word));
}

function correctionsFor(failed: FailedLine): Promise<Correction[]> {
  const id = failed.found?.node.id;
  const typed = id === undefined ? undefined : { id, isSpeltOut: !hasAbbreviation(failed) };
  return correctionsOf(failed.argv, failed.commands, typed, failed.surroundings);
}

function correctionsText(corrections: readonly Correction[], failed: FailedLine): string {
  return corrections
    .map(
      (correction) =>
        `${wrap(`${leadOf(correction, failed)}:`, failed.width)}  ${correction.line}\n`,
    )
    .join('');
}

/** Returns the sentence that is printed above a suggested line, without its colon. */
function leadOf(correction: Correction, { found, commands }: FailedLine): string {
  const { command, explanation, unknownFlags } = correction;
  if (explanation !== undefined) return explanation;
  const name = `"${command.id.replaceAll(':', ' ')}"`;
  const isTypedCommand = command.id === found?.node.id;
  const summary = (command.summary ?? '').replace('<%= config.bin %>', 'etcdkit');
  const purpose = `${name} ${summary.charAt(0).toLowerCase()}${summary.slice(1)}`;
  const [flag] = unknownFlags;
  if (flag === undefined) return isTypedCommand ? 'Did you mean' : purpose;
  if (!isTypedCommand) return `${purpose}, but has no flag ${flag}. To see its flags`;
  const owners = Object.values(commands)
    .filter(({ flags }) => flag.startsWith('--') && Object.hasOwn(flags, flag.slice(2)))
    .map(({ id }) => id.replaceAll(':', ' '));
  const isTelling = owners.length > 0 && owners.length <= MAX_OWNERS;
  const others = isTelling ? `${flag} belongs to ${owners.join(', ')}. ` : '';
  return `${others}To see the flags of ${name}`;
}

/** Points to the nearest help page, when no better line can be suggested. */
function helpAdvice(error: UnknownCommandError | ParseError, { found }: FailedLine): string {
  const words =
    error instanceof ParseError
      ? (found?.path.slice(1).map(({ name }) => name) ?? [])
      : error.id
          .split(':')
          .slice(0, -1)
          .filter((word) => Object.hasOwn(GROUPS, word));
  const listed = error instanceof UnknownCommandError || !found?.node.id ? 'commands' : 'flags';
  const page =
    listed === 'commands' && words.length === 0 ? ['help', '--all'] : [...words, '--help'];
  return `To see the ${listed}:\n  ${etcdkitLine(page)}\n`;
}

/**
 * Returns advice for a line such as `etcdkit diff /app/` on a machine that has such a directory.
 * `diff`, `grep` and some other commands take that argument for a source, and fail because it is
 * none. The advice is the same line with `--prefix`. Returns an empty string in all other cases.
 */
async function keyTakenAsFile(error: unknown, failed: FailedLine): Promise<string> {
  const { argv, found, commands } = failed;
  const command = commands[found?.node.id ?? ''];
  if (found === undefined || command === undefined || !command.usage.endsWith('[key]')) return '';
  const flags = { ...PROGRAMS.etcdkit.globalFlags, ...declaredFlags(command.flags) };
  const typed = readTypedLine(found.argv, flags, []);
  const argument = typed.words.at(-1);
  const isSource = !typed.flags.some(({ name }) => name === 'prefix' || name === 'from');
  if (!flags.prefix?.mayBeSwitch || !isSource || argument === undefined) return '';
  if (!isAboutFile(errorMessage(error), argument)) return '';
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  const withPrefix = end < argv.length ? argv.toSpliced(end, 0, '--prefix') : [...argv, '--prefix'];
  const [correction] = await correctionsFor({ ...failed, argv: withPrefix });
  if (correction === undefined) return '';
  const explanation = `${shellWord(argument)} was taken as a file. If it is a key`;
  return correctionsText([{ ...correction, explanation }], failed);
}

function isAboutFile(message: string, argument: string): boolean {
  return (
    message.includes(argument) &&
    /no such file|does not exist|not found|no database in/i.test(message)
  );
}

function hasValue(line: string, value: string): boolean {
  return [' ', '='].some((before) => `${line} `.includes(`${before}${shellWord(value)} `));
}

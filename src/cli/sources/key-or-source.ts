/**
 * Decides whether an argument is a key, or a source: a file, a directory or an address. Any word is
 * a valid key, so a source that is taken for one would silently find nothing.
 */

import { readdir, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { repeatedWords } from '../../base/flags/secret-flags.js';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { shellWord } from '../../base/shell-word.js';
import { shownText } from '../../base/shown-key.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import { namesCluster } from '../../tools/sources/endpoint-text.js';
import { isBackupName } from '../../tools/stores/file-names.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { type ChosenKeys, chosenKeys } from '../args/grammar.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import { GLOBAL_FLAGS } from '../catalog/global-flags.js';
import { programText, surroundingsOf } from '../connection/target-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';

/** Matches what is meant as a source even if no file has that name. */
const SOURCE_NAME = /\.(db|lmdb|wal|gz|zst|age|tar|tgz|zip|etcd)\/?$|^\.\.?\/|^context:|:\/\//;
/** Matches only the addresses that nobody would use as a key, unlike `user:1000`. */
const ADDRESS = /^(localhost|[\d.]{7,}|\[[\da-f:]+\]):\d+$|^[\w.-]+:2379$/;
/** Matches the names by which a data directory, a WAL or a directory of backups is recognized. */
const SOURCE_FILE = /^(member|wal)$|\.(wal|db\.gz|db\.zst)(\.age)?$/;

export interface ResolvedKeys extends ChosenKeys {
  /**
   * Whether the argument is a key only because no file has its name. It may then be a mistyped
   * path, so the command must end with {@link neitherFileNorKey} if it finds no such key.
   */
  readonly isInferred: boolean;
}

/**
 * Like {@link chosenKeys}, for a command whose argument may be a key or a source. If the flags do
 * not decide, the last argument is a key unless it exists, or has the form of a source.
 * @param at the index of that argument
 * @param isSource recognizes further forms of a source
 * @throws CommandFailure
 */
export async function keyOrSource(
  input: Parameters<typeof chosenKeys>[0],
  at = 0,
  isSource: (word: string) => boolean = () => false,
): Promise<ResolvedKeys> {
  const chosen = chosenKeys(input, at);
  const [word, surplus] = chosen.rest.slice(at);
  const isOpen = chosen.rest.length === input.positionals.length && !input.given.has('prefix');
  const isKey = isOpen && word !== undefined && surplus === undefined && !isSource(word);
  if (isKey && !(await maybeSource(word)))
    return {
      key: word,
      isPrefix: meansPrefix(word, false),
      rest: chosen.rest.slice(0, at),
      isInferred: true,
    };
  return { ...chosen, isPrefix: meansPrefix(chosen.key, chosen.isPrefix), isInferred: false };
}

/** Has the exit code of a missing file. */
export function neitherFileNorKey({ key, isPrefix }: ChosenKeys): CommandFailure {
  const which = isPrefix ? 'no key begins with it' : 'no key has that name';
  return new CommandFailure(
    ExitCode.Io,
    `${shownText(key)} is no file or directory, and ${which}`,
    {
      hint: isPrefix
        ? undefined
        : 'with --prefix after it, it stands for all keys that begin with it',
    },
  );
}

/** A command line as it was typed. */
interface TypedCommand extends Pick<ParsedArguments, 'positionals' | 'given' | 'beforeDash'> {
  readonly name: string;
  readonly argv: readonly string[];
  readonly terminal: Terminal;
}

/**
 * Refuses `get KEY backup.db`, which would print the cluster's keys from KEY up to `backup.db`.
 * @throws CommandFailure
 */
export async function requireRangeEnd(line: TypedCommand): Promise<void> {
  const [key = '', end = ''] = line.positionals;
  // `get http://a http://z` is a range.
  const hasForm = hasSourceForm(end) && !hasSourceForm(key);
  if (isUndecided(line, 1) && (hasForm || (await isStored(end))))
    throw ambiguity(line, 1, 'the end of a range', []);
}

/**
 * Is called if a command whose first argument is a key has found nothing, as `ls backup.db` does.
 * @param withoutKey the words that select all keys
 * @throws CommandFailure if that argument was probably meant as the source
 */
export async function requireKeyMeant(
  line: TypedCommand,
  withoutKey: readonly string[] = [],
): Promise<void> {
  const [key = '', source] = line.positionals;
  if (source !== undefined || line.given.has('prefix') || !isUndecided(line, 0)) return;
  if (hasSourceForm(key) || (await isStored(key))) throw ambiguity(line, 0, 'a key', withoutKey);
}

/** A word after `--` is taken as it is, and with `--from` the source is known. */
function isUndecided({ given, beforeDash }: TypedCommand, at: number): boolean {
  return !given.has('from') && (beforeDash ?? Number.POSITIVE_INFINITY) > at;
}

function ambiguity(
  { name, argv, positionals, given, terminal }: TypedCommand,
  at: number,
  role: string,
  withoutKey: readonly string[],
): CommandFailure {
  const word = positionals[at] ?? '';
  const others = argv.toSpliced(argv.lastIndexOf(word), 1).filter((each) => each !== '--');
  const program = programText([...given], surroundingsOf(terminal.environment));
  const lineWith = (...last: string[]): string =>
    [program, ...repeatedWords([name, ...others, ...last], GLOBAL_FLAGS).map(shellWord)].join(' ');
  const readings = [
    `To read that source:\n  ${lineWith(...withoutKey, '--from', word)}`,
    `To read the cluster:\n  ${lineWith('--', word)}`,
  ];
  const message = `${shownText(withoutUrlSecrets(word))} could be a source or ${role}`;
  return badArguments(message, { hint: readings.join('\n') });
}

function hasSourceForm(word: string): boolean {
  return SOURCE_NAME.test(word) || ADDRESS.test(word) || isBackupName(basename(word));
}

/** In the place of a source, all that exists counts, and all that could be an endpoint. */
async function maybeSource(word: string): Promise<boolean> {
  if (word === '-' || hasSourceForm(word) || namesCluster(word)) return true;
  try {
    return !word.includes('\0') && (await stat(word)) !== undefined;
  } catch (error) {
    if (!isSystemError(error)) throw error;
    // The command opens the path next, and tells of the missing permission.
    return isErrno(error, 'EACCES');
  }
}

/** In the place of a key, a directory counts only by its contents: `/` and `/app/` exist too. */
async function isStored(path: string): Promise<boolean> {
  try {
    if (path.includes('\0')) return false;
    return (
      (await stat(path)).isFile() || (await readdir(path)).some((name) => SOURCE_FILE.test(name))
    );
  } catch (error) {
    if (isSystemError(error)) return false;
    throw error;
  }
}

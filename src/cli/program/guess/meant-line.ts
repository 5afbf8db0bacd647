/**
 * Writes out the command line that is suggested after a mistyped one, once `corrections.ts` has
 * found the command that was meant. Passwords are left out of it, because errors end up in logs.
 */

import { repeatedValue } from '../../../base/flags/secret-flags.js';
import { shellWord } from '../../../base/shell-word.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { CONNECTION_FLAGS, CONTEXT_FLAGS } from '../../catalog/global-flags.js';
import type { ManifestCommand } from '../../catalog/manifest.js';
import { programText, type Surroundings } from '../../connection/target-flags.js';
import type { Match } from './match-phrase.js';
import { isPlaceholder, type Phrase } from './phrase.js';
import type { MeantFlag, TypedLine } from './typed-line.js';

const CLUSTER_FLAGS: readonly string[] = [...CONNECTION_FLAGS, ...Object.keys(CONTEXT_FLAGS)];

export function helpLine(command: ManifestCommand): string {
  return `etcdkit ${command.id.replaceAll(':', ' ')} --help`;
}

/**
 * Returns the corrected line, quoted for a shell. `phrase` is the name of the command that has
 * matched the typed line, such as `rmdir FOLDER => FOLDER --prefix` (see `phrase.ts`). A required
 * argument that the user has not given appears as a placeholder in capitals: `etcdkit put greeting
 * VALUE`.
 * @param isRightCommand whether only flags were wrong. Then no flag is added, because the line may
 *   have another valid form than the usage line, as `backup restore DIR --data-dir NEW` has.
 */
export function meantLine(
  command: ManifestCommand,
  phrase: Phrase,
  line: TypedLine,
  match: Match,
  isRightCommand: boolean,
  surroundings: Surroundings,
): string {
  const flags = line.flags.flatMap((flag) => supported(flag, command));
  const own =
    phrase.meant === undefined
      ? withMissingArguments(command, match.rest, line, !isRightCommand)
      : fill(withoutOverridden(phrase.meant, flags), match, flags, surroundings);
  const words = command.id === 'user:add' ? own.map(withoutPassword) : own;
  const tail = line.tail.map((word) => shellWord(withoutUrlSecrets(word)));
  const name = [...programWords(flags, surroundings), ...command.id.split(':')];
  return [...name, ...words, ...flags.map(flagText), ...tail].join(' ');
}

/** Replaces an output format of another tool by the nearest one of the command. */
function supported(flag: MeantFlag, { formats = [], flags }: ManifestCommand): MeantFlag[] {
  if (flag.name !== 'write-out' || formats.includes(flag.value ?? '')) return [flag];
  if (flag.value === 'name' && flags['keys-only'] !== undefined)
    return [{ name: 'keys-only', spelling: '--keys-only', value: undefined }];
  const value = /json|yaml|fields|extended/.test(flag.value ?? '') ? 'json' : 'table';
  return formats.includes(value) ? [{ ...flag, value }] : [];
}

/**
 * Removes a flag and its value from the phrase's words if the user has given the same flag. For
 * example, `describe KEY` suggests `-w yaml`, unless the user has asked for JSON.
 */
function withoutOverridden(meant: readonly string[], flags: readonly MeantFlag[]): string[] {
  const isGiven = (word: string | undefined): boolean =>
    flags.some(({ name, spelling }) => word === `--${name}` || word === spelling);
  const isItsValue = (word: string, at: number): boolean =>
    isGiven(meant[at - 1]) && !word.startsWith('-');
  return meant.filter((word, at) => !isGiven(word) && !isItsValue(word, at));
}

/**
 * Replaces the placeholders in the phrase's words by the typed values. `NEW_LEASE` becomes a shell
 * command that grants a lease and yields its id, because etcd has no TTL for a single key.
 */
function fill(
  meant: readonly string[],
  { values }: Match,
  flags: readonly MeantFlag[],
  surroundings: Surroundings,
): string[] {
  return meant.map((word) => {
    if (word === 'NEW_LEASE') {
      const cluster = flags.filter(({ name }) => CLUSTER_FLAGS.includes(name));
      const grant = [...programWords(cluster, surroundings), 'lease grant', values.get('SECONDS')];
      return `"$(${[...grant, ...cluster.map(flagText)].join(' ')} | cut -d' ' -f2)"`;
    }
    return isPlaceholder(word) ? shellWord(values.get(word) ?? word) : word;
  });
}

/**
 * Adds a placeholder for each argument and flag that the usage line requires and the line lacks.
 */
function withMissingArguments(
  command: ManifestCommand,
  given: readonly string[],
  { flags, tail }: TypedLine,
  addsFlags: boolean,
): string[] {
  const words = given.map((word) => shellWord(withoutUrlSecrets(word)));
  if (tail.length > 0) return words;
  const required = command.usage.replace(/\[[^\]]*\]|\(.*\)/g, '').matchAll(/(--\S+ )?<([^>]*)>/g);
  let position = 0;
  for (const [, flag, text = ''] of required) {
    const name = (text.split(/,| or /)[0] ?? '')
      .replace('directory', 'dir')
      .toUpperCase()
      .replace(/\W/g, '_');
    if (flag === undefined) {
      if (position++ >= given.length) words.push(name);
    } else if (addsFlags && !flags.some((each) => `--${each.name} ` === flag))
      words.push(`${flag}${name}`);
  }
  return words;
}

/** Returns how many arguments the usage line of a command allows. */
export function maxArguments({ usage }: ManifestCommand): number {
  if (/\.\.|\[arguments\]/.test(usage)) return Infinity;
  const positional = usage.replace(/\[(options|flags[^\]]*)\]|\(.*\)|--\S+ <[^>]*>/g, '');
  return positional.match(/<[^>]*>|\[[^\]]*\]|\b(PATH|KEY|pageid|itemid)\b/g)?.length ?? 0;
}

/** Returns `etcdkit`, with what a line with these flags has taken from its surroundings. */
export function programWords(flags: readonly MeantFlag[], surroundings: Surroundings): string[] {
  const names = flags.map(({ name }) => name);
  return [programText(names, surroundings)];
}

/** Only a command that connects to a cluster can be told which. */
export function surroundingsFor(command: ManifestCommand, all: Surroundings): Surroundings {
  return command.connects ? all : { ...all, target: [] };
}

export function flagText({ name, spelling, value, secret }: MeantFlag): string {
  if (value === undefined) return spelling;
  const repeated = repeatedValue(secret ? { secret } : {}, value);
  if (repeated === undefined) return `${spelling} ${name.toUpperCase().replace(/.*-/, '')}`;
  const shown = shellWord(repeated);
  // Write `--flag=value` where a separate word might be misread: after a switch, which takes `true`
  // or `false` only in that form; after `--prefix`, whose value is optional; and for the value `-`.
  const needsEquals = /^(-|(true|false|[01tf])$)/i.test(value) || name === 'prefix';
  return `${spelling}${needsEquals && spelling.startsWith('--') ? '=' : ' '}${shown}`;
}

/**
 * Cuts `NAME:PASSWORD` down to the name, and keeps a closing shell quote. The suggested command
 * will ask for the password.
 */
export function withoutPassword(login: string): string {
  return login.replace(/:.*?('?)$/s, '$1');
}

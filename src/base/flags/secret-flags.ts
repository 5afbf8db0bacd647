/**
 * Keeps the values of the flags that declare `secret` out of the texts that repeat a command line
 * or a variable.
 */

import { MASK, Secret } from '../secret.js';
import { withoutUrlSecrets } from '../url-secrets.js';
import { declaredName, type Flag, type Flags, type SecretText } from './declaration.js';

/** Returns the value of a flag as it may be logged: `***`, `NAME:***` or a URL without its login. */
export function maskedValue({ secret }: Pick<Flag, 'secret'>, value: unknown): string {
  if (secret === 'login') return plainText(value).replace(/:.*/s, `:${MASK}`);
  return secret === undefined || value === '' ? withoutUrlSecrets(String(value)) : MASK;
}

/**
 * Returns the value of a flag for a line that is meant to be pasted, or undefined if the flag is
 * left out. Of `NAME:PASSWORD` the name remains, so that the command asks for the password.
 */
export function repeatedValue(
  { secret }: Pick<Flag, 'secret'>,
  value: unknown,
): string | undefined {
  if (secret === 'login') return plainText(value).replace(/:.*/s, '');
  return secret === undefined ? withoutUrlSecrets(String(value)) : undefined;
}

/** Returns `NAME=***` for a variable that is not known. Its value may be any secret. */
export function maskedVariable(name: string, value: string): string {
  return `${name}=${value && MASK}`;
}

/** Returns the text of a secret flag, for the request that sends it. */
export function revealText(value: SecretText): string {
  return value === '' ? '' : value.reveal();
}

function plainText(value: unknown): string {
  return String(value instanceof Secret ? value.reveal() : value);
}

/**
 * Splits the value of a flag such as `--user`. As in etcdctl, a name may contain a colon if the
 * password is given separately. The password is undefined if there is none, and empty after `NAME:`.
 */
export function splitLogin(
  login: SecretText,
  separate: SecretText = '',
): { readonly user: string; readonly password: SecretText | undefined } {
  const text = plainText(login);
  if (separate !== '') return { user: text, password: separate };
  const colon = text.indexOf(':');
  if (colon < 0) return { user: text, password: undefined };
  return { user: text.slice(0, colon), password: secretText(text.slice(colon + 1)) };
}

export function secretText(text: string): SecretText {
  return text === '' ? '' : new Secret(text);
}

/** Whether two values of a flag are the same. Lists count as different. */
export function isSameValue(one: unknown, other: unknown): boolean {
  return one instanceof Secret ? one.reveal() === plainText(other) : one === other;
}

/**
 * Returns a command line as it may be logged. The value of a flag that is not declared is masked
 * too, because it may be a password under a misspelt name.
 */
export function maskedWords(argv: readonly string[], flags: Flags): string[] {
  return rewritten(argv, flags, (flag, value) => maskedValue(flag ?? { secret: 'all' }, value));
}

/**
 * Returns a command line that has been accepted, ready to paste; see {@link repeatedValue}.
 * @param flags at least those of the command's flags that are secret
 */
export function repeatedWords(argv: readonly string[], flags: Flags): string[] {
  return rewritten(argv, flags, (flag, value) => repeatedValue(flag ?? {}, value));
}

/** Replaces the value of each flag, and leaves out the flag if `rewrite` returns undefined. */
function rewritten(
  argv: readonly string[],
  flags: Flags,
  rewrite: (flag: Flag | undefined, value: string) => string | undefined,
): string[] {
  const rest = [...argv];
  const words: string[] = [];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === '--') return [...words, word, ...rest.map(withoutUrlSecrets)];
    const [, spelling, name = '', attached] = /^(--?([a-z][\w.-]*))(?:=(.*))?$/is.exec(word) ?? [];
    if (spelling === undefined) {
      words.push(withoutUrlSecrets(word));
      continue;
    }
    const flag = flagNamed(flags, name, spelling);
    const takesNext =
      flag?.secret !== undefined || (flag === undefined && rest[0]?.startsWith('-') === false);
    const value = attached ?? (takesNext ? rest.shift() : undefined);
    const shown = value === undefined ? undefined : rewrite(flag, value);
    if (value === undefined) words.push(word);
    else if (shown !== undefined)
      words.push(...(attached === undefined ? [spelling, shown] : [`${spelling}=${shown}`]));
  }
  return words;
}

/** Go's programs take a long name after one dash too. Otherwise that is a letter, as in `-wjson`. */
function flagNamed(flags: Flags, name: string, spelling: string): Flag | undefined {
  const declared = declaredName(flags, name);
  if (declared !== undefined) return flags[declared];
  return Object.values(flags).find(({ char }) => spelling.startsWith(`-${char ?? ' '}`));
}

import { errorMessage } from '../../../base/errors.js';
import type { SecretText } from '../../../base/flags/declaration.js';
import { isSameValue, secretText } from '../../../base/flags/secret-flags.js';
import { badArguments } from '../../exit.js';
import { askSecret, readLine } from '../../terminal/prompt.js';
import type { Terminal } from '../../terminal/terminal.js';

/**
 * Reads the new password of a user. If `interactive`, asks for it twice. Otherwise reads a line of
 * stdin and returns its first word, or an empty string if the line has no words.
 * @throws CommandFailure if a typed password is empty or cannot be read, or if the two typed
 *   passwords differ
 */
export async function newPassword(
  terminal: Terminal,
  user: string,
  interactive: boolean,
): Promise<SecretText> {
  if (!interactive) return secretText(firstWord(await readLine(terminal.stdin)));
  const password = await ask(terminal, `Password of ${user}: `);
  if (password === '') throw badArguments('empty password');
  const again = await ask(terminal, `Type password of ${user} again for confirmation: `);
  if (!isSameValue(again, password)) throw badArguments('given passwords are different');
  return password;
}

async function ask(terminal: Terminal, prompt: string): Promise<SecretText> {
  try {
    return await askSecret(terminal, prompt);
  } catch (error) {
    const cause = errorMessage(error);
    throw badArguments(`failed to ask password: ${cause}`);
  }
}

function firstWord(line: string): string {
  return /\S+/.exec(line)?.[0] ?? '';
}

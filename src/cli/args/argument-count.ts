/** Checks of the number of a command's arguments. Each command passes its own error message. */

import { badArguments } from '../exit.js';

/** @throws CommandFailure with the message `wrongCount` if there are arguments */
export function noArguments(positionals: readonly string[], wrongCount: string): void {
  if (positionals.length !== 0) throw badArguments(wrongCount);
}

/**
 * Returns the only argument.
 * @throws CommandFailure with the message `wrongCount` if there is none or more than one
 */
export function singleArgument(positionals: readonly string[], wrongCount: string): string {
  const [first] = positionals;
  if (first === undefined || positionals.length !== 1) throw badArguments(wrongCount);
  return first;
}

/**
 * Returns both arguments of a command that takes two.
 * @throws CommandFailure with the message `wrongCount` if there are fewer or more
 */
export function twoArguments(
  positionals: readonly string[],
  wrongCount: string,
): readonly [string, string] {
  const [first, second] = positionals;
  if (first === undefined || second === undefined || positionals.length !== 2) {
    throw badArguments(wrongCount);
  }
  return [first, second];
}

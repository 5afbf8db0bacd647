/** Refuses empty flags and arguments, which usually come from a shell variable that is not set. */

import type { Flags } from '../../base/flags/declaration.js';
import { badArguments, type CommandFailure } from '../exit.js';
import type { ParsedArguments } from './flag-set.js';

export const EMPTY_HINT = 'if the value comes from a variable, check that it is set';

/** What the check needs to know about a command; see the static fields of `BaseCommand`. */
export interface CommandDeclaration {
  readonly usage?: string;
  readonly programs: readonly string[];
  readonly isOwn?: boolean | undefined;
  argumentMayBeEmpty(index: number, input: ParsedArguments<Flags>): boolean;
}

/** Whether a command is etcdkit's own, so that it need not behave as etcd's tools do. */
export function isOwnCommand({ isOwn, programs }: CommandDeclaration): boolean {
  return isOwn ?? programs.every((program) => program === 'etcdkit');
}

/**
 * A script whose variable is not set passes an empty value, as in `--to "$DIR"`. A command would
 * take the empty value for "off", "the default", "all keys" or "the current directory". So
 * etcdkit's own commands refuse empty flags and arguments, while the commands of etcd's tools
 * accept them as those tools do. A flag declares an exception with `mayBeEmpty`, and a command with
 * `argumentMayBeEmpty`.
 * @param flags the flags of the command itself; global flags behave as in etcdctl
 * @throws CommandFailure if a flag or an argument is empty where that has no meaning
 */
export function refuseEmptyValues(
  command: CommandDeclaration,
  flags: Flags,
  input: ParsedArguments<Flags>,
): void {
  const isOwn = isOwnCommand(command);
  for (const name of input.givenEmpty) {
    const flag = flags[name];
    if (flag === undefined || (flag.mayBeEmpty ?? !isOwn)) continue;
    const what = flag.kind === 'strings' ? 'be empty or have an empty item' : 'be empty';
    throw refusal(`--${name} must not ${what}`);
  }
  if (!isOwn) return;
  for (const [index, argument] of input.positionals.entries()) {
    if (argument !== '' || command.argumentMayBeEmpty(index, input)) continue;
    const words = command.usage?.replace(/ [^a-z].*/, '') ?? 'the command';
    throw refusal(`argument ${index + 1} of ${words} must not be empty`);
  }
}

function refusal(message: string): CommandFailure {
  return badArguments(message, { hint: EMPTY_HINT });
}

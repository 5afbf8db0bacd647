/**
 * etcdkit's own commands for keys, such as `diff`, `grep` and `revert`, share one form of command
 * line. This file declares common flags for it, and works out which keys a line selects. WHEN
 * stands for flags such as `--rev` and `--since`:
 *
 *     VERB [KEY] [--prefix] [--from SOURCE] [--to TARGET] [WHEN] [--dry-run] [--yes]
 */

import { boolFlag, type Flag, valueFlag } from '../../base/flags/declaration.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import { badArguments } from '../exit.js';
import { EMPTY_HINT } from './empty-values.js';
import type { ParsedArguments } from './flag-set.js';

/**
 * Flags of every command that changes keys. A command that never asks for confirmation accepts
 * `--yes` too, so that a script can pass it to all of them.
 */
export const CONFIRM_FLAGS = {
  'dry-run': boolFlag('write nothing; show what would be done'),
  yes: boolFlag('do not ask', { short: 'y' }),
};

/**
 * Flag of every command that writes keys into a cluster. Pass its value to `Session.at` to connect
 * to that cluster.
 */
export const TO_FLAG = {
  to: valueFlag('string', '', 'write to this endpoint or context:NAME (default: the cluster)', {
    mayBeEmpty: false,
    ifRepeated: 'refuse',
  }),
};

/** `--from` of the commands that wait for changes, which only a running cluster has. */
export const FROM_CLUSTER_FLAG = {
  from: valueFlag('string', '', 'read this endpoint or context:NAME (default: the cluster)', {
    mayBeEmpty: false,
  }),
};

/**
 * `--prefix` as a plain switch, for commands such as `ls` that take their key as a prefix anyway.
 * They accept it so that `KEY --prefix` works in all commands.
 */
export const PREFIX_SWITCH = { prefix: boolFlag('select all keys with the given prefix') };

/**
 * Declares a `--prefix` that works in two forms: as a switch after the key (`/app/ --prefix`), and
 * with the key as its value (`--prefix /app/`). Read it with {@link chosenKeys}.
 */
export function prefixFlag(description: string): Flag<'string'> {
  return valueFlag('string', '', description, { mayBeEmpty: true, mayBeSwitch: true });
}

/** The key or the prefix that a command line selects. */
export interface ChosenKeys {
  /** If the command line names no key, this is the empty prefix, which selects all keys. */
  readonly key: string;
  readonly isPrefix: boolean;
  /** The arguments without the key. */
  readonly rest: readonly string[];
}

/**
 * Returns the keys that a command with {@link prefixFlag} is given. An argument of such a command
 * can be a source, such as a file, or a key. The flags decide which:
 * - `diff backup.db`: the argument is a source, and all keys are selected.
 * - `diff backup.db --prefix /app/`: the argument is a source, and the flag has the prefix.
 * - `diff /app/ --prefix`: the flag has no value, so the argument is the prefix.
 * - `diff /app/a --from backup.db`: the source is named by a flag, so the argument is a key.
 * @param at the index of the argument that may be the key
 * @throws CommandFailure
 */
export function chosenKeys(input: ParsedArguments<{ prefix: Flag<'string'> }>, at = 0): ChosenKeys {
  const { flags, given, switches, positionals } = input;
  const [key, isPrefix] = [positionals[at], switches.has('prefix')];
  if (isPrefix && given.has('prefix')) throw badArguments('--prefix is given twice');
  if (isPrefix && key === undefined)
    throw badArguments('--prefix needs a key', { hint: EMPTY_HINT });
  const isArgumentAKey = isPrefix || (given.has('from') && !given.has('prefix'));
  if (key !== undefined && isArgumentAKey)
    return { key, isPrefix, rest: positionals.toSpliced(at, 1) };
  return { key: flags.prefix, isPrefix: true, rest: positionals };
}

/**
 * Like {@link chosenKeys}, for a command that always needs a source. The source is named either by
 * `--from` or by the arguments before the key. In both cases it is returned in `rest`.
 * @param from the value of `--from`; empty if the flag is not given
 */
export function keysAfterSource(
  input: ParsedArguments<{ prefix: Flag<'string'> }>,
  from: string,
): ChosenKeys {
  const keys = chosenKeys(input, from === '' ? Math.max(1, input.positionals.length - 1) : 0);
  if (from !== '' && keys.rest.length > 0)
    throw badArguments(withoutUrlSecrets(`two sources are given: ${from} and ${keys.rest[0]}`));
  return from === '' ? keys : { ...keys, rest: [from] };
}

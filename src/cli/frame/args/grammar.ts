/**
 * What etcdkit's commands for keys have in common:
 *
 *     VERB [KEY] [--prefix] [--from SOURCE] [--to TARGET] [WHEN] [--dry-run] [--yes]
 */
import { boolFlag, type Flag, valueFlag } from '../../../base/flags/declaration.js';
import { badArguments } from '../../exit.js';
import { EMPTY_HINT } from './empty-values.js';
import type { ParsedArguments } from './flag-set.js';

/** Flags of every command that changes keys, even if it never asks. */
export const CONFIRM_FLAGS = {
  'dry-run': boolFlag('write nothing; show what would be done'),
  yes: boolFlag('do not ask', { short: 'y' }),
};

/** Flag of every command that brings keys into a cluster. `Session.at` takes its value. */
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

/** For commands that take their key as a prefix anyway. */
export const PREFIX_SWITCH = { prefix: boolFlag('take all keys that begin with the key') };

/** Declares `KEY --prefix` for a command that also accepts `--prefix KEY`. */
export function prefixFlag(description: string): Flag<'string'> {
  return valueFlag('string', '', description, { mayBeEmpty: true, mayBeSwitch: true });
}

export interface ChosenKeys {
  /** The empty prefix if no key is named. */
  readonly key: string;
  readonly isPrefix: boolean;
  /** The arguments without the key. */
  readonly rest: readonly string[];
}

/**
 * Returns the keys that a command with {@link prefixFlag} is given. The argument with the index
 * `at` is a key only beside `--from` or the switch `--prefix`; otherwise it names a source.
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
 * Like {@link chosenKeys}, for a command that cannot do without a source. That is named by `--from`
 * or by the arguments before the key, and is returned in `rest`.
 */
export function keysAfterSource(
  input: ParsedArguments<{ prefix: Flag<'string'> }>,
  from: string,
): ChosenKeys {
  const keys = chosenKeys(input, from === '' ? Math.max(1, input.positionals.length - 1) : 0);
  if (from !== '' && keys.rest.length > 0)
    throw badArguments(`two sources are given: ${from} and ${keys.rest[0]}`);
  return from === '' ? keys : { ...keys, rest: [from] };
}

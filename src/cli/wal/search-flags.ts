import { argumentBytes } from '../../base/argument-bytes.js';
import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { prefixEnd } from '../../base/key-range.js';
import {
  type EntrySearch,
  SEARCH_KINDS,
  UNABRIDGED_KINDS,
  unknownKind,
} from '../../tools/wal/entry-search.js';
import { type ChosenKeys, prefixFlag } from '../args/grammar.js';
import { CommandFailure, ExitCode } from '../exit.js';

/** The flags by which `wal grep` and `wal follow` select entries of a log. */
export const SEARCH_FLAGS = {
  key: valueFlag('string', '', 'entries that write this key'),
  prefix: prefixFlag('entries that write any key that begins with the given one'),
  value: valueFlag('string', '', 'entries that put a value which contains this text'),
  user: valueFlag('string', '', 'the requests and the logins of this user'),
  kind: valueFlag(
    'string',
    '',
    `entries of these kinds, where put and delete_range include those in transactions: ${SEARCH_KINDS.join(', ')}`,
  ),
};

type Values = FlagValues<typeof SEARCH_FLAGS>;

/**
 * Turns the flags, and the key that was given as an argument, into a search.
 * @throws CommandFailure, ToolError
 */
export function searchOf(flags: Values, { key, isPrefix }: ChosenKeys): EntrySearch {
  if (flags.key !== '' && key !== '') {
    const message = `--key and ${isPrefix ? '--prefix' : 'another key'} cannot be used together`;
    throw new CommandFailure(ExitCode.BadArguments, message);
  }
  const keys = keysOf({ ...flags, [isPrefix ? 'prefix' : 'key']: key });
  const kinds = flags.kind === '' ? [] : flags.kind.split(',').flatMap(kindsOf);
  const value = flags.value === '' ? undefined : argumentBytes(flags.value);
  return { keys, value, user: flags.user === '' ? undefined : flags.user, kinds };
}

/**
 * Returns the kinds of entries that a word of `--kind` means: the kind with exactly this name, or
 * else all that start with it. For example, `lease` includes `lease_grant` and `lease_revoke`.
 */
export function entryKindsOf(name: string): string[] {
  if (SEARCH_KINDS.includes(name)) return [name];
  return SEARCH_KINDS.filter(
    (kind) => name !== '' && kind.startsWith(name) && !UNABRIDGED_KINDS.includes(kind),
  );
}

/** @throws ToolError */
function kindsOf(name: string): string[] {
  const kinds = entryKindsOf(name);
  if (kinds.length > 0) return kinds;
  throw unknownKind(name);
}

function keysOf({ key, prefix }: Values): EntrySearch['keys'] {
  if (key !== '') {
    const bytes = argumentBytes(key);
    return { key: bytes, end: Buffer.concat([bytes, Buffer.of(0)]) };
  }
  if (prefix === '') return undefined;
  const bytes = argumentBytes(prefix);
  const end = prefixEnd(bytes);
  return { key: bytes, end: end.equals(Buffer.of(0)) ? undefined : end };
}

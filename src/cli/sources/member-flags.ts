import { valueFlag } from '../../base/flags/declaration.js';
import type { CommandLine } from '../args/flag-set.js';
import { LOCATIONS, UNPACK_FLAGS } from './source-flags.js';

/** Flags of the commands that only read a member's files, and take them as an argument. */
export const MEMBER_FLAGS = {
  from: valueFlag(
    LOCATIONS,
    '',
    'the data directory, or a tar, tar.gz or zip archive of it, in place of the argument',
    { aliases: ['data-dir'], mayBeEmpty: false },
  ),
  'max-unpacked-bytes': UNPACK_FLAGS['max-unpacked-bytes'],
};

/** For a command that has read an archive, and advises steps that change or start the member. */
export const COPY_NOTE =
  "Note: this is a copy. In a step that moves files or starts a server, put the member's own data directory in its place.\n";

/** Returns the arguments, after those that `--from` gives. Under etcd's names there is no such flag. */
export function argumentsOf(
  input: CommandLine & { readonly positionals: readonly string[] },
): string[] {
  const { from } = input.flags;
  return [...(Array.isArray(from) ? from : []), ...input.positionals];
}

import { etcdkitLine } from '../../base/command-variables.js';
import { prefixEnd } from '../../base/key-range.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import type { DelFlags } from '../etcdctl/kv/del.js';

/*
 * Builds the command lines that are printed as advice, such as the `undelete` that takes a `del`
 * back.
 */

/** The command line of a deletion. */
export interface DeletionCommand {
  readonly flags: DelFlags;
  readonly positionals: readonly string[];
  /** The flags that name its cluster. */
  readonly connection: readonly string[];
}

/**
 * Returns the command that restores the keys removed by a deletion.
 * @param revision the revision of the deletion
 * @param timelineFlags name the timeline of that revision, if it is known
 */
export function undeleteCommand(
  deletion: DeletionCommand,
  revision: number,
  timelineFlags: readonly string[] = [],
): string {
  const { flags, positionals, connection } = deletion;
  // Only `revert` checks that no restore has given the revision to another change since.
  if (timelineFlags.length > 0) {
    const options = ['--rev', `${revision}`, ...connection, ...timelineFlags];
    // Without a prefix, `revert` reads all keys, which the user may have no right to do.
    const prefix = deletedPrefix(deletion);
    if (prefix === '') return commandLine('revert', options, []);
    return commandLine('revert', ['--prefix', ...options], [prefix]);
  }
  const fromKey = flags['from-key'] ? ['--from-key'] : [];
  const [key = ''] = positionals;
  const prefix = flags.prefix && key !== '' && !meansPrefix(key, false) ? ['--prefix'] : [];
  const options = [...prefix, ...fromKey, '--rev', `${revision - 1}`, ...connection];
  return commandLine('undelete', options, positionals);
}

/** Returns a prefix that all deleted keys have. It may be empty. */
function deletedPrefix({ flags, positionals: [key = '', end] }: DeletionCommand): string {
  if (flags['from-key']) return '';
  if (end === undefined || prefixEnd(Buffer.from(key)).equals(Buffer.from(end))) return key;
  let shared = '';
  for (const character of key) {
    if (!end.startsWith(character, shared.length)) break;
    shared += character;
  }
  return shared;
}

/** Returns the command that imports the saved keys from a file. */
export function importCommand(deletion: DeletionCommand, path: string): string {
  return commandLine('import', deletion.connection, [path]);
}

/** Returns a command line whose arguments come before its flags, unless they look like flags. */
export function commandLine(
  command: string,
  options: readonly string[],
  positionals: readonly string[],
): string {
  const isPlain = positionals.every((word) => !word.startsWith('-'));
  const words = isPlain ? [...positionals, ...options] : [...options, '--', ...positionals];
  return etcdkitLine([command, ...words]);
}

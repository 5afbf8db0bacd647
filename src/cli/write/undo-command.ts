import { etcdkitLine, type ShellVariables } from '../../base/command-variables.js';
import { repeatedValue } from '../../base/flags/secret-flags.js';
import { prefixEnd } from '../../base/key-range.js';
import { type CommandLine, givenFlags } from '../args/flag-set.js';
import { meansPrefix } from '../args/key-or-prefix.js';
import { CONNECTION_FLAGS, CONTEXT_FLAGS, GLOBAL_FLAGS } from '../catalog/global-flags.js';
import type { DelFlags } from '../etcdctl/kv/del.js';

/*
 * Builds the command lines that are printed as advice, such as the `undelete` that takes a `del`
 * back. They repeat the connection flags of the running command, so that they reach the same
 * cluster.
 */

/** The command line of a deletion. */
export interface DeletionCommand {
  readonly flags: DelFlags & Readonly<Record<string, unknown>>;
  readonly given: ReadonlySet<string>;
  readonly positionals: readonly string[];
  /** The variables that were emptied for it. */
  readonly variables: ShellVariables;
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
  const { flags, positionals, variables } = deletion;
  // Only `revert` checks that no restore has given the revision to another change since.
  if (timelineFlags.length > 0) {
    const options = ['--rev', `${revision}`, ...connectionFlags(deletion), ...timelineFlags];
    // Without a prefix, `revert` reads all keys, which the user may have no right to do.
    const prefix = deletedPrefix(deletion);
    if (prefix === '') return commandLine('revert', options, [], variables);
    return commandLine('revert', ['--prefix', ...options], [prefix], variables);
  }
  const fromKey = flags['from-key'] ? ['--from-key'] : [];
  const [key = ''] = positionals;
  const prefix = flags.prefix && key !== '' && !meansPrefix(key, false) ? ['--prefix'] : [];
  const options = [...connectionFlags(deletion), ...prefix, ...fromKey, '--rev', `${revision - 1}`];
  return commandLine('undelete', options, positionals, variables);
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
  return commandLine('import', connectionFlags(deletion), [path], deletion.variables);
}

/** Returns a command line whose arguments come before its flags, unless they look like flags. */
export function commandLine(
  command: string,
  options: readonly string[],
  positionals: readonly string[],
  variables: ShellVariables,
): string {
  const isPlain = positionals.every((word) => !word.startsWith('-'));
  const words = isPlain ? [...positionals, ...options] : [...options, '--', ...positionals];
  return etcdkitLine([command, ...words], variables);
}

/**
 * Extracts the connection flags from a command line, so that another command can reach the same
 * cluster.
 */
export function connectionFlags({ flags, given }: CommandLine): string[] {
  const user = repeatedValue(GLOBAL_FLAGS.user, flags.user);
  const names = [...Object.keys(CONTEXT_FLAGS), ...CONNECTION_FLAGS];
  return givenFlags({ flags: { ...flags, user }, given }, names);
}

/** Like {@link connectionFlags}, with the flags that say how the cluster's objects are read. */
export function clusterFlags(input: CommandLine): string[] {
  const names = ['encryption-provider-config', 'registry-prefix', 'kubeconfig'];
  return [...connectionFlags(input), ...givenFlags(input, names)];
}

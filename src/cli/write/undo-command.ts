import { shellWord } from '../../base/shell-word.js';
import type { DelFlags } from '../etcdctl/kv/del.js';
import { CONNECTION_FLAGS, CONTEXT_FLAGS } from '../frame/catalog/global-flags.js';

/** The command line of a deletion. */
export interface DeletionCommand {
  readonly flags: DelFlags & Readonly<Record<string, unknown>>;
  readonly given: ReadonlySet<string>;
  readonly positionals: readonly string[];
}

/**
 * Returns the command that restores the keys removed by a deletion.
 * @param revision the revision of the deletion
 */
export function undeleteCommand(deletion: DeletionCommand, revision: number): string {
  const { flags, positionals } = deletion;
  const fromKey = flags['from-key'] ? ['--from-key'] : [];
  const options = [...connectionFlags(deletion), ...fromKey, '--rev', `${revision - 1}`];
  return commandLine('undelete', options, positionals);
}

/** Returns the command that imports the saved keys from a file. */
export function importCommand(deletion: DeletionCommand, path: string): string {
  return commandLine('import', connectionFlags(deletion), [path]);
}

function commandLine(
  command: string,
  options: readonly string[],
  positionals: readonly string[],
): string {
  const isPlain = positionals.every((word) => !word.startsWith('-'));
  const words = isPlain ? [...positionals, ...options] : [...options, '--', ...positionals];
  return `etcdkit ${command} ${words.map(shellWord).join(' ')}`;
}

/**
 * Extracts the connection flags from a command line, so that another command can reach the same
 * cluster.
 */
export function connectionFlags({
  flags,
  given,
}: Pick<DeletionCommand, 'given'> & {
  readonly flags: Readonly<Record<string, unknown>>;
}): string[] {
  const names = [...Object.keys(CONTEXT_FLAGS), ...CONNECTION_FLAGS];
  return names
    .filter((name) => given.has(name))
    .map((name) => {
      const value = name === 'user' ? String(flags.user).replace(/:.*/s, '') : String(flags[name]);
      return `--${name}=${value}`;
    });
}

/** Like {@link connectionFlags}, with the flags that say how the cluster's objects are read. */
export function clusterFlags(input: Parameters<typeof connectionFlags>[0]): string[] {
  const names = ['encryption-provider-config', 'registry-prefix', 'kubeconfig'].filter((name) =>
    input.given.has(name),
  );
  return [...connectionFlags(input), ...names.map((name) => `--${name}=${input.flags[name]}`)];
}

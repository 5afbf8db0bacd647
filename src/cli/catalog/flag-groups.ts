/** Chooses the headings under which a help page of `etcdkit` lists the flags of a command. */

import type { ManifestCommand } from './manifest.js';

/** Flags that select, decode or write Kubernetes objects. */
const KUBERNETES = [
  ...['namespace', 'kind', 'name', 'selector', 'release', 'registry-prefix', 'kubeconfig'],
  ...[
    'with-dependencies',
    'settle',
    'show-secrets',
    'show-managed-fields',
    'encryption-provider-config',
  ],
];
/**
 * These flags concern Kubernetes only in commands that select objects. Elsewhere, `--name` is the
 * name of a member, `--namespace` a prefix of keys, and `--kind` a kind of request.
 */
const OF_OBJECTS_ONLY = ['namespace', 'kind', 'name'];
/** Flags that name a source to read, such as a file or backups, or that unpack it. */
const SOURCES = [
  'from',
  'timeline',
  'wal-dir',
  'identity',
  'passphrase-file',
  'max-unpacked-bytes',
];
/** Flags that most users need, which are listed first. */
const USUAL = [
  ...['prefix', 'rev', 'time', 'since', 'until', 'to', 'limit', 'overwrite', 'dry-run', 'yes'],
  'write-out',
];
/** A command with at most this many flags lists them all under one heading. */
const FEW_FLAGS = 8;

const HEADINGS = ['Flags', 'Kubernetes', 'Sources', 'More flags'] as const;

/**
 * Sorts the flags of a command under headings. A flag's name means nearly the same in all commands,
 * so the name decides. A flag that the usage line or an example shows is listed under the first
 * heading too, unless it concerns Kubernetes or sources.
 * @returns the headings that have flags, each with the names of its flags in the order of `names`
 */
export function flagGroups(
  command: ManifestCommand,
  names: readonly string[],
): [heading: string, names: string[]][] {
  const shown = [command.usage, ...(command.examples ?? [])].join(' ').split(/[\s=\]]/);
  const selectsObjects = names.includes('registry-prefix');
  const headingOf = (name: string): (typeof HEADINGS)[number] => {
    if (names.length <= FEW_FLAGS || command.usage.includes(`--${name} `)) return 'Flags';
    if (KUBERNETES.includes(name) && (selectsObjects || !OF_OBJECTS_ONLY.includes(name)))
      return 'Kubernetes';
    if (SOURCES.includes(name) && names.includes('identity')) return 'Sources';
    return USUAL.includes(name) || shown.includes(`--${name}`) ? 'Flags' : 'More flags';
  };
  return HEADINGS.map((heading): [string, string[]] => [
    heading,
    names.filter((name) => headingOf(name) === heading),
  ]).filter(([, members]) => members.length > 0);
}

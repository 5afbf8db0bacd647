import type { ManifestCommand } from './manifest.js';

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
/** In other commands, these are the names of a member, a prefix of keys or a kind of request. */
const OF_OBJECTS_ONLY = ['namespace', 'kind', 'name'];
const SOURCES = ['from', 'wal-dir', 'identity', 'passphrase-file', 'max-unpacked-bytes'];
const USUAL = [
  ...['prefix', 'rev', 'time', 'since', 'until', 'to', 'limit', 'overwrite', 'dry-run', 'yes'],
  'write-out',
];
/** Up to this many flags need no groups. */
const FEW_FLAGS = 8;

const HEADINGS = ['Flags', 'Kubernetes', 'Sources', 'More flags'] as const;

/**
 * Sorts the flags of a command under headings. A flag has one meaning in all commands, so its name
 * decides. A flag that the usage line or an example shows is a usual one.
 * @returns the headings that have flags, each with the names in their given order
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

/** The folders of `src`, lowest first. A file may import from its own and from those named here. */
export const FOLDER_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  base: [],
  protocol: ['base'],
  storage: ['base', 'protocol'],
  raft: ['base', 'protocol'],
  member: ['base', 'protocol', 'storage', 'raft'],
  client: ['base', 'protocol'],
  tools: ['base', 'protocol', 'storage', 'raft', 'member', 'client'],
  server: ['base', 'protocol', 'storage', 'raft', 'member', 'client', 'tools'],
  testing: ['base', 'protocol', 'storage', 'member', 'client', 'tools', 'server'],
  cli: ['base', 'protocol', 'storage', 'member', 'client', 'tools', 'server'],
  commands: [
    'base',
    'protocol',
    'storage',
    'member',
    'client',
    'tools',
    'server',
    'testing',
    'cli',
  ],
};

/**
 * Stricter rules for the parts of a folder. A file belongs to the part with the longest name that
 * its path begins with. It may import from that part, from `base`, and from the parts named here.
 */
export const PART_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  base: [],
  'base/metrics': [],
  'base/platform': [],
  'protocol/grpc': ['base/platform', 'protocol/net', 'protocol/proto', 'protocol/tls/server'],
  'protocol/net': [],
  'protocol/proto': [],
  'protocol/recipes': ['protocol/proto'],
  'protocol/tls': ['base/platform'],
  'protocol/tls/server': ['base/platform', 'protocol/net', 'protocol/tls'],
  storage: ['base/platform', 'protocol/proto'],
  // Reads files without a server. Of `storage`, the command line uses only this.
  'storage/offline': ['base/platform', 'protocol/proto', 'storage'],
  raft: ['base/platform', 'protocol/proto'],
  member: ['base/platform', 'protocol/net', 'protocol/proto', 'storage', 'storage/offline', 'raft'],
  client: ['base/platform', 'protocol/grpc', 'protocol/proto', 'protocol/recipes', 'protocol/tls'],
  tools: [
    'base/metrics',
    'base/platform',
    'protocol/net',
    'protocol/proto',
    'protocol/tls',
    'storage',
    'raft',
    'storage/offline',
    'member',
    'client',
  ],
  server: [
    'base/metrics',
    'base/platform',
    'protocol/grpc',
    'protocol/net',
    'protocol/proto',
    'protocol/tls',
    'protocol/tls/server',
    'storage',
    'member',
    'client',
    'tools',
    'server/peers',
    'server/services',
  ],
  'server/peers': [
    'base/metrics',
    'base/platform',
    'protocol/net',
    'protocol/proto',
    'protocol/tls',
    'protocol/tls/server',
    'storage',
    'raft',
    'member',
  ],
  'server/proxy': [
    'base/metrics',
    'base/platform',
    'protocol/grpc',
    'protocol/net',
    'protocol/proto',
    'protocol/recipes',
    'protocol/tls',
    'protocol/tls/server',
    'client',
    'server',
    'server/services',
  ],
  'server/services': [
    'base/platform',
    'protocol/grpc',
    'protocol/net',
    'protocol/proto',
    'protocol/recipes',
    'storage',
    'member',
  ],
  testing: [
    'base/platform',
    'protocol/grpc',
    'protocol/net',
    'protocol/tls',
    'protocol/proto',
    'storage',
    'storage/offline',
    'member',
    'client',
    'tools',
    'server',
    'server/peers',
  ],
  cli: [
    'base/platform',
    'protocol/net',
    'protocol/proto',
    'protocol/tls',
    'storage/offline',
    'member',
    'client',
    'tools',
    'server',
    'server/proxy',
  ],
  'cli/top': ['base/platform', 'protocol/proto', 'client', 'tools', 'cli'],
  'cli/ui': ['base/platform', 'protocol/proto', 'tools', 'cli', 'cli/ui/page'],
  // Runs in a browser.
  'cli/ui/page': [],
  commands: [
    'testing',
    'base/platform',
    'protocol/net',
    'protocol/proto',
    'storage/offline',
    'member',
    'client',
    'protocol/tls',
    'tools',
    'server',
    'server/proxy',
    'cli',
    'cli/top',
    'cli/ui',
    'cli/ui/page',
  ],
};

/** The folders of `src/tools`, lowest first. A file may import from its own and from lower ones. */
export const TOOL_FOLDERS: readonly string[] = [
  'decoding',
  'pods',
  'nodes',
  'wal',
  'files',
  'past',
  'replay',
  'archives',
  'stores',
  'encryption',
  'backup',
  'sources',
  'read',
  'kubernetes',
  'write',
  'cluster',
  'salvage',
  'doctor',
  'top',
  'conformance',
  'library',
];

/**
 * The layers of `src/cli` with their folders and files, lowest first. A file may import from its own
 * folder and from all that is listed before it.
 */
export const CLI_LAYERS: Readonly<Record<string, readonly string[]>> = {
  failures: ['exit.ts', 'file-failure.ts'],
  'arguments and terminal': ['args', 'terminal'],
  'decoding and output': ['decoding', 'kubernetes', 'output', 'reading.ts'],
  catalog: ['catalog'],
  'connection, files and sources': ['connection', 'files', 'sources'],
  serve: ['serve'],
  bases: ['bases'],
  'families of commands': [
    'etcdctl',
    'read',
    'write',
    'cluster',
    'wal',
    'history',
    'salvage',
    'backup',
    'doctor',
    'exec',
    'conformance',
    'top',
    'ui',
    'drop-in-names.ts',
  ],
  program: ['program'],
};

/** The only files of `src/tools/backup` that other folders import, so the rest can change. */
export const BACKUP_ENTRY_FILES: readonly string[] = [
  'making/back-up.ts',
  'making/due-backup.ts',
  'making/follow-cluster.ts',
  'folders/folder-import.ts',
  'listing/list-backups.ts',
  'listing/backup-status.ts',
  'retention/policy.ts',
  'retention/prune.ts',
  'restore/check-backups.ts',
  'restore/restore-backup.ts',
  'restore/restore.ts',
  'restore/recovered-snapshot.ts',
  'reading/store-reader.ts',
  'reading/chain-reader.ts',
  'backup-error.ts',
];

export function folderOf(path: string): string | undefined {
  return /^src\/([^/]+)\//.exec(path)?.[1];
}

export function partOf(path: string): string | undefined {
  return Object.keys(PART_IMPORTS)
    .filter((part) => path.startsWith(`src/${part}/`))
    .sort((a, b) => b.length - a.length)[0];
}

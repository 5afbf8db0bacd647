/**
 * The headings of `etcdkit help --all` with their commands and groups of commands, so that people
 * find a command by what they want to do. `own-help.ts` lists the remaining ones below these.
 */
export const COMMANDS_BY_TASK: Readonly<Record<string, readonly string[]>> = {
  'Read and write keys': [
    ...['get', 'put', 'del', 'ls', 'grep', 'edit', 'cp', 'mv', 'import', 'watch', 'txn', 'batch'],
    ...['lease', 'lock', 'elect'],
  ],
  'Back up and restore': ['backup', 'snapshot', 'manifests', 'make-mirror'],
  'Debug a cluster': [
    ...['doctor', 'history', 'diff', 'revert', 'undelete'],
    ...['holders', 'top', 'ui', 'data'],
  ],
  'Inspect and recover the files of a member': [
    ...['wal', 'dump-logs', 'verify', 'salvage', 'pick-survivor', 'db', 'dump-db', 'hashkv'],
    ...['bbolt', 'migrate'],
  ],
  'Test in CI': ['exec', 'fault', 'wait', 'conformance', 'check'],
  'Manage a cluster': [
    ...['endpoint', 'member', 'move-leader', 'alarm', 'compaction', 'defrag', 'maintain'],
    ...['downgrade', 'auth', 'user', 'role', 'cluster', 'cert'],
  ],
  "Run etcdkit's server and proxies": [
    ...['serve', 'export', 'promote', 'delete-moved'],
    ...['gateway', 'grpc-proxy', 'dump-metrics'],
  ],
};

/**
 * The layout of `etcdkit --help`. The page lists the commands under the four tasks for which people
 * use etcdkit, so that they find a command by what they want to do. `own-help.ts` prints it, and
 * lists the remaining commands below these.
 */

/** A heading of `etcdkit --help`, with the commands and groups of commands below it. */
interface Use {
  readonly heading: string;
  readonly examples: readonly string[];
  readonly commands: readonly string[];
}

export const FOUR_USES: readonly Use[] = [
  {
    heading: 'Back up from a script',
    examples: ['backup run --to /backups', 'backup verify /backups'],
    commands: ['backup', 'snapshot', 'manifests', 'import', 'make-mirror'],
  },
  {
    heading: 'Debug a cluster',
    examples: ['doctor', 'history --since 10m', 'ls /app/'],
    commands: [
      ...['doctor', 'history', 'diff', 'revert', 'undelete', 'ls', 'grep', 'get', 'put', 'del'],
      ...['edit', 'cp', 'mv', 'watch', 'txn', 'holders', 'top', 'ui', 'data', 'batch', 'context'],
    ],
  },
  {
    heading: 'Inspect the WAL and the other files of a member',
    examples: ['wal grep KEY --from DATA_DIR', 'verify --data-dir DATA_DIR'],
    commands: [
      ...['wal', 'dump-logs', 'verify', 'salvage', 'pick-survivor', 'db', 'dump-db', 'hashkv'],
      'bbolt',
    ],
  },
  {
    heading: 'Test in CI',
    examples: ['exec -- ./run-tests.sh', 'serve'],
    commands: ['exec', 'serve', 'fault', 'wait', 'conformance', 'check'],
  },
];

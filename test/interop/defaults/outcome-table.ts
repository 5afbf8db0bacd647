import type { ShortfallKind } from '../../../src/base/shortfall.js';

/**
 * A command line that cannot do all its work. `every-command.test.ts` replaces these words in it:
 * - `WHOLE`: the data directory of a stopped etcd, and `SNAPSHOT`: its snapshot
 * - `NO_WAL`: that directory without its WAL, and `TORN_WAL`: with damage in the middle of its WAL
 * - `DAMAGED`: a snapshot with a changed byte
 * - `LOST_END`: a store whose newest backup has lost its manifest's content
 * - `CLUSTER`: a running etcd, which has compacted its first revisions. `/app/color` has been changed
 *   twice there, and has another value than in all files
 * - `KEYS`: a file to import, and `OUT`: a path that does not exist
 */
export interface Outcome {
  readonly command: string;
  readonly line: string;
  readonly kind: ShortfallKind;
  /** Set where the command stops at the damage or reports it as its answer, with no partial result. */
  readonly isPlainFailure?: boolean;
}

const rows = (
  kind: ShortfallKind,
  lines: Record<string, string>,
  isPlainFailure = false,
): Outcome[] =>
  Object.entries(lines).map(([command, line]) => ({ command, line, kind, isPlainFailure }));

export const OUTCOMES: readonly Outcome[] = [
  ...rows('stale-database', {
    'alarm list': '--from=NO_WAL',
    'auth can-i': 'alice read /app/color --from=NO_WAL',
    'auth status': '--from=NO_WAL',
    'backup restore': 'NO_WAL --data-dir=OUT',
    cp: '/app/ /copy/ --prefix --from=NO_WAL',
    'data du': 'NO_WAL',
    diff: 'NO_WAL SNAPSHOT',
    exec: '--seed=NO_WAL true',
    get: '/app/color --from=NO_WAL',
    grep: 'red --from=NO_WAL',
    hashkv: 'NO_WAL',
    history: '/app/color --from=NO_WAL',
    holders: '/app/ --from=NO_WAL',
    'lease list': '--from=NO_WAL',
    'lease timetolive': '1 --from=NO_WAL',
    ls: '/ --from=NO_WAL',
    manifests: '--from=NO_WAL --to=OUT',
    'member list': '--from=NO_WAL',
    'role get': 'reader --from=NO_WAL',
    'role list': '--from=NO_WAL',
    serve: '--read-only=NO_WAL --listen-client-urls=http://127.0.0.1:0',
    'snapshot diff': 'NO_WAL SNAPSHOT',
    'snapshot restore': 'NO_WAL --data-dir=OUT',
    'snapshot status': 'NO_WAL',
    top: '--from=NO_WAL --prefix=/app/',
    undelete: '/old/ --from=NO_WAL',
    'user get': 'alice --from=NO_WAL',
    'user list': '--from=NO_WAL',
  }),
  ...rows('missing-in-log', {
    'dump-logs': 'TORN_WAL',
    'wal grep': '/app/color --from=TORN_WAL',
    'wal replay': 'TORN_WAL --to=CLUSTER --yes',
    'wal stat': 'TORN_WAL',
  }),
  ...rows('damaged-file', {
    diff: 'DAMAGED SNAPSHOT',
    get: '/app/color --from=DAMAGED',
    grep: 'red --from=DAMAGED',
    undelete: '/old/ --from=DAMAGED',
  }),
  ...rows('stale-end', { history: '/old/a --from=LOST_END', undelete: '/old/ --from=LOST_END' }),
  ...rows('lost-changes', {
    grep: 'red --history',
    history: '/app/color --start-rev=2',
  }),
  ...rows('conflict', {
    'backup restore': 'SNAPSHOT --to=CLUSTER --prefix=/app/',
    cp: '/app/color /app/size',
    import: 'KEYS',
    mv: '/app/color /app/size',
    revert: '--rev=5 --yes',
    undelete: '/app/ --from=SNAPSHOT',
  }),
  ...rows('lost-data', { salvage: 'NO_WAL --to=OUT' }),
  ...rows(
    'damaged-file',
    {
      'backup list': 'LOST_END --max-age=1h',
      'backup run': '--from=DAMAGED --to=OUT',
      'backup verify': 'LOST_END',
      cp: '/app/ /copy/ --prefix --from=LOST_END',
      'data du': 'DAMAGED',
      'db verify': 'DAMAGED',
      doctor: 'TORN_WAL',
      export: 'TORN_WAL OUT',
      get: '/app/color --from=LOST_END',
      'pick-survivor': 'TORN_WAL',
      verify: 'TORN_WAL',
      'wal verify': 'TORN_WAL',
    },
    true,
  ),
];

/** The commands that have no row, by the reason. */
export const WITHOUT_ROW: Readonly<Record<string, string>> = {
  'it reads and writes no data of a cluster':
    'cert inspect, cert renew, cluster init, completion, context delete, context list, context set, help, link, options, version, bbolt version',
  "it sends requests that the server does whole or refuses, and has etcdctl's exit codes":
    'alarm disarm, auth disable, auth enable, check datascale, check perf, compaction, defrag, del, downgrade cancel, downgrade enable, downgrade validate, elect, endpoint hashkv, endpoint health, endpoint status, lease grant, lease keep-alive, lease revoke, lock, member add, member promote, member remove, member update, move-leader, put, role add, role delete, role grant-permission, role revoke-permission, snapshot save, txn, user add, user delete, user grant-role, user passwd, user revoke-role, watch',
  "it shows or changes the pages or rows of one file as they are, as etcd's tool of that name does":
    'bbolt buckets, bbolt check, bbolt compact, bbolt dump, bbolt get, bbolt info, bbolt inspect, bbolt keys, bbolt page, bbolt page-item, bbolt pages, bbolt stats, bbolt surgery clear-page, bbolt surgery clear-page-elements, bbolt surgery copy-page, bbolt surgery freelist abandon, bbolt surgery freelist rebuild, bbolt surgery meta update, bbolt surgery meta validate, bbolt surgery revert-meta-page, dump-db hash, dump-db iterate-bucket, dump-db list-bucket, dump-db scan-keys, migrate',
  'it asks or maintains running members, and fails if one of its requests fails':
    'conformance, dump-metrics, endpoint clients, fault, maintain defrag, maintain recover-space, promote, wait',
  'it only removes files, and keeps what it cannot judge': 'backup prune',
  'it serves a page until it is stopped, and shows the shortfalls there': 'ui',
  'it passes on requests or commands, with their outcomes':
    'batch, gateway start, grpc-proxy start',
};

/** The commands whose shortfall needs a second process or a signal, and the test that stages it. */
export const STAGED_ELSEWHERE: Readonly<Record<string, string>> = {
  'backup follow': 'test/interop/defaults/stopped-follower.test.ts',
  'delete-moved': 'test/e2e/follow/changed-source.test.ts',
  edit: 'test/commands/edit.test.ts',
  'wal follow': 'test/interop/defaults/every-command.test.ts',
  'make-mirror': 'test/interop/defaults/mirror.test.ts',
};

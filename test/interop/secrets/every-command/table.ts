import { PLANTED, type SecretName } from './planted.js';

/**
 * One way to use a command. These words in `line` are replaced:
 * - `IN`: the directory of the inputs that `scene.ts` writes, and `OUT`: an empty directory
 * - `ENDPOINT`, `PLAIN` (without TLS), `MEMBER`, `PEER_URL`: of the cluster; `REV`: its revision
 *   before the last changes
 * - `OTHER`: a cluster without logins; `BUSY`: one whose past is too long for a watch
 * - `BUCKET`: a store with an encrypted backup; `NEW_BUCKET`: an empty one; `RECIPIENT`: their key
 * - `FREE`: a free address on the loopback interface
 */
export interface Row {
  readonly command: string;
  readonly line: string;
  /** Whether the command is given the cluster and its login. */
  readonly isOnline: boolean;
  readonly stdin?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /** Default: 0. */
  readonly exitCode?: number;
  /** What a command that runs until it is stopped prints when it has done its work. */
  readonly stopAt?: RegExp;
  /** Whether the command takes over its process. Others also run inside the test's worker. */
  readonly needsProcess?: boolean;
  /** An input that is copied to `OUT` first. */
  readonly copied?: string;
  /** A temporary file that the command must make, so that its mode is known to be checked. */
  readonly temporary?: RegExp;
  /** The formats to try. Default: all of the command. */
  readonly formats?: readonly string[];
}

export const isDryRun = ({ line }: Row): boolean => line.includes('--dry-run');

export type Place =
  'output' | 'files' | 'temporary files' | 'arguments' | 'WAL' | 'other cluster' | 'bucket';

/** Where a secret may appear. A dry run may put none anywhere. Each command must use its permit. */
export const MAY_APPEAR: readonly (readonly [SecretName, Place, why: string, commands: string])[] =
  [
    [
      'value',
      'output',
      "etcd's own tools print it",
      'bbolt page, del, dump-db iterate-bucket, dump-db scan-keys, dump-logs, get, txn, watch',
    ],
    [
      'value',
      'files',
      'the user has asked for a copy, which only its owner can read',
      'backup restore, bbolt compact, bbolt surgery, defrag, del, export, manifests, migrate, salvage, snapshot restore, snapshot save',
    ],
    [
      'value',
      'WAL',
      'the user has asked to write it',
      'backup restore, cp, import, mv, revert, undelete',
    ],
    ['value', 'other cluster', 'the user has sent it there', 'cp, make-mirror, mv, wal replay'],
    ['decrypted value', 'files', 'the user has asked for it with --show-secrets', 'manifests'],
    [
      'password',
      'files',
      'a context keeps the password that it is given',
      'context delete, context set',
    ],
  ];

const DB = '/registry/secrets/shop/db';
const SECRETS = '/registry/secrets/ --prefix';
const AT_REST = '--encryption-provider-config=IN/at-rest.yaml';
const STORE = 'IN/store --identity=IN/age.key';
const LOCKED = 'IN/locked --passphrase-file=IN/passphrase';
const BUCKET = 'BUCKET --identity=IN/age.key';
const NEW = PLANTED['new password'];
const LISTENING =
  '--listen-client-urls=http://FREE --advertise-client-urls=http://FREE --listen-peer-urls=http://FREE';
const SERVING = /ready to serve|[Ss]erving/;

type More = Partial<Row>;
const online = (command: string, line = '', more: More = {}): Row => ({
  command,
  line,
  isOnline: true,
  ...more,
});
const offline = (command: string, line = '', more: More = {}): Row =>
  online(command, line, { isOnline: false, ...more });
const writer = (command: string, line: string): Row[] =>
  ['--dry-run', '--yes'].map((flag) => online(command, `${line} ${flag}`));
const surgery = (command: string, line: string): Row =>
  offline(`bbolt surgery ${command}`, `${line} --output=OUT/db`);
/** For a line without other formats, or a slow one: a passphrase is made to take long. */
const ONCE: More = { formats: ['json'] };
const DIFFERS: More = { exitCode: 1 };
const PROCESS: More = { needsProcess: true };

export const TABLE: readonly Row[] = [
  online('get', DB),
  online('get', `${SECRETS} ${AT_REST} -w=k8s`, { formats: [] }),
  offline('get', `${DB} --from=${STORE}`),
  online('watch', `${DB} --rev=REV --prev-kv`, {
    stopAt: /secrets|c2Vjcm|L3JlZ2lz|Secret|k8s/,
  }),
  online('txn', '', { stdin: `\nget ${DB}\n\n\n` }),
  ...writer('put', '/app/color red'),
  online('del', `${SECRETS} --prev-kv`),
  online('del', `${SECRETS} --prev-kv --dry-run`, ONCE),
  online('del', `${SECRETS} --save-to=OUT/undo.jsonl`),
  online('batch', 'IN/script --results'),
  online('compaction', 'REV'),
  online('wait', DB),
  online('wait', `${DB} --value=other --timeout=100ms`, { exitCode: 124 }),
  online('lock', 'name -- true', PROCESS),
  online('elect', 'name me', { stopAt: /name|bmFtZ/ }),

  online('ls', '/registry/secrets/shop/'),
  offline('ls', `/registry/secrets/shop/ --from=${STORE}`),
  online('holders', `/registry/ ${AT_REST}`),
  online('grep', `${PLANTED.value.slice(14, 18)} ${AT_REST}`),
  offline('grep', `password --history --from=IN/data ${AT_REST}`),
  online('history', `${SECRETS} --start-rev=REV ${AT_REST}`),
  online('history', `${SECRETS} --start-rev=REV --summary`),
  offline('history', `${SECRETS} --from=IN/data --fields ${AT_REST}`),
  offline('history', `${SECRETS} --from=${STORE} --actions`),
  offline('history', '/app/ --prefix --rev=2.. --summary --endpoints=BUSY', {
    ...ONCE,
    temporary: /-past-/,
  }),
  online('diff', `--rev=REV ${AT_REST}`, DIFFERS),
  online('diff', '--rev=REV --summary', DIFFERS),
  online('diff', `${SECRETS} --to=OTHER`, DIFFERS),
  offline('diff', `--from=${STORE} --to=OTHER`, DIFFERS),
  online('snapshot diff', 'IN/snapshot.db OTHER', DIFFERS),
  online('top', '--interval=500ms'),
  offline('top', `${DB} --from=${STORE} ${AT_REST}`),
  offline('data du', `--from=${STORE} ${AT_REST}`),
  online('ui', AT_REST, { stopAt: /http:/ }),
  offline('ui', `--from=${STORE}`, { stopAt: /http:/ }),
  online('manifests', `--to=OUT/shop --omit-secrets ${AT_REST}`),
  online('manifests', `--to=OUT/shop --show-secrets ${AT_REST}`),

  ...writer('import', 'IN/gone.jsonl'),
  ...writer('undelete', `/registry/secrets/shop/gone ${AT_REST}`),
  ...writer('revert', `${SECRETS} --start-rev=REV ${AT_REST}`),
  ...writer('cp', `${DB} ${DB}-copy --force`),
  ...writer('mv', `${DB} ${DB}-moved --force`),
  ...writer('cp', `${SECRETS} --to=OTHER --force`),
  ...writer('mv', `${SECRETS} --to=OTHER --force`),
  ...writer('edit', '/app/color'),
  online('edit', `${DB} --yes`, { exitCode: 128 }),
  ...writer('wal replay', 'IN/data --to=OTHER --speed=max'),
  online('wal replay', 'IN/old --to=OTHER --speed=max --yes'),
  online('make-mirror', 'OTHER --once --checkpoint=OUT/checkpoint'),
  online('promote', '--quiet-time=1ms', { exitCode: 1 }),
  ...writer('delete-moved', '').map((row) => ({ ...row, exitCode: 1 })),

  online('backup run', '--to=OUT/store --recipient=RECIPIENT --metrics-file=OUT/m.prom'),
  online('backup run', '--to=OUT/store --passphrase-file=IN/passphrase', ONCE),
  online('backup run', '--to=NEW_BUCKET --recipient=RECIPIENT'),
  online('backup run', '--to=- --recipient=RECIPIENT', { formats: [] }),
  online('backup run', '--to=OUT/store', { copied: 'store', exitCode: 128 }),
  offline('backup run', '--from=IN/snapshot.db --to=OUT/store --recipient=RECIPIENT'),
  online('backup follow', '--to=OUT/store --recipient=RECIPIENT --give-up-after=1s', {
    stopAt: /revision/,
  }),
  offline('backup list', 'BUCKET'),
  offline('backup prune', 'OUT/store --keep-last=1 --dry-run', { copied: 'store' }),
  offline('backup prune', 'OUT/store --keep-last=1', { copied: 'store' }),
  offline('backup verify', `OUT/store --identity=IN/age.key --drill ${AT_REST}`, {
    copied: 'store',
  }),
  offline('backup verify', LOCKED, ONCE),
  offline('backup restore', `${BUCKET} --data-dir=OUT/data`),
  offline('backup restore', `${STORE} --to-snapshot=OUT/snapshot.db`),
  ...writer(
    'backup restore',
    `/registry/secrets/shop/gone --prefix --from=${STORE} --rev=3 --to=ENDPOINT`,
  ),
  online('snapshot save', 'OUT/existing'),
  offline('snapshot restore', `${STORE} --data-dir=OUT/data`),
  offline('snapshot restore', 'IN/data --data-dir=OUT/data --format=etcd'),
  offline('snapshot status', STORE),
  offline('hashkv', 'IN/data'),

  offline('dump-logs', 'IN/data'),
  offline('dump-logs', 'IN/old'),
  offline('dump-logs', 'IN/old --raw', { formats: [] }),
  offline('wal grep', `${SECRETS} --from=IN/data ${AT_REST}`),
  offline('wal grep', '--kind=auth --full --from=IN/old'),
  offline('wal follow', 'IN/old --start-index=1 --full', {
    stopAt: /gone[\s\S]*gone|Z29uZQ|dvbmU/,
  }),
  offline('wal stat', 'IN/old'),
  offline('wal verify', 'IN/old'),
  offline('verify', 'IN/data'),
  offline('db verify', STORE),
  offline('pick-survivor', 'IN/data'),
  offline('salvage', 'IN/old --to=OUT/data'),
  offline('salvage', 'IN/data --to=OUT/snapshot.db'),
  offline('export', 'IN/own OUT/etcd'),
  offline('defrag', '--data-dir=OUT/data', { copied: 'data' }),
  offline('migrate', '--data-dir=OUT/data --target-version=3.6 --force', { copied: 'data' }),
  offline('dump-db hash', 'IN/data'),
  offline('dump-db list-bucket', 'IN/data'),
  offline('dump-db iterate-bucket', 'IN/data key --decode'),
  offline('dump-db scan-keys', 'IN/data 0'),
  ...['buckets', 'check', 'info', 'inspect', 'pages', 'stats', 'surgery meta validate'].map(
    (name) => offline(`bbolt ${name}`, 'IN/snapshot.db'),
  ),
  offline('bbolt compact', 'IN/snapshot.db -o=OUT/db'),
  offline('bbolt dump', 'IN/snapshot.db 0'),
  offline('bbolt get', 'IN/snapshot.db auth authEnabled'),
  offline('bbolt keys', 'IN/snapshot.db key'),
  offline('bbolt page', 'IN/snapshot.db --all --format-value=bytes'),
  offline('bbolt page-item', 'IN/snapshot.db 0 0', { exitCode: 1 }),
  offline('bbolt version'),
  surgery('freelist abandon', 'IN/data/member/snap/db'),
  surgery('freelist rebuild', 'IN/abandoned.db'),
  surgery('revert-meta-page', 'IN/snapshot.db'),
  surgery('meta update', 'IN/snapshot.db --fields=root:3'),
  surgery('copy-page', 'IN/snapshot.db --from-page=0 --to-page=1'),
  surgery('clear-page', 'IN/snapshot.db --pageId=2'),
  surgery('clear-page-elements', 'IN/snapshot.db --pageId=2 --from-index=0 --to-index=1'),

  // The certificates of the scene expire soon.
  online('doctor', '--bundle=OUT/bundle.json --key-names', { exitCode: 1 }),
  offline('doctor', 'IN/old --bundle=OUT/bundle.json'),
  online('endpoint clients', '--cluster --interval=100ms', { exitCode: 1 }),
  ...['hashkv', 'health', 'status'].map((name) => online(`endpoint ${name}`, '--cluster')),
  ...writer('maintain defrag', '--min-free=0%'),
  ...writer('maintain recover-space', ''),
  online('defrag'),
  online('alarm list'),
  online('alarm disarm'),
  online('check perf', '', { stopAt: /READY/ }),
  online('check datascale', '', { stopAt: /READY/ }),
  online('conformance', '--area=keys'),
  online('downgrade validate', '3.6'),
  online('downgrade enable', '3.4', { exitCode: 1 }),
  online('downgrade cancel'),
  online('move-leader', 'MEMBER'),
  online('member list'),
  online('member add', 'new --learner --peer-urls=http://FREE'),
  online('member update', 'MEMBER --peer-urls=PEER_URL'),
  online('member promote', 'MEMBER', { exitCode: 1 }),
  online('member remove', '1', { exitCode: 1 }),
  online('lease grant', '60'),
  online('lease keep-alive', '1 --once'),
  online('lease list'),
  online('lease timetolive', '1 --keys'),
  online('lease revoke', '1'),

  online('auth enable'),
  online('auth disable'),
  online('auth status'),
  online('auth can-i', 'alice read /app/color'),
  online('user add', `bob:${NEW}`),
  online('user add', `bob --new-user-password=${NEW}`),
  online('user passwd', 'alice --interactive=false', { stdin: `${NEW}\n` }),
  online('user get', 'alice'),
  online('user list'),
  offline('user list', `--from=${STORE}`),
  online('user delete', 'alice'),
  online('user grant-role', 'alice root'),
  online('user revoke-role', 'alice reader'),
  online('role add', 'writer'),
  online('role get', 'reader'),
  online('role list'),
  online('role delete', 'reader'),
  online('role grant-permission', 'reader write /app/ --prefix'),
  online('role revoke-permission', 'reader /app/ --prefix'),

  offline('context list', '--contexts-file=IN/contexts.yaml'),
  offline('context set', `new --endpoints=ENDPOINT --user=root:${PLANTED.password}`),
  offline('context delete', 'prod --contexts-file=OUT/contexts.yaml', { copied: 'contexts.yaml' }),
  offline('cluster init', 'a=127.0.0.1 --to=OUT/cluster'),
  online('cert inspect', 'ENDPOINT'),
  offline('cert inspect', 'IN/client-key.pem', { exitCode: 1 }),
  offline('cert renew', 'OUT/cluster --dry-run', { copied: 'cluster' }),
  offline('cert renew', 'OUT/cluster', { copied: 'cluster' }),

  offline(
    'serve',
    `--data-dir=OUT/data ${LISTENING} --log-level=debug ` +
      '--backup-to=NEW_BUCKET --backup-passphrase-file=IN/passphrase --audit-log=OUT/audit.log',
    { stopAt: SERVING, environment: { ETCD_ROOT_PASSWORD: PLANTED.password } },
  ),
  offline('serve', `--data-dir=OUT/data ${LISTENING} --backup-to=OUT/store`, {
    ...PROCESS,
    environment: { ETCD_BACKUP_PASSPHRASE: PLANTED.passphrase },
    exitCode: 1,
  }),
  offline(
    'serve',
    `--data-dir=OUT/data ${LISTENING} --log-level=debug ` +
      `--follow=PLAIN --follow-prefix=/app/ --follow-user=root:${PLANTED.password}`,
    { stopAt: SERVING },
  ),
  offline('serve', `--read-only=${STORE} --listen-client-urls=http://FREE`, { stopAt: SERVING }),
  offline('exec', `--seed=${STORE} -- true`, PROCESS),
  offline('exec', '--seed=IN/snapshot.db --members=3 --tls -- true', PROCESS),
  offline('fault', 'reset', { exitCode: 1 }),
  offline('gateway start', '--listen-addr=FREE --endpoints=PLAIN', { stopAt: /ready/ }),
  offline(
    'grpc-proxy start',
    '--listen-addr=FREE --endpoints=ENDPOINT --cacert=IN/ca.pem --cert=IN/client.pem --key=IN/client-key.pem',
    { stopAt: /started|listening/ },
  ),
  offline('dump-metrics', '', PROCESS),
  offline('link', 'etcdctl --force --dir=OUT'),
  offline('completion', 'bash'),
  offline('help'),
  offline('options'),
  offline('version'),
];

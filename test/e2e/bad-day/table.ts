import { createHash } from 'node:crypto';
import { lstat, readdir, readFile, realpath } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import { makeTempDir } from '../../support/temp-dir.js';
import { EARLIER, LATEST, output, type Ran } from './scene.js';

/**
 * One way to use a command. In `line`, `IN` stands for the directory of the inputs, `OUT` for an
 * empty directory, `LINK` for the endpoint behind the link, `BUCKET` for a bucket's prefix with one
 * backup, and `NEW_BUCKET` for an empty prefix.
 */
export interface Row {
  readonly command: string;
  readonly line: string;
  /** What is behind the link that fails. `files`: there is no link, and the inputs may not be
   * read. `none`: the row is only for the troubles of a command that writes, and names its endpoints itself. */
  readonly peer: 'cluster' | 'bucket' | 'tls' | 'files' | 'none';
  /** Puts a cluster that follows `/app/` behind the link, in this phase. */
  readonly follower?: 'following' | 'promoted';
  /** The exit code of success. Default: 0. */
  readonly success?: number;
  /** Whether the command runs until it is stopped, or gives up. */
  readonly isEndless?: boolean;
  /** What such a command prints when it has done its work. It then gets SIGTERM. */
  readonly stopAt?: RegExp;
  /** What the command is asked to change: a prefix of keys, or `history`. */
  readonly changes?: string;
  /** The file or directory that it writes. With this or `changes`, writers.test.ts runs the row. */
  readonly writes?: Written;
  /**
   * What a successful run delivers, without times and addresses. Default: its output.
   * @param place fills in the placeholders, with the link left out
   */
  readonly result?: (ran: Ran, place: (text: string) => string) => unknown;
  /** Whether every value must still exist under some key, however the command ends. */
  readonly keepsValues?: boolean;
  /** Returns the keys that the command has saved before it deleted them. */
  readonly saved?: (place: (text: string) => string) => Promise<string>;
}

interface Written {
  /** A path below `OUT`, or `NEW_BUCKET`. */
  readonly path: string;
  /**
   * What is there before: the result of an `earlier run`, an `earlier backup` from the revision
   * {@link EARLIER}, `two backups`, a copy of a path below `IN`, or nothing.
   */
  readonly old?: string | undefined;
  /** Whether the command succeeds with a warning if it cannot write. */
  readonly isOptional?: boolean;
  /** Whether the command makes only empty files, so that it works without a free byte. */
  readonly onlyRemoves?: boolean;
  /** Returns the same for all good results, and for the old one. May throw for a bad one. */
  readonly read: (path: string) => Promise<unknown>;
  /** Returns the same for all good results, and something else for the old one. */
  readonly readNew?: ((path: string) => Promise<unknown>) | undefined;
}

const nothing = (): undefined => undefined;
const json =
  (pick: (parsed: ReturnType<typeof JSON.parse>) => unknown): NonNullable<Row['result']> =>
  ({ stdout }) =>
    pick(JSON.parse(stdout));

function isWhole(snapshot: Buffer): boolean {
  const hash = createHash('sha256').update(snapshot.subarray(0, -32)).digest();
  return hash.equals(snapshot.subarray(-32));
}

/** The keys of the backup in a store, after the backup has been checked. */
const storedIn =
  (store: string): NonNullable<Row['result']> =>
  async (_, place) => {
    await output('backup verify', place(store));
    return JSON.parse(await output('backup list', place(store), '-w=json')).keys;
  };

const restored: Row['result'] = async (_, place) =>
  (await output('hashkv', place('OUT/data/member/snap/db'))).trim();

const steps = json(({ result }) => [result.done.length > 0, result.remaining]);

const wholeSnapshot = async (path: string) => isWhole(await readFile(path));
const keysOf = async (path: string) => (await output('snapshot status', path)).split(', ')[2];
const soundDatabase = async (path: string) => (await output('db verify', path)) && keysOf(path);
const soundMember = async (path: string) => (await output('verify', path)) && soundDatabase(path);
const soundStore = async (path: string) => (await output('backup verify', path)) && keysOf(path);
const fieldsOf = async (path: string) => Object.keys(JSON.parse(await readFile(path, 'utf8')));
const lineCount = async (path: string) => (await readFile(path, 'utf8')).split('\n').length;
const digestOf = async (path: string) =>
  createHash('sha256')
    .update(await readFile(path))
    .digest('hex');
const verified = async (path: string) => (await output('backup verify', path)) !== '';
const backupRevisions = async (path: string): Promise<unknown> =>
  new Set((await output('backup list', path, '-w=json')).match(/"revision":\d+/g));
const backupCount = async (path: string) =>
  (await output('backup list', path, '-w=json')).trim().split('\n').length;
const wholeReport = async (path: string) => /<\/testsuites>\n$/.test(await readFile(path, 'utf8'));
const isProgram = async (path: string) =>
  (await readFile(join(path, 'etcdctl'), 'utf8')).startsWith('#!');
const linkTarget = async (path: string) => basename(await realpath(join(path, 'etcdctl')));
const contexts = (path: string) => output('context list', `--contexts-file=${path}`);

/** The number of keys after a restore of the last change of a seeded cluster. */
async function latestKeys(store: string): Promise<unknown> {
  const { path, remove } = await makeTempDir();
  try {
    await output('backup restore', store, `--rev=${LATEST}`, `--data-dir=${path}/data`);
    return await keysOf(`${path}/data`);
  } finally {
    await remove();
  }
}

/** The names of the files in a directory, each with whether it has ended properly. */
async function wholeFiles(directory: string): Promise<unknown> {
  const found: [string, boolean][] = [];
  for (const name of (await readdir(directory, { recursive: true })).sort()) {
    const path = join(directory, name);
    if (/\.(old|part)$/.test(name) || (await lstat(path)).isDirectory()) continue;
    found.push([name, (await readFile(path, 'utf8')).endsWith('\n')]);
  }
  return found;
}

const cluster = (command: string, line: string, more: Partial<Row> = {}): Row => ({
  command,
  line,
  peer: 'cluster',
  ...more,
});
const bucket = (command: string, line: string, more: Partial<Row> = {}): Row =>
  cluster(command, line, { peer: 'bucket', ...more });
const files = (command: string, line: string): Row => cluster(command, line, { peer: 'files' });
/** @param path what the command writes; see {@link Written} */
const writer = (
  command: string,
  line: string,
  path: string,
  read: Written['read'],
  old?: string,
  readNew?: Written['read'],
): Row => cluster(command, line, { peer: 'none', writes: { path, read, old, readNew } });
const follower = (path: string, old: string, readNew = latestKeys): Row => ({
  ...writer(
    'backup follow',
    `--to=${path} --interval=10ms --endpoints=LINK -w=json`,
    path,
    verified,
    old,
    readNew,
  ),
  stopAt: new RegExp(`"revision":${LATEST}\\b`),
});
const pruner = (path: string): Row =>
  cluster('backup prune', `${path} --keep=1d:1`, {
    peer: 'none',
    writes: { path, read: soundStore, old: 'two backups', readNew: backupCount, onlyRemoves: true },
  });
const surgery = (command: string, line: string): Row =>
  writer(`bbolt surgery ${command}`, `${line} --output=OUT/db`, 'OUT/db', digestOf);

export const TABLE: readonly Row[] = [
  cluster('backup run', '--to=OUT/backups --keep=1d:1', {
    result: storedIn('OUT/backups'),
    writes: { path: 'OUT/backups', read: soundStore, old: 'earlier run' },
  }),
  cluster('backup run', '--to=-', { result: ({ bytes }) => isWhole(zstdDecompressSync(bytes)) }),
  cluster('snapshot save', '-', { result: ({ bytes }) => isWhole(bytes) }),
  cluster('backup follow', '--to=OUT/backups --give-up-after=1s', { isEndless: true }),
  cluster('snapshot diff', 'IN/snapshot.db LINK', { success: 1 }),
  cluster('data du', 'LINK -w=json'),
  cluster('history', '/app/ --prefix --start-rev=2'),
  cluster('manifests', '--namespace=shop --to=OUT/shop -w=json', {
    result: json(({ written }) => written),
    writes: { path: 'OUT/shop', read: wholeFiles },
  }),
  cluster('maintain recover-space', '--yes -w=json', { changes: 'history', result: steps }),
  cluster('maintain defrag', '--min-free=0% --yes -w=json', { result: steps }),
  cluster('backup restore', 'IN/backups --to=LINK --prefix=/gone/', {
    changes: '/gone/',
    result: nothing,
  }),
  cluster('diff', `${EARLIER} --prefix=/ -w=jsonl`, { success: 1 }),
  cluster('undelete', `/gone/ --rev=${EARLIER}`, { changes: '/gone/' }),
  cluster('undelete', '/gone/ --from=IN/snapshot.db', { changes: '/gone/' }),
  cluster('undelete', '/gone/ --since=1h -w=json', {
    changes: '/gone/',
    result: json(({ complete }) => complete),
  }),
  cluster('revert', `/app/ --start-rev=${EARLIER} --yes -w=json`, {
    changes: '/app/',
    result: json(({ complete }) => complete),
  }),
  cluster('import', 'IN/gone.jsonl --overwrite', { changes: '/gone/' }),
  cluster('batch', 'IN/puts.txt', { changes: '/new/' }),
  cluster('del', '/app/ --prefix --save-to=OUT/app.jsonl', {
    changes: '/app/',
    saved: (place) => readFile(place('OUT/app.jsonl'), 'utf8'),
    writes: { path: 'OUT/app.jsonl', read: lineCount },
  }),
  cluster('del', '/app/ --prefix --dry-run'),
  cluster('get', '/app/ --prefix -w=jsonl'),
  cluster('promote', '--quiet-time=1ms -w=json', {
    follower: 'following',
    result: json(({ source_revision }) => source_revision),
  }),
  cluster('delete-moved', '--yes -w=json', { follower: 'promoted', changes: '/app/' }),
  cluster('wait', '/app/10 --timeout=20s'),
  cluster('auth can-i', 'alice read /app/10'),
  cluster('wal replay', 'IN/data --to=LINK --speed=max --yes -w=json', {
    changes: '/',
    result: json(({ sent, refused }) => [sent, refused]),
  }),
  cluster('conformance', '--area=keys,watches -w=json', {
    changes: '/etcdkit-conformance/',
    result: json(({ checks }) => checks.map(({ state }: { state: string }) => state)),
  }),
  // Only root may list the clients. Other users get their verdict, and are told what it lacks.
  cluster('doctor', 'LINK --bundle=OUT/bundle.json -w=json', {
    // Past incidents and measured times depend on the load of the machine.
    result: json(({ omissions, checks, incidents: _, ...rest }) => [
      rest,
      checks.map((check: { name: string; state: string }) =>
        check.name === 'latency' ? check.state : check,
      ),
      omissions.filter((text: string) => text !== 'clients of LINK: etcdserver: permission denied'),
    ]),
  }),
  cluster('endpoint clients', '--interval=100ms -w=json', {
    result: json(([{ clients, rules }]) => [Array.isArray(clients), rules]),
  }),
  cluster('top', 'LINK --interval=500ms -w=json', {
    result: json(({ members: [{ failure, problems, role, keys }], ...rest }) => {
      return [failure, problems, role, keys, Object.keys(rest)];
    }),
  }),
  cluster('top', 'LINK --prefix=/app/'),
  cluster('ls', '/app/ LINK'),
  cluster('holders', '/app/ LINK'),
  cluster('cp', '/app/ /new/ --prefix', { changes: '/new/' }),
  cluster('mv', '/app/1 /app/new1 --prefix', { changes: '/app/', keepsValues: true }),
  cluster('edit', '/app/10', { changes: '/app/10', result: nothing }),
  cluster('grep', 'A LINK --history'),
  cluster('cert inspect', 'https://LINK', { peer: 'tls' }),

  bucket('backup run', '--to=NEW_BUCKET', { result: storedIn('NEW_BUCKET') }),
  bucket('backup follow', '--to=NEW_BUCKET --give-up-after=1s', { isEndless: true }),
  bucket('backup list', 'BUCKET -w=json', { result: json(({ file }) => file) }),
  bucket('backup prune', 'BUCKET --keep-within=14d', { result: ({ stdout }) => stdout }),
  bucket('backup verify', 'BUCKET', { result: ({ stdout }) => stdout.includes('sound') }),
  bucket('backup restore', 'BUCKET --data-dir=OUT/data', { result: restored }),
  bucket('snapshot restore', 'BUCKET --data-dir=OUT/data', { result: restored }),
  bucket('snapshot status', 'BUCKET'),
  bucket('snapshot diff', 'BUCKET IN/data', { success: 1 }),
  bucket('history', '/app/10 BUCKET'),
  bucket('diff', 'BUCKET IN/data -w=jsonl', { success: 1 }),
  bucket('undelete', '/gone/ --from=BUCKET', { changes: '/gone/' }),
  bucket('top', 'BUCKET --prefix=/app/'),
  bucket('data du', 'BUCKET -w=json'),
  bucket('db verify', 'BUCKET', { result: nothing }),
  // It talks only to its `exec`; test/commands/exec-suites.test.ts takes that away.
  cluster('fault', 'reset', { peer: 'none' }),
  bucket('exec', '--seed=BUCKET true'),

  cluster('put', '/new/a 1 --endpoints=LINK', { peer: 'none', changes: '/new/' }),
  cluster('make-mirror', 'LINK --endpoints=LINK --once --prefix=/app/ --dest-prefix=/copy/', {
    peer: 'none',
    changes: '/copy/',
  }),
  writer('snapshot save', 'OUT/s.db --endpoints=LINK', 'OUT/s.db', wholeSnapshot, 'earlier run'),
  writer('snapshot restore', 'IN/snapshot.db --data-dir=OUT/data', 'OUT/data', soundMember),
  writer('backup restore', 'IN/backups --data-dir=OUT/data', 'OUT/data', soundMember),
  writer(
    'backup run',
    '--to=OUT/backups --metrics-file=OUT/m.prom --endpoints=LINK',
    'OUT/m.prom',
    lineCount,
    'earlier run',
  ),
  writer('backup verify', 'OUT/backups', 'OUT/backups', soundStore, 'IN/backups'),
  pruner('OUT/backups'),
  pruner('NEW_BUCKET'),
  follower('OUT/backups', 'earlier backup'),
  // The backups of another cluster cannot be extended, so this one begins with a full backup.
  follower('OUT/backups', 'IN/backups', backupRevisions),
  follower('NEW_BUCKET', 'earlier backup'),
  writer(
    'backup run',
    '--to=NEW_BUCKET --keep=1d:1 --endpoints=LINK',
    'NEW_BUCKET',
    soundStore,
    'earlier run',
  ),
  cluster('backup verify', 'NEW_BUCKET', {
    peer: 'none',
    writes: { path: 'NEW_BUCKET', read: soundStore, old: 'earlier backup', isOptional: true },
  }),
  writer('backup restore', 'BUCKET --data-dir=OUT/data', 'OUT/data', soundMember),
  writer('snapshot restore', 'BUCKET --data-dir=OUT/data', 'OUT/data', soundMember),
  cluster('conformance', '--area=keys --junit=OUT/r.xml --endpoints=LINK', {
    peer: 'none',
    changes: '/etcdkit-conformance/',
    writes: { path: 'OUT/r.xml', read: wholeReport, old: 'earlier run' },
  }),
  writer('link', 'etcdctl --force --dir=OUT/bin', 'OUT/bin', isProgram, 'IN/bin', linkTarget),
  writer(
    'context set',
    'b --endpoints=127.0.0.1:1 --contexts-file=OUT/c.yaml',
    'OUT/c.yaml',
    contexts,
    'earlier run',
  ),
  writer(
    'context delete',
    'a --contexts-file=OUT/c.yaml',
    'OUT/c.yaml',
    async (path) => (await contexts(path)) !== undefined,
    'IN/contexts.yaml',
    contexts,
  ),
  writer('export', 'IN/data OUT/etcd', 'OUT/etcd', soundMember),
  writer('salvage', 'IN/data --to=OUT/data', 'OUT/data', soundMember),
  writer('salvage', 'IN/data --to=OUT/s.db', 'OUT/s.db', wholeSnapshot),
  writer('defrag', '--data-dir=OUT/data', 'OUT/data', soundMember, 'IN/data'),
  writer('defrag', '--data-dir=OUT/etcd', 'OUT/etcd', soundMember, 'IN/etcd'),
  writer(
    'migrate',
    '--data-dir=OUT/etcd --target-version=3.6 --force',
    'OUT/etcd',
    soundMember,
    'IN/etcd',
  ),
  writer('bbolt compact', 'IN/snapshot.db -o=OUT/db', 'OUT/db', soundDatabase),
  writer(
    'bbolt surgery freelist abandon',
    'IN/etcd/member/snap/db --output=OUT/db',
    'OUT/db',
    soundDatabase,
  ),
  surgery('freelist rebuild', 'IN/abandoned.db'),
  surgery('revert-meta-page', 'IN/snapshot.db'),
  surgery('meta update', 'IN/snapshot.db --fields=root:3'),
  surgery('copy-page', 'IN/snapshot.db --from-page=0 --to-page=1'),
  surgery('clear-page', 'IN/snapshot.db --pageId=2'),
  surgery('clear-page-elements', 'IN/snapshot.db --pageId=2 --from-index=0 --to-index=1'),
  writer('cluster init', 'a=127.0.0.1 --to=OUT/cluster', 'OUT/cluster', wholeFiles),
  writer('cert renew', 'OUT/cluster', 'OUT/cluster', wholeFiles, 'IN/cluster'),
  writer('doctor', 'IN/data --bundle=OUT/bundle.json', 'OUT/bundle.json', fieldsOf, 'earlier run'),

  files('backup list', 'IN/backups'),
  files('backup prune', 'IN/backups --keep-within=14d'),
  files('backup verify', 'IN/backups'),
  files('backup restore', 'IN/backups --data-dir=OUT/data'),
  files('backup run', '--to=IN/backups'),
  files('batch', 'IN/puts.txt'),
  files('cert inspect', 'IN/server.crt'),
  files('cert renew', 'IN/server.crt'),
  files('cluster init', 'a=127.0.0.1 --to=IN/backups/cluster'),
  files('context delete', 'a --contexts-file=IN/contexts.yaml'),
  files('context list', '--contexts-file=IN/contexts.yaml'),
  files('context set', 'a --contexts-file=IN/contexts.yaml'),
  files('data du', 'IN/data'),
  files('db verify', 'IN/snapshot.db'),
  files('diff', 'IN/snapshot.db IN/data'),
  files('doctor', 'IN/data'),
  files('exec', '--seed=IN/snapshot.db true'),
  files('exec', '--keep-failed=IN/backups true'),
  files('export', 'IN/data OUT/etcd'),
  files('history', '/app/10 IN/data'),
  files('import', 'IN/gone.jsonl'),
  files('grep', 'A IN/snapshot.db'),
  files('ls', '/ IN/data'),
  files('link', '--dir=IN/backups'),
  files('manifests', 'IN/snapshot.db --to=OUT/all'),
  files('pick-survivor', 'IN/data'),
  files('salvage', 'IN/data --to=OUT/data'),
  files('serve', '--read-only=IN/snapshot.db'),
  files('snapshot diff', 'IN/snapshot.db IN/data'),
  files('top', 'IN/snapshot.db'),
  files('ui', 'IN/snapshot.db'),
  files('undelete', '/gone/ --from=IN/snapshot.db'),
  files('verify', '--data-dir=IN/data'),
  files('wal follow', 'IN/data'),
  files('wal grep', 'IN/data --key=/app/10'),
  files('wal replay', 'IN/data --to=LINK'),
  files('wal stat', 'IN/data'),
  files('wal verify', 'IN/data'),
];

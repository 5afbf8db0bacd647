/**
 * Records what a release of etcdkit offers and stores, for test/e2e/earlier-release.test.ts.
 *
 *     node scripts/record-release.js CHECKOUT NAME
 *
 * CHECKOUT must contain a build of the release. Writes test/fixtures/etcdkit-NAME.json and
 * test/fixtures/etcdkit-NAME.tar.gz, which test/fixtures/README.md describes.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';

const [checkout, name] = process.argv.slice(2);
if (checkout === undefined || name === undefined) {
  console.error('usage: node scripts/record-release.js CHECKOUT NAME');
  process.exit(2);
}

const ANY_PORT = 'http://127.0.0.1:0';
const ALL_KEYS = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const FIXTURE = join(import.meta.dirname, `../test/fixtures/etcdkit-${name}`);
/** Changes that a follower sees this late have no exact times. */
const PAUSE_MILLIS = 6000;
/** A value that a flag of each type accepts. */
const FLAG_VALUES = { int: '2', uint: '2', duration: '2s', string: 'x', strings: 'x' };
const CLIENT_PATHS = `/health /livez /livez/serializable_read /readyz /readyz/linearizable_read
  /metrics /version /debug/vars /debug/pprof/ /debug/pprof/cmdline`.split(/\s+/);
const PEER_PATHS = `/version /members /members/hashkv /members/promote/1 /leases /leases/internal
  /downgrade/enabled /raft /raft/probing /raft/snapshot /raft/stream/message/1
  /raft/etcdkit/snapshot/2`.split(/\s+/);

/** The commands whose JSON is recorded, in this order. Those with `&` run until they are stopped. */
const JSON_COMMANDS = `get /app/ --prefix
  put /app/1 new --prev-kv
  txn < \\nget /app/1\\nput /app/2 new\\ndel /app/3\\n\\n\\n
  del /app/4 --prev-kv
  del /app/ --prefix --dry-run
  watch /app/ --prefix --rev=30 --prev-kv &
  lease list
  lease timetolive 4d --keys
  lease keep-alive 4d --once
  lease grant 100
  member list
  endpoint status
  endpoint health
  endpoint hashkv
  endpoint clients
  alarm list
  auth status
  auth can-i alice read /app/1
  user list
  user get alice
  role list
  role get reader
  history /app/ --prefix
  diff snapshot.db
  undelete /app/ --rev=40 --dry-run
  import deleted.jsonl
  top data
  top &
  doctor damaged
  db verify damaged
  batch --results < get /app/1\\nget\\n
  conformance --area=keys
  cert inspect certificate.pem
  cluster init a=127.0.0.1 --to=cluster
  cert renew cluster
  manifests source --to=manifests
  maintain defrag --yes
  snapshot status snapshot.db
  snapshot diff snapshot.db data
  hashkv snapshot.db
  data du data
  db verify snapshot.db
  verify --data-dir=data
  pick-survivor data
  dump-db list-bucket snapshot.db
  dump-db iterate-bucket snapshot.db key --decode --limit=5
  dump-db scan-keys snapshot.db 40
  dump-db hash snapshot.db
  dump-logs data --start-index=45
  wal stat data
  wal verify data
  wal grep data --prefix=/app/1
  wal follow data --from=45 &
  backup list plain
  backup verify plain --drill
  backup restore plain --data-dir=restored --initial-cluster=default=http://localhost:2380
  backup restore plain --to=ENDPOINT --prefix=/app/ --dry-run
  backup run --to=new-backups
  backup follow --to=new-changes &
  wal replay restored --to=ENDPOINT --speed=max
  maintain recover-space --yes`.split(/\n\s*/);

/** The commands that go on with `source`, `following` and `mirrored`, in this order. */
const MOVE_COMMANDS = `put /moved/later value --endpoints=SOURCE
  del /moved/1 --endpoints=SOURCE
  make-mirror MIRRORED --prefix=/moved/ --with-leases --checkpoint=/mirror --once --verify --endpoints=SOURCE
  get /moved/ --prefix --endpoints=FOLLOWING
  endpoint status --endpoints=FOLLOWING
  promote --quiet-time=0s --endpoints=FOLLOWING
  delete-moved --yes --endpoints=FOLLOWING`.split(/\n\s*/);
/** Commands that only read stored files, so that a later release must print the same values. */
const READ_COMMANDS = `context list
  backup list timelines
  backup list timelines --spans
  get /t/ --prefix --from=timelines --timeline=1
  get /t/ --prefix --from=timelines --timeline=2
  history /t/ --prefix --from=timelines --timeline=1 --since=2020-01-01T00:00:00Z
  history /t/ --prefix --from=timelines --since=2020-01-01T00:00:00Z
  history /t/ --prefix --from=abandoned --since=2020-01-01T00:00:00Z
  get /t/ --prefix --from=exported`.split(/\n\s*/);
const LIMITS = `rules:
  - name: all-limits
    user: alice
    certificate: alice
    address: [10.0.0.0/8, unix]
    method: [Put, Txn]
    prefix: /app/
    per: connection
    requests-per-second: 0.5
    bytes-per-second: 1MiB
    concurrent-requests: 4
    watchers: 10
    max-wait: 2s
    mode: count
  - name: small-reads
    prefix: /limited/
    range-keys: 1
  - name: connections
    per: address
    connections: 1000
`;

const scratch = mkdtempSync(join(tmpdir(), 'record-release-'));
const stored = join(scratch, 'stored');
const children = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(scratch, { recursive: true, force: true });
});

const load = (file) => import(pathToFileURL(resolve(checkout, 'dist', file)));
const [library, testing] = [await load('index.js'), await load('testing.js')];
const [plugin, tools] = [await load('plugin.mjs'), await load('tools.js')];

mkdirSync(stored);
const offered = { ...(await recordLibrary()), ...(await recordCommandLines()) };
const { data, backups } = await storeData();
const moved = await storeMoves();
await storeTimelines();
const { routes, ...answers } = await recordAnswers();
writeFileSync(join(stored, 'answers.json'), JSON.stringify({ backups, moved, ...answers }));
writeFileSync(`${FIXTURE}.json`, `${JSON.stringify({ ...offered, routes, data }, null, 1)}\n`);
execFileSync('tar', ['--owner=0', '--group=0', '-czSf', `${FIXTURE}.tar.gz`, '-C', stored, '.']);
process.exit(0);

/** Starts a program of the release. */
function start(program, argv, { cwd = stored, stdin = '', endpoint } = {}) {
  const child = spawn(process.execPath, [resolve(checkout, `bin/${program}.js`), ...argv], {
    cwd,
    env: {
      PATH: process.env.PATH,
      XDG_STATE_HOME: scratch,
      XDG_CONFIG_HOME: join(cwd, 'config'),
      ETCDCTL_ENDPOINTS: endpoint,
    },
  });
  children.push(child);
  const running = { child, stdout: '', stderr: '', ended: once(child, 'close') };
  for (const stream of ['stdout', 'stderr']) {
    child[stream].setEncoding('utf8').on('data', (text) => {
      running[stream] += text;
    });
  }
  child.stdin.end(stdin);
  return running;
}

async function run(program, argv, options) {
  const running = start(program, argv, options);
  const [code] = await running.ended;
  if (code !== 0) throw new Error(`${argv.join(' ')} exited with ${code}: ${running.stderr}`);
  return running.stdout + running.stderr;
}

async function printed(running, stream, pattern) {
  while (!pattern.test(running[stream])) {
    if (running.child.exitCode !== null) throw new Error(`ended early: ${running.stderr}`);
    await sleep(50);
  }
}

function stop({ child, ended }, signal) {
  child.kill(signal);
  return ended;
}

async function serve(cwd, directory, ...flags) {
  const kinds = ['listen-client', 'advertise-client', 'listen-peer', 'initial-advertise-peer'];
  const urls = kinds.map((kind) => `--${kind}-urls=${ANY_PORT}`);
  const server = start('etcd', ['--name=m', `--data-dir=${directory}`, ...urls, ...flags], { cwd });
  await printed(server, 'stderr', /ready to serve client requests/);
  const address = (kind) => new RegExp(`${kind} traffic".*?"address":"([^"]+)`).exec(server.stderr);
  return { ...server, endpoint: address('client')[1], peer: address('peer')[1] };
}

/** Returns the names of the properties and methods of an object, including inherited ones. */
function members(object) {
  if ([Object.prototype, Error.prototype, null].includes(object)) return [];
  const own = Object.getOwnPropertyNames(object).filter((key) => key !== 'constructor');
  return [...new Set([...own, ...members(Object.getPrototypeOf(object))])].sort();
}

async function recordLibrary() {
  const etcd = await testing.startEtcd();
  const cluster = await testing.startCluster();
  const client = new library.Client({ endpoints: [etcd.endpoint] });
  const services = ['kv', 'lease', 'watch', 'cluster', 'maintenance', 'auth'];
  const classes = Object.entries(library).filter(
    ([, value]) => typeof value === 'function' && /^class\b/.test(String(value)),
  );
  const recorded = {
    exports: {
      '.': Object.keys(library),
      './testing': Object.keys(testing),
      './plugin': Object.keys(plugin),
      './tools': Object.keys(tools),
    },
    classes: Object.fromEntries(classes.map(([key, { prototype }]) => [key, members(prototype)])),
    client: {
      own: members(client),
      ...Object.fromEntries(services.map((service) => [service, members(client[service])])),
    },
    testing: {
      etcd: members(etcd),
      cluster: members(cluster),
      member: members(cluster.members[0]),
    },
    configuration: Object.keys(library.parseServerConfig([], {}, () => '').config),
  };
  client.close();
  await Promise.all([etcd.stop(), cluster.stop()]);
  return recorded;
}

/** Records for each command a command line that has all of its flags, in all spellings. */
async function recordCommandLines() {
  const spellings = (flag, char, value) =>
    [`--${flag}`, ...(char ? [`-${char}`] : [])].map((word) => (value ? `${word}=${value}` : word));
  const manifest = JSON.parse(readFileSync(join(checkout, 'oclif.manifest.json'), 'utf8'));
  const commandLines = {};
  for (const { id, programs, flags, etcdkitFlags = [] } of Object.values(manifest.commands)) {
    for (const program of programs) {
      const words = Object.entries(flags).flatMap(
        ([flag, { char, helpValue, options, aliases = [] }]) => {
          if (program !== 'etcdkit' && etcdkitFlags.includes(flag)) return [];
          const value = options?.[0] ?? FLAG_VALUES[helpValue];
          return [
            ...spellings(flag, char, value),
            ...aliases.flatMap((alias) => spellings(alias, undefined, value)),
          ];
        },
      );
      const command = id.split(':').filter((word) => `etcd-${word}` !== program);
      commandLines[[program, ...command].join(' ')] = words.join(' ');
    }
  }
  const globalFlags = [
    ['etcdkit get', 'options'],
    ['etcdctl get', 'options'],
    ['etcdutl hashkv', '--help'],
    ['etcd-dump-db hash', '--help'],
  ];
  for (const [command, help] of globalFlags) {
    const page = await run(command.split(' ')[0], [help]);
    const words = [...page.matchAll(/^ {2,6}(?:-(\w), )?--([\w-]+) ?(\w*)/gm)]
      .filter(([, , flag]) => flag !== 'help')
      .flatMap(([, char, flag, type]) =>
        spellings(flag, char, flag === 'write-out' ? 'json' : FLAG_VALUES[type]),
      );
    commandLines[command] = [commandLines[command], ...words].join(' ').trim();
  }
  const help = await run('etcd', ['--help']);
  const serverFlags = [...help.matchAll(/^ +--([\w-]+) /gm)].map(([, flag]) => flag);
  return { commandLines, serverFlags: [...new Set(serverFlags)] };
}

/** Writes the data directory, a snapshot, saved keys and three directories with backups. */
async function storeData() {
  const identity = await generateX25519Identity();
  writeFileSync(join(stored, 'identity.txt'), `${identity}\n`);
  writeFileSync(join(stored, 'passphrase.txt'), 'passphrase of a test\n');
  const subject = '-subj /CN=test -addext subjectAltName=DNS:localhost -days 36500';
  const request = `req -x509 -newkey ed25519 -nodes -keyout ../key.pem -out certificate.pem`;
  execFileSync('openssl', `${request} ${subject}`.split(' '), { cwd: stored, stdio: 'ignore' });

  const server = await serve(stored, 'data', '--bcrypt-cost=4');
  const etcdkit = (line) => run('etcdkit', line.split(' '), server);
  const client = new library.Client({ endpoints: [server.endpoint] });
  const put = (key, value, lease = 0n) =>
    client.kv.put({ key: Buffer.from(key), value: Buffer.from(value), lease });
  const state = async () => {
    const { header, kvs } = JSON.parse(await etcdkit('get  --from-key -w json'));
    return { revision: header.revision, kvs };
  };
  await client.lease.grant({ ID: 77n, TTL: 1_000_000 });
  await put('leased', 'value', 77n);
  await put([0, 255], [255, 0, 10]);
  await put('empty', '');
  for (let index = 0; index < 40; index++) await put(`/app/${index % 8}`, `Grüße ${index}`);
  await put('key/1', 'for alice');
  await etcdkit('compaction 20 --physical');
  for (const line of [
    'user add root:rootpw',
    'user grant-role root root',
    'user add alice:alicepw',
    'role add reader',
    'role grant-permission reader read key/ --prefix',
    'user grant-role alice reader',
    'snapshot save snapshot.db',
  ]) {
    await etcdkit(line);
  }

  mkdirSync(join(stored, 'damaged/member/snap'), { recursive: true });
  mkdirSync(join(stored, 'damaged/member/wal'));
  const cut = readFileSync(join(stored, 'snapshot.db')).subarray(0, 10_000);
  writeFileSync(join(stored, 'damaged/member/snap/db'), cut);

  const encryption = {
    plain: [],
    recipient: [`--recipient=${await identityToRecipient(identity)}`],
    passphrase: ['--passphrase-file=passphrase.txt'],
  };
  const followers = [];
  for (const [directory, flags] of Object.entries(encryption)) {
    const argv = ['backup', 'follow', `--to=${directory}`, '--interval=1s', '-w=json', ...flags];
    followers.push(start('etcdkit', argv, server));
  }
  // Each of them begins with a full backup.
  for (const follower of followers) await printed(follower, 'stdout', /\n/);
  const backups = [await state()];
  for (const round of ['first', 'second']) {
    await put('/app/1', round);
    await put(`/app/${round}`, round, 77n);
    await client.kv.deleteRange({ key: Buffer.from(`/app/${round}`) });
    await etcdkit(round === 'first' ? 'put /app/7 changed' : 'del /app/7 --save-to=deleted.jsonl');
    backups.push(await state());
    const last = `-${String(backups.at(-1).revision).padStart(10, '0')}_`;
    const hasLast = (directory) => execFileSync('ls', [join(stored, directory)]).includes(last);
    while (!Object.keys(encryption).every(hasLast)) await sleep(200);
  }
  await Promise.all(followers.map((follower) => stop(follower, 'SIGTERM')));
  await etcdkit('backup verify plain --drill');

  const { header, count } = await client.kv.range(ALL_KEYS);
  const { hash, compactRevision } = await client.maintenance.hashKv(header.revision);
  client.close();
  await etcdkit('auth enable');
  await stop(server, 'SIGKILL');
  const ids = { clusterId: String(header.clusterId), memberId: String(header.memberId) };
  const data = { revision: header.revision, hash, compactRevision, keys: count, ...ids };
  return { data, backups };
}

/** Starts the members of `source`, `following` and `mirrored`. */
async function serveMoves(cwd) {
  const member = (directory, ...flags) =>
    serve(cwd, directory, `--initial-cluster-token=${directory}`, ...flags);
  const SOURCE = await member('source');
  const FOLLOWING = await member(
    'following',
    `--follow=${SOURCE.endpoint}`,
    '--follow-prefix=/moved/',
  );
  const isHealthy = async () => (await fetch(`http://${FOLLOWING.endpoint}/health`)).ok;
  while (!(await isHealthy())) await sleep(100);
  return { SOURCE, FOLLOWING, MIRRORED: await member('mirrored') };
}

/** Writes a source, a cluster that follows it, a mirror's destination, and a file of limits. */
async function storeMoves() {
  writeFileSync(join(stored, 'limits.yaml'), LIMITS);
  const { SOURCE, FOLLOWING, MIRRORED } = await serveMoves(stored);
  const client = new library.Client({ endpoints: [SOURCE.endpoint] });
  const put = (key, value, lease = 0n) =>
    client.kv.put({ key: Buffer.from(key), value: Buffer.from(value), lease });
  await client.lease.grant({ ID: 77n, TTL: 1_000_000 });
  await put('/moved/leased', 'value', 77n);
  for (let index = 0; index < 10; index++) await put(`/moved/${index % 4}`, `Grüße ${index}`);
  const metadata = { name: 'settings', namespace: 'shop', uid: '1' };
  const object = { kind: 'ConfigMap', apiVersion: 'v1', metadata, data: { a: 'b' } };
  await put('/registry/configmaps/shop/settings', JSON.stringify(object));
  await put('/moved/last', 'value');
  client.close();
  const mirror = `make-mirror ${MIRRORED.endpoint} --prefix=/moved/ --with-leases --checkpoint=/mirror --once`;
  await run('etcdkit', mirror.split(' '), SOURCE);
  const { header, kvs } = JSON.parse(
    await run('etcdkit', ['get', '/moved/', '--prefix', '-w=json'], FOLLOWING),
  );
  for (const server of [FOLLOWING, MIRRORED, SOURCE]) await stop(server, 'SIGKILL');
  // The sockets that locked the directories cannot be copied.
  execFileSync('find', [stored, '-type', 's', '-delete']);
  return { revision: header.revision, kvs };
}

/** Writes a store with a tag, a pause and a restore, the directory before that, and a context. */
async function storeTimelines() {
  const etcdkit = (line, server) => run('etcdkit', line.split(' '), server);
  const putWhileFollowed = async (server, key) => {
    const follower = start(
      'etcdkit',
      ['backup', 'follow', '--to=timelines', '--interval=1s'],
      server,
    );
    // The first put may precede the follower's start. Once it is stored, the second cannot.
    for (const value of ['first', 'second']) {
      await etcdkit(`put ${key} ${value}`, server);
      while (!(await etcdkit(`get ${key} --from=timelines`)).includes(`${key}\n${value}`)) {
        if (follower.child.exitCode !== null) throw new Error(`ended early: ${follower.stderr}`);
      }
    }
    await stop(follower, 'SIGTERM');
  };
  const abandoned = await serve(stored, 'abandoned');
  await etcdkit('put /t/oldest value', abandoned);
  await etcdkit('backup run --to=timelines --tag=pre-upgrade', abandoned);
  await putWhileFollowed(abandoned, '/t/kept');
  await etcdkit('put /t/untimed value', abandoned);
  await sleep(PAUSE_MILLIS);
  await putWhileFollowed(abandoned, '/t/dropped');
  await stop(abandoned, 'SIGTERM');
  await etcdkit('export abandoned exported');

  await etcdkit('backup restore timelines --rev=4 --data-dir=../branched');
  const branched = await serve(scratch, 'branched');
  await putWhileFollowed(branched, '/t/new');
  await stop(branched, 'SIGTERM');
  await etcdkit('backup verify timelines --all');
  await etcdkit(
    'context set prod --endpoints=127.0.0.1:1 --user=root --read-only --backups=/var/backups/etcd',
  );
}

/** Asks a server that runs on a copy of the data directory, and the tools that read the files. */
async function recordAnswers() {
  const cwd = join(scratch, 'copy');
  cpSync(stored, cwd, { recursive: true });
  cpSync(join(stored, 'data'), join(cwd, 'served'), { recursive: true });
  const { endpoint, peer } = await serve(cwd, 'served', '--enable-pprof');
  await run('etcdkit', ['auth', 'disable', '--user=root:rootpw'], { endpoint });

  const statuses = async (address, paths) => {
    const status = async (path) => [path, (await fetch(`http://${address}${path}`)).status];
    return Object.fromEntries(await Promise.all(paths.map(status)));
  };
  const gateway = readFileSync(join(checkout, 'src/server/gateway/routes.ts'), 'utf8');
  const gatewayPaths = [...gateway.matchAll(/^ +\['([\w/-]+)',/gm)].map(([, p]) => `/v3/${p}`);
  const routes = {
    client: await statuses(endpoint, [...CLIENT_PATHS, ...gatewayPaths]),
    peer: await statuses(peer, PEER_PATHS),
  };

  const outputs = await recordOutputs(JSON_COMMANDS, cwd, { ENDPOINT: { endpoint } });
  const moves = await recordOutputs(MOVE_COMMANDS, cwd, await serveMoves(cwd));
  const reads = await recordOutputs(READ_COMMANDS, cwd, { ENDPOINT: { endpoint } });
  return { outputs, routes, moves, reads };
}

/** @param servers each name in a command line is replaced by that server's endpoint */
async function recordOutputs(lines, cwd, servers) {
  const names = new RegExp(Object.keys(servers).join('|'));
  const endpoint = servers.ENDPOINT?.endpoint;
  const outputs = [];
  for (const line of lines) {
    const [command, input = ''] = line.replace(/ &$/, '').split(' < ');
    const argv = [...command.split(' '), '-w', 'json'];
    const stdin = input.replaceAll('\\n', '\n');
    const isStopped = line.endsWith('&');
    const words = argv.map((word) => word.replace(names, (found) => servers[found].endpoint));
    const running = start('etcdkit', words, { cwd, stdin, endpoint });
    if (isStopped) await printed(running, 'stdout', /\n/);
    const [exitCode] = await (isStopped ? stop(running, 'SIGKILL') : running.ended);
    const stdout = isStopped ? running.stdout.split('\n')[0] : running.stdout;
    if (!/^[[{]/.test(stdout)) console.error(`no JSON from ${line}: ${stdout}${running.stderr}`);
    else outputs.push({ argv, stdin, isStopped, exitCode, stdout });
  }
  return outputs;
}

/**
 * A tour of the installed package through its four uses. It needs no shell and no other package, so
 * it runs wherever the package does. scripts/tour.js runs it on other systems.
 *
 *   node test/tour/tour.mjs PROJECT [--without-lmdb] [--without-npm] [-- RUNTIME...]
 *
 * PROJECT is a directory in which the package is installed. RUNTIME are the words that run a
 * script, if they are not just the path of this runtime.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join, resolve, sep } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { gunzipSync } from 'node:zlib';

const { values, positionals } = parseArgs({
  args: process.argv.slice(2),
  options: { 'without-lmdb': { type: 'boolean' }, 'without-npm': { type: 'boolean' } },
  allowPositionals: true,
});
const project = resolve(positionals[0] ?? '.');
const runtime = positionals.length > 1 ? positionals.slice(1) : [process.execPath];
/** Only for a step that hangs. Emulators on busy machines are slow. */
const STEP_MILLIS = 600_000;
const TIMEOUTS = ['--dial-timeout=60s', '--command-timeout=120s'];

const work = fs.mkdtempSync(join(tmpdir(), 'etcdkit tour ü-'));
// Without a space, on which wine's cmd.exe fails.
const temporary = fs.mkdtempSync(join(tmpdir(), 'tour-'));
const environment = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^ETCD/.test(name))),
  ...{ TMPDIR: temporary, TEMP: temporary, TMP: temporary },
  ...{ HOME: work, USERPROFILE: work, XDG_STATE_HOME: work, XDG_CONFIG_HOME: work },
  npm_config_update_notifier: 'false',
};
const running = new Set();
const failures = [];
let outputs = 0;

const read = (...path) => fs.readFileSync(join(work, ...path), 'utf8');
const program = (name) => [...runtime, join(project, 'node_modules/etcdkit/bin', `${name}.js`)];

/** Starts a program of the package. Its output goes to a file, which can be read at any time. */
function start(name, ...argv) {
  const log = `output-${++outputs}`;
  const file = fs.openSync(join(work, log), 'w');
  const [first, ...rest] = [...program(name), ...argv];
  const child = spawn(first, rest, { cwd: work, env: environment, stdio: ['ignore', file, file] });
  fs.closeSync(file);
  running.add(child);
  const exit = once(child, 'exit').finally(() => running.delete(child));
  return {
    output: () => read(log),
    code: exit.then(([code]) => code),
    async printed(pattern) {
      await until(() => !running.has(child) || pattern.test(read(log)));
      assert.match(read(log), pattern);
    },
    async kill() {
      child.kill('SIGKILL');
      await exit;
    },
  };
}

/** Runs a program of the package, and returns its output if it exits with `code`. */
async function exits(code, name, ...argv) {
  const started = start(name, ...argv);
  const actual = await started.code;
  assert.ok(actual === code, `${name} ${argv.join(' ')}: exit ${actual}\n${started.output()}`);
  return started.output();
}

const etcdkit = (...argv) => exits(0, 'etcdkit', ...argv);

async function until(condition) {
  while (!condition()) await sleep(100);
}

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

/** Unpacks a data directory that etcd 3.5 has written, as `data`. */
function unpackEtcdDirectory() {
  const path = new URL('../fixtures/v3.5.30.data-dir.tar.gz', import.meta.url);
  const tar = gunzipSync(fs.readFileSync(path));
  for (let at = 0; tar[at] > 0;) {
    const name = tar.toString('latin1', at, tar.indexOf(0, at));
    const size = Number.parseInt(tar.toString('latin1', at + 124, at + 136), 8);
    at += 512;
    if (!name.endsWith('/')) {
      fs.mkdirSync(dirname(join(work, name)), { recursive: true });
      fs.writeFileSync(join(work, name), tar.subarray(at, at + size));
    }
    at += 512 * Math.ceil(size / 512);
  }
}

async function step(title, check) {
  let timer;
  const timeout = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error('it does not end')), STEP_MILLIS);
  });
  try {
    await Promise.race([check(), timeout]);
    console.log(`  ok       ${title}`);
  } catch (error) {
    failures.push(title);
    console.log(`  FAILED   ${title}\n${error.stack}`);
  }
  clearTimeout(timer);
  for (const child of running) child.kill('SIGKILL');
  await until(() => running.size === 0);
}

function stepWith(need, title, check) {
  return values[`without-${need}`] ? console.log(`  not run  ${title}`) : step(title, check);
}

/** Runs `use` with a client, and closes the client. */
async function withClient(options, use) {
  const client = new Client(options);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

const { bun, deno, node } = process.versions;
const release = (bun && `Bun ${bun}`) ?? (deno && `Deno ${deno}`) ?? `Node.js ${node}`;
const glibc = bun || deno ? undefined : process.report.getReport().header.glibcVersionRuntime;
console.log(`${release} on ${process.platform}/${process.arch}${glibc ? `, glibc ${glibc}` : ''}`);

// Imported from within the project, as its own code would.
const imports = join(project, 'tour-imports.mjs');
fs.writeFileSync(imports, "export * from 'etcdkit';\nexport * from 'etcdkit/testing';\n");
const { Client, startCluster, startEtcd } = await import(pathToFileURL(imports).href);
fs.rmSync(imports);
const valueOfKey = async (client, key) => (await client.get(key))?.value.toString();

console.log('An etcd for tests');
await step('startEtcd keeps a key through a kill, and ends a lease by its clock', async () => {
  const etcd = await startEtcd();
  await withClient({ endpoints: [etcd.endpoint] }, async (client) => {
    await client.put('kept', 'yes');
    await etcd.kill();
    await etcd.restart();
  });
  await withClient({ endpoints: [etcd.endpoint] }, async (client) => {
    await client.put('leased', '', { lease: (await client.lease.grant({ TTL: 120 })).ID });
    await etcd.clock.advance('125s');
    assert.equal(await valueOfKey(client, 'kept'), 'yes');
    assert.equal(await valueOfKey(client, 'leased'), undefined);
  });
  await etcd.stop();
});
await step('startCluster goes on without its leader', async () => {
  // In an emulator, members answer too late for the usual timing.
  const flags = ['--heartbeat-interval=500', '--election-timeout=5000'];
  const cluster = await startCluster({ members: 3, flags });
  await until(() => cluster.leader !== undefined);
  const first = cluster.leader;
  await withClient({ endpoints: [first.endpoint] }, (client) => client.put('a', '1'));
  await first.kill();
  await until(() => cluster.leader !== undefined && cluster.leader !== first);
  await withClient({ endpoints: [cluster.leader.endpoint] }, async (client) => {
    assert.equal(await valueOfKey(client, 'a'), '1');
  });
  await cluster.stop();
});
await step('exec gives a program a seeded etcd', async () => {
  fs.writeFileSync(join(work, 'seed.jsonl'), '{"key":"a","value":"seeded"}\n');
  const get = [...program('etcdctl'), ...TIMEOUTS, 'get', 'a'];
  assert.equal(await etcdkit('exec', '--seed=seed.jsonl', '--', ...get), 'a\nseeded\n');
});
await stepWith('npm', 'exec runs npm, and passes on its exit code', async () => {
  const script =
    'console.log(process.env.ETCDCTL_ENDPOINTS, process.argv[2]); process.exitCode = 7';
  fs.writeFileSync(join(work, 'suite.js'), script);
  fs.writeFileSync(join(work, 'package.json'), '{"scripts":{"test":"node suite.js"}}');
  const output = await exits(7, 'etcdkit', 'exec', '--', 'npm', 'test', '--', 'two words');
  assert.match(output, /^127\.0\.0\.1:\d+ two words/m);
  assert.match(await exits(127, 'etcdkit', 'exec', '--', 'no-such-program'), /not found/);
});

const etcd = await startEtcd();
const client = new Client({ endpoints: [etcd.endpoint] });
const cluster = [`--endpoints=${etcd.endpoint}`, ...TIMEOUTS];

console.log('Debugging');
await step('put, watch, history and undelete', async () => {
  assert.equal(await exits(0, 'etcdctl', ...cluster, 'put', '/app/color', 'grün'), 'OK\n');
  const watch = start('etcdctl', ...cluster, 'watch', '--prefix', '/app/', '--rev=2');
  await watch.printed(/PUT\n\/app\/color\ngrün\n/);
  await client.kv.deleteRange({ key: '/app/color' });
  await watch.printed(/DELETE\n\/app\/color\n/);
  const history = await etcdkit(...cluster, 'history', '/app/color', '--summary');
  assert.match(history, /revision 2\b.*created.*revision 3\b.*deleted/s);
  await etcdkit(...cluster, 'undelete', '/app/', '--rev=2');
  assert.equal(await valueOfKey(client, '/app/color'), 'grün');
});
await step('cluster init writes units for Linux, and certificates that connect', async () => {
  await etcdkit('cluster', 'init', 'a=127.0.0.1', '--to=cluster');
  assert.match(read('cluster/members/a/etcd.service'), / \/etc\/etcd\/a\/etcd\.yaml\n/);
  const file = (name) => join(work, 'cluster', name);
  const secure = await startCluster({
    members: 1,
    flags: [
      `--cert-file=${file('members/a/server.crt')}`,
      `--key-file=${file('members/a/server.key')}`,
      `--trusted-ca-file=${file('admin/ca.crt')}`,
    ],
  });
  const put = [`--endpoints=${secure.members[0].url}`, ...TIMEOUTS, 'put', 'a', 'b'];
  const own = [`--cert=${file('admin/admin.crt')}`, `--key=${file('admin/admin.key')}`];
  assert.equal(await etcdkit(...put, ...own, `--cacert=${file('admin/ca.crt')}`), 'OK\n');
  // The client tries until its time is up, which may be before a slow machine's first handshake.
  for (let seconds = 2; ; seconds *= 2) {
    const timeouts = [`--dial-timeout=${seconds}s`, `--command-timeout=${seconds}s`];
    const untrusted = start('etcdkit', ...put, ...own, ...timeouts);
    assert.notEqual(await untrusted.code, 0);
    if (untrusted.output().includes('unknown authority')) break;
    assert.ok(seconds < 60, untrusted.output());
  }
  await secure.stop();
});

console.log('Backups');
await step('snapshot save replaces a file, which is read and restored', async () => {
  fs.writeFileSync(join(work, 'snapshot.db'), 'an older one');
  await exits(0, 'etcdctl', ...cluster, 'snapshot', 'save', 'snapshot.db');
  const status = await exits(0, 'etcdutl', 'snapshot', 'status', 'snapshot.db', '-w', 'json');
  assert.match(status, /"revision":4,/);
  await exits(0, 'etcdutl', 'snapshot', 'restore', 'snapshot.db', `--data-dir=restored${sep}`);
  assert.match(await etcdkit('diff', 'snapshot.db', 'restored'), /^(no differences.*\n)?$/i);
});
await step('backup run removes old backups; the newest is verified and restored', async () => {
  const backUp = () => etcdkit(...cluster, 'backup', 'run', '--to=backups', '--keep=1y:1');
  await backUp();
  await backUp();
  await client.put('/app/size', '3');
  await backUp();
  const stored = fs.readdirSync(join(work, 'backups')).filter((name) => name.endsWith('.db.zst'));
  assert.ok(stored.length < 3, stored.join());
  assert.match(await etcdkit('backup', 'verify', 'backups'), /sound.*revision 5, 2 keys/);
  await client.kv.deleteRange({ key: '/app/size' });
  await etcdkit(
    'backup',
    'restore',
    'backups',
    `--to=${etcd.endpoint}`,
    '--prefix=/app/size',
    ...TIMEOUTS,
  );
  assert.equal(await valueOfKey(client, '/app/size'), '3');
});
await stepWith('lmdb', 'exec starts from a backup', async () => {
  const get = [...program('etcdctl'), ...TIMEOUTS, 'get', '/app/size'];
  assert.match(await etcdkit('exec', '--seed=backups', '--', ...get), /\/app\/size\n3\n$/);
});

console.log("etcd's files");
await step('the log is dumped, searched and verified', async () => {
  unpackEtcdDirectory();
  assert.match(await exits(0, 'etcd-dump-logs', 'data'), /\tnorm\t/);
  assert.match(
    await etcdkit('wal', 'grep', 'data', '--kind=put'),
    /put:<key:.*applied at revision/,
  );
  await etcdkit('wal', 'verify', 'data');
});
await step('the database is defragmented, and doctor finds it sound', async () => {
  await exits(0, 'etcdutl', 'defrag', '--data-dir=data');
  assert.match(await exits(0, 'etcd-dump-db', 'list-bucket', 'data'), /^key$/m);
  assert.doesNotMatch(await etcdkit('doctor', 'data'), /in use|running/);
  assert.deepEqual(fs.readdirSync(join(work, 'data/member/snap')).sort().slice(1), ['db']);
});

console.log('A server');
await stepWith('lmdb', 'serve locks its directory, defragments, and survives a kill', async () => {
  const serve = async () => {
    const [url, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const urls = [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`];
    const flags = ['--data-dir=restored', '--threads=2', `--listen-peer-urls=${peer}`, ...urls];
    return { url, ...start('etcd', ...flags) };
  };
  const first = await serve();
  await first.printed(/ready to serve client requests/);
  const second = await serve();
  assert.equal(await second.code, 1);
  assert.match(second.output(), /in use/);
  await withClient({ endpoints: [first.url] }, async (own) => {
    await own.put('before', '1');
    await own.maintenance.defragment({});
    await own.put('after', '2');
  });
  await first.kill();
  const again = await serve();
  await again.printed(/ready to serve client requests/);
  await withClient({ endpoints: [again.url] }, async (own) => {
    const found = ['/app/color', 'before', 'after'].map((key) => valueOfKey(own, key));
    assert.deepEqual(await Promise.all(found), ['grün', '1', '2']);
  });
});
await step('no command has left a temporary file', () =>
  until(() => fs.readdirSync(temporary).every((name) => !/^etcdkit(?!-compile-cache-)/.test(name))),
);

client.close();
await etcd.stop();
for (const path of [work, temporary])
  fs.rmSync(path, { recursive: true, force: true, maxRetries: 10 });
console.log(failures.length === 0 ? 'The tour has passed.' : `${failures.length} steps failed.`);
process.exit(failures.length === 0 ? 0 : 1);

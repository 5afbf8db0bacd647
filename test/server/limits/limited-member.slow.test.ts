import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { clientsPage } from '../../../src/cli/top/clients-page.js';
import { lineText } from '../../../src/cli/top/view/line.js';
import type { Client } from '../../../src/client/client.js';
import { readClientList } from '../../../src/client/client-loads.js';
import { prefixRange } from '../../../src/client/request-fields.js';
import Doctor from '../../../src/commands/doctor.js';
import EndpointClients from '../../../src/commands/endpoint/clients.js';
import { PutRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { TestAuthority } from '../../support/certificates.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runBinary } from '../../support/run-binary.js';
import { runCommand } from '../../support/run-command.js';
import { startEtcd } from '../../support/start-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { limitedMember, ONCE } from './support.js';

const TOO_MANY = 'etcdserver: too many requests';

const list = (client: Client) => readClientList(client, () => ({}));
const clientsCommand = (endpoint: string, ...more: string[]) =>
  runCommand(EndpointClients, [`--endpoints=${endpoint}`, '--interval=100ms', ...more]);

/** Creates a watcher. Its `outcome` is `created` or the reason of its refusal. */
async function watch(client: Client, key: string) {
  const cancel = new AbortController();
  const watcher = client.watch.watch({ key }, { signal: cancel.signal });
  await watcher.established;
  // If the watcher was refused, its last update is already queued.
  const first = await Promise.race([watcher[Symbol.asyncIterator]().next(), setImmediate()]);
  return { outcome: first?.value?.error?.message ?? 'created', cancel: () => cancel.abort() };
}

it('limits a prefix on every way in, also with an audit log', async () => {
  const rule = `{name: a, prefix: /a/, ${ONCE}}`;
  const { etcd, connect } = await limitedMember(rule, ['--audit-log=/audit.log']);
  const client = connect();
  await client.put('/a/1', 'first');
  const value = PutRequest.create({ key: Buffer.from('/a/1') });
  const failure = [{ request: { $case: 'requestPut', value } } as const];
  await expect(client.put('/a/1', 'second')).rejects.toThrow(TOO_MANY);
  await expect(client.list('/')).rejects.toThrow(TOO_MANY);
  await expect(client.kv.txn({ failure })).rejects.toThrow(TOO_MANY);
  await expect(client.kv.rangeStream(prefixRange('/a/'))).rejects.toThrow(TOO_MANY);
  expect((await watch(client, '/a/1')).outcome).toContain(TOO_MANY);
  const body = JSON.stringify({ key: btoa('/a/1') });
  const answer = await fetch(`${etcd.url}/v3/kv/put`, { method: 'POST', body });
  expect(await answer.text()).toContain(TOO_MANY);
  expect((await client.put('/a0', 'free')).header?.revision).toBe(3);
  expect((await client.kv.rangeStream(prefixRange('/a0'))).count).toBe(1);
  const metrics = await (await fetch(`${etcd.url}/metrics`)).text();
  expect(metrics).toMatch(/^etcdkit_limit_refused_total\{.*rule="a".*\} 6$/m);
  expect(metrics).toMatch(/^etcdkit_clients_refusals_total 6$/m);
  expect((await list(client)).rules).toMatchObject([{ name: 'a', matched: 7, refused: 6 }]);
});

it('never limits keep-alives, the status and the list of clients', async () => {
  const client = (await limitedMember(`{name: all, ${ONCE}}`)).connect();
  const { ID } = await client.lease.grant({ TTL: 600 });
  await expect(client.get('k')).rejects.toThrow(TOO_MANY);
  expect((await client.lease.keepAliveOnce(ID)).TTL).toBe(600);
  expect((await client.maintenance.status()).errors).toEqual([]);
  expect((await list(client)).rules).toHaveLength(1);
});

it.each([0, 1])('counts the bytes of a JSON client once, with %i threads', async (threads) => {
  const flags = [`--threads=${threads}`];
  const { etcd, connect } = await limitedMember('{name: a, watchers: 1}', flags);
  const post = async (method: string, fields: object) => {
    const body = JSON.stringify({ key: btoa('k'), ...fields });
    const answer = await fetch(`${etcd.url}/v3/kv/${method}`, { method: 'POST', body });
    return body.length + (await answer.text()).length;
  };
  const bytes =
    (await post('put', { value: btoa('x'.repeat(900_000)) })) + (await post('range', {}));
  const { clients } = await list(connect());
  const listed = clients.reduce((sum, { movedBytes }) => sum + movedBytes, 0);
  expect(listed / bytes).toBeCloseTo(1, 1);
});

it('limits the keys of reads and deletions', async () => {
  const client = (await limitedMember('{name: pages, range-keys: 2}')).connect();
  for (const key of ['/a1', '/a2', '/b']) await client.put(key, '');
  const reason = 'the rule pages allows 2 keys in one range';
  await expect(client.list('/')).rejects.toThrow(reason);
  await expect(client.kv.deleteRange(prefixRange(''))).rejects.toThrow(reason);
  expect(await client.list('/a')).toHaveLength(2);
  expect((await client.kv.range({ ...prefixRange('/'), limit: 2 })).more).toBe(true);
  expect((await client.kv.range({ ...prefixRange('/'), countOnly: true })).count).toBe(3);
});

it('follows its file, and keeps the rules while it is invalid', async () => {
  const { etcd, file, write, connect } = await limitedMember('');
  const [client, asker] = [connect(), connect()];
  const older = await watch(client, '/a');
  await write('{name: w, watchers: 2}');
  await until('the rule is in force', async () => (await list(asker)).rules.length === 1);
  expect((await watch(client, '/b')).outcome).toBe('created');
  await write('{name: w, watchers: many}');
  await until('the file is rejected', async () => (await list(asker)).limitsError !== '');
  expect((await watch(client, '/c')).outcome).toContain(TOO_MANY);
  const reason = 'line 1: watchers "many": expected a whole number';
  expect((await clientsCommand(etcd.endpoint)).stdout).toContain(reason);
  expect((await runCommand(Doctor, [etcd.endpoint])).stdout).toContain(`${file}: ${reason}`);
  await expect(startEtcd({ flags: [`--limits-file=${file}`] })).rejects.toThrow(reason);
  older.cancel();
  await until('there is room', async () => (await watch(client, '/c')).outcome === 'created');
  await write('');
  await until('the rule is gone', async () => (await list(asker)).rules.length === 0);
  expect((await watch(client, '/d')).outcome).toBe('created');
});

it('limits a user, whom only root sees in the command and in top', async () => {
  const { etcd, connect } = await limitedMember(`{name: a, user: eve, method: Put, ${ONCE}}`);
  const setup = connect();
  for (const name of ['root', 'eve']) {
    await setup.auth.userAdd({ name, password: 'pw' });
    await setup.auth.roleAdd(name);
    await setup.auth.userGrantRole(name, name);
  }
  await setup.auth.enable();
  const root = connect({ user: 'root', password: 'pw' });
  const eve = connect({ user: 'eve', password: 'pw' });
  await expect(eve.put('k', '')).rejects.toThrow('permission denied');
  await expect(eve.put('k', '')).rejects.toThrow(TOO_MANY);
  for (const value of ['1', '2']) await root.put('k', value);

  const refused = await clientsCommand(etcd.endpoint, '--user=eve:pw');
  expect(refused).toMatchObject({ exitCode: 1, stdout: '' });
  expect(refused.stderr).toContain('permission denied');
  const { stdout } = await clientsCommand(etcd.endpoint, '--user=root:pw', '--cluster', '-w=json');
  expect(JSON.parse(stdout)[0].clients).toContainEqual(
    expect.objectContaining({ user: 'eve', refusals: 1, requests: 3, requests_per_second: 0 }),
  );
  const page = clientsPage({
    navigation: { open: () => {}, redraw: () => {} },
    endpoints: () => [etcd.endpoint],
    connect: async () => ({ client: root, close: () => {} }),
    callOptions: () => ({}),
  });
  const screen = () => page.lines({ columns: 80, rows: 24 }).map(lineText).join('\n');
  await until('the page has the list', () => screen().includes('REFUSED'));
  expect(screen()).toMatch(/ 1 {2}127\.0\.0\.1:\d+ +eve /);
  page.close();
});

it.each(['builtin', 'grpc-js'])('limits a certificate with the transport %s', async (transport) => {
  const authority = new TestAuthority(await tempDir());
  const server = authority.issue('server');
  const { connect } = await limitedMember(`{name: a, certificate: noisy, ${ONCE}}`, [
    `--grpc-transport=${transport}`,
    `--cert-file=${server.certFile}`,
    `--key-file=${server.keyFile}`,
    `--trusted-ca-file=${authority.caFile}`,
    '--client-cert-auth',
    '--listen-client-urls=https://127.0.0.1:0',
    '--advertise-client-urls=https://127.0.0.1:0',
  ]);
  const ca = await readFile(authority.caFile);
  const as = (commonName: string): Client => {
    const { certificate: cert, key } = authority.issue(commonName, { commonName });
    return connect({ tls: { ca, cert, key } });
  };
  const [noisy, quiet] = [as('noisy'), as('quiet')];
  for (const client of [noisy, quiet, quiet]) await client.put('k', '');
  await expect(noisy.put('k', '')).rejects.toThrow(TOO_MANY);
  expect((await list(quiet)).clients).toMatchObject([{ certificate: 'noisy', refusals: 1 }]);
});

it.skipIf(!hasRealEtcd)('says that a real etcd has no list of clients', async () => {
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  const { exitCode, stderr } = await clientsCommand(etcd.endpoint);
  expect(exitCode).toBe(1);
  expect(stderr).toContain('this server has no list of clients');
});

it('does not start with a bad file, and names it in the log', async () => {
  const directory = await tempDir();
  await writeFile(join(directory, 'limits.yaml'), 'rules: 5\n');
  const { stderr, exitCode } = await runBinary('etcdkit', [
    'serve',
    `--data-dir=${directory}/data`,
    `--limits-file=${directory}/limits.yaml`,
    ...['listen-client', 'advertise-client', 'listen-peer'].map(
      (name) => `--${name}-urls=http://127.0.0.1:0`,
    ),
  ]);
  expect(exitCode).toBe(1);
  expect(stderr).toMatch(/"msg":"cannot use the limits file","error":".*limits\.yaml/);
});

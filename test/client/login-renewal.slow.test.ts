import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { errorText } from '../../src/client/errors.js';
import type { Watcher } from '../../src/client/watcher.js';
import { binaryPath } from '../support/binary.js';
import { TestAuthority } from '../support/certificates.js';
import { freePort } from '../support/loopback.js';
import {
  hasRealEtcd,
  type RealEtcd,
  type RealEtcdOptions,
  startRealEtcd,
} from '../support/real-etcd.js';
import { isRealBefore } from '../support/real-programs.js';
import { tempDir } from '../support/temp-dir.js';

const KEY = Buffer.from('k');

interface Server {
  readonly name: string;
  readonly skip: boolean;
  readonly program: () => Pick<RealEtcdOptions, 'program'>;
}

const SERVERS: readonly Server[] = [
  {
    name: 'our server',
    skip: false,
    program: () => ({ program: [process.execPath, binaryPath('etcd')] }),
  },
  { name: 'a real etcd', skip: !hasRealEtcd, program: () => ({}) },
];

/** Calls of different kinds that need permissions. Each returns `true` if it is permitted. */
const CALLS: readonly ((client: Client) => Promise<unknown>)[] = [
  async ({ kv }) => (await kv.range({ key: KEY })).count === 1,
  async ({ watch }) => (await next(watch.watch({ key: KEY, startRevision: 1 }))) === 'v',
  async ({ auth }) => (await auth.userList()).users.includes('root'),
];
const SNAPSHOT = async ({ maintenance }: Client): Promise<boolean> =>
  (await maintenance.snapshot().next()).done === false;

describe.each(SERVERS)('a logged-in client of $name', ({ name, skip, program }) => {
  let server: RealEtcd;
  const clients: Client[] = [];

  async function start(
    flags: readonly string[] = [],
    options: Pick<RealEtcdOptions, 'ports'> = {},
  ): Promise<void> {
    server = await startRealEtcd({
      flags,
      ...options,
      ...program(),
    });
  }

  async function restart(): Promise<void> {
    await server.terminate();
    const { dataDir, ports } = server;
    server = await startRealEtcd({ dataDir, ports, ...program() });
  }

  function connect(password?: string): Client {
    const login = password === undefined ? {} : { user: 'root', password };
    const client = new Client({ endpoints: [server.endpoint], ...login });
    clients.push(client);
    return client;
  }

  async function enable(): Promise<void> {
    const { auth } = connect();
    await auth.userAdd({ name: 'root', password: 'x' });
    await auth.roleAdd('root');
    await auth.userGrantRole('root', 'root');
    await auth.enable();
  }

  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    await server?.stop();
  });

  it.skipIf(skip)('keeps its watches and leases when the server restarts', async () => {
    await start();
    await enable();
    const client = connect('x');
    const { ID } = await client.lease.grant({ TTL: 30 });
    const answers = client.lease.keepAlive(ID);
    await answers.next();
    const watcher = client.watch.watch({ key: KEY });
    await watcher.established;
    await client.kv.put({ key: KEY, value: Buffer.from('before'), lease: ID });
    expect(await next(watcher)).toBe('before');
    await restart();
    await connect('x').kv.put({ key: KEY, value: Buffer.from('after'), lease: ID });
    expect(await next(watcher)).toBe('after');
    // A renewal is due ten seconds after the previous one, but a new stream renews at once.
    expect((await answers.next()).value?.TTL).toBe(30);
    expect((await client.lease.keepAliveOnce(ID)).TTL).toBe(30);
  });

  it.skipIf(skip)('adds watches to a stream whose token has expired', async () => {
    await start(['--auth-token-ttl=1']);
    await enable();
    const client = connect('x');
    const first = client.watch.watch({ key: KEY });
    await first.established;
    await sleep(3_500);
    const second = client.watch.watch({ key: KEY });
    await second.established;
    await client.kv.put({ key: KEY, value: Buffer.from('late') });
    expect(await Promise.all([next(first), next(second)])).toEqual(['late', 'late']);
  });

  it.skipIf(skip)('continues when authentication is enabled and disabled', async () => {
    await start();
    const client = connect('x');
    const first = client.watch.watch({ key: KEY });
    await first.established;
    await enable();
    const second = client.watch.watch({ key: KEY });
    await second.established;
    await client.kv.put({ key: KEY, value: Buffer.from('on') });
    expect(await Promise.all([next(first), next(second)])).toEqual(['on', 'on']);
    await client.auth.disable();
    await restart();
    await client.kv.put({ key: KEY, value: Buffer.from('off') });
    expect(await Promise.all([next(first), next(second)])).toEqual(['off', 'off']);
  });

  it.skipIf(skip).each([
    ['no user', {}],
    ['an unknown user', { commonName: 'stranger' }],
  ])('stays logged in as its user although its certificate names %s', async (_whom, subject) => {
    const authority = new TestAuthority(await tempDir());
    const ca = readFileSync(authority.caFile);
    const { certFile, keyFile } = authority.issue('server');
    const { certificate: cert, key } = authority.issue('client', subject);
    const ports = { client: await freePort(), peer: await freePort() };
    const secure = `https://127.0.0.1:${await freePort()}`;
    const flags = [
      `--listen-client-urls=http://127.0.0.1:${ports.client},${secure}`,
      `--cert-file=${certFile}`,
      `--key-file=${keyFile}`,
      `--trusted-ca-file=${authority.caFile}`,
      '--client-cert-auth',
    ];
    await start(flags, { ports });
    // 3.4 refuses a snapshot with an internal error that does not tell clients the reason.
    const isVague = name === 'a real etcd' && isRealBefore(5);
    const calls = isVague ? CALLS : [...CALLS, SNAPSHOT];
    const early = calls.map(() => {
      const tls = { ca, cert, key };
      return new Client({ endpoints: [secure], tls, user: 'root', password: 'x' });
    });
    clients.push(...early);
    for (const client of early) {
      await client.kv.put({ key: KEY, value: Buffer.from('v') });
      await client.watch.watch({ key: KEY }).established;
    }
    await enable();
    const results = early.map((client, at) => calls[at]?.(client).catch(errorText));
    expect(await Promise.all(results)).toEqual(calls.map(() => true));
  });

  it.skipIf(skip)('ends its watches at a restart after its password was changed', async () => {
    await start();
    await enable();
    const client = connect('x');
    const watcher = client.watch.watch({ key: KEY });
    await watcher.established;
    await connect('x').auth.userChangePassword('root', 'y');
    await restart();
    const failed = 'etcdserver: authentication failed, invalid user ID or password';
    expect(await next(watcher).catch(errorText)).toBe(failed);
    expect(await client.kv.put({ key: KEY }).catch(errorText)).toBe(failed);
  });
});

/** Returns the value of the next event. The watch continues. */
async function next(watcher: Watcher): Promise<string> {
  const updates = watcher[Symbol.asyncIterator]();
  for (;;) {
    const { value: update, done } = await updates.next();
    if (done) return 'ended';
    if (update.error !== undefined) throw update.error;
    const [event] = update.events;
    if (event !== undefined) return event.kv?.value.toString() ?? '';
  }
}

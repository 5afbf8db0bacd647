import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import type { TestEtcd } from '../../src/testing.js';
import { TestAuthority } from '../support/certificates.js';
import { freePort } from '../support/loopback.js';
import { runBinary, startBinary } from '../support/run-binary.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';

const bytes = (text: string): Buffer => Buffer.from(text);

describe('make-mirror', () => {
  let source: TestEtcd;
  let destination: TestEtcd;
  let from: Client;
  let to: Client;

  beforeAll(async () => {
    [source, destination] = await Promise.all([startEtcd(), startEtcd()]);
    from = new Client({ endpoints: [source.endpoint] });
    to = new Client({ endpoints: [destination.endpoint] });
  });

  afterAll(async () => {
    from?.close();
    to?.close();
    await Promise.all([source?.stop(), destination?.stop()]);
  });

  const argv = (...flags: string[]): string[] => [
    `--endpoints=${source.endpoint}`,
    'make-mirror',
    destination.endpoint,
    ...flags,
  ];

  const contents = async (prefix: string): Promise<Record<string, string>> => {
    const range = { key: bytes(prefix), rangeEnd: bytes(`${prefix}~`) };
    const { kvs } = await to.kv.range(range);
    return Object.fromEntries(kvs.map(({ key, value }) => [key.toString(), value.toString()]));
  };

  it('copies more keys than fit into one response, and then every change', async () => {
    const expected: Record<string, string> = {};
    for (let index = 0; index < 300; index++) {
      const key = `many/${String(index).padStart(3, '0')}`;
      expected[key] = String(index);
      await from.kv.put({ key: bytes(key), value: bytes(String(index)) });
    }
    const { child, done } = startBinary('etcdctl', argv('--prefix=many/', '--max-txn-ops=2'));
    await until('the keys are copied', async () => (await contents('many/'))['many/299'] === '299');
    await from.kv.txn({
      success: ['000', '001', '002', '003', '004'].map((name) => ({
        request: {
          $case: 'requestPut' as const,
          value: {
            key: bytes(`many/${name}`),
            value: bytes('changed'),
            lease: 0n,
            prevKv: false,
            ignoreValue: false,
            ignoreLease: false,
          },
        },
      })),
    });
    await from.kv.deleteRange({ key: bytes('many/010'), rangeEnd: bytes('many/290') });
    await from.kv.put({ key: bytes('many/last'), value: bytes('last') });
    await until('the last change is copied', async () => 'many/last' in (await contents('many/')));
    for (const name of ['000', '001', '002', '003', '004']) expected[`many/${name}`] = 'changed';
    for (let index = 10; index < 290; index++) {
      delete expected[`many/${String(index).padStart(3, '0')}`];
    }
    expect(await contents('many/')).toEqual({ ...expected, 'many/last': 'last' });
    child.kill('SIGINT');
    expect((await done).exitCode).toBe('SIGINT');
  });

  it('keeps the prefix when it continues from a revision', async () => {
    const { header } = await from.kv.put({ key: bytes('again/key'), value: bytes('new') });
    const { child, done } = startBinary(
      'etcdctl',
      argv('--prefix=again/', `--rev=${header?.revision}`),
    );
    await until('the key is copied', async () => 'again/key' in (await contents('again/')));
    expect(await contents('key')).toEqual({});
    child.kill('SIGINT');
    await done;
  });

  it('copies a revision that deletes a key and puts it again', async () => {
    await from.put('~again', 'old');
    const { child, done } = startBinary('etcdctl', argv('--prefix=~', '--dest-prefix=twice/'));
    const has = (value: string) => async () => (await contents('twice/'))['twice/again'] === value;
    await until('the key is copied', has('old'));
    const rest = operation.deleteRange({ key: '~', rangeEnd: '\0' });
    await from.kv.txn({ success: [rest, operation.put({ key: '~again', value: 'new' })] });
    await until('the change is copied', has('new'));
    child.kill('SIGINT');
    expect((await done).exitCode).toBe('SIGINT');
  });

  it("ends with etcd's error if the source is compacted", async () => {
    await from.kv.put({ key: bytes('x'), value: bytes('1') });
    const { header } = await from.kv.put({ key: bytes('x'), value: bytes('2') });
    await from.kv.compact({ revision: header?.revision ?? 0 });
    expect(await runBinary('etcdctl', argv('--rev=2'))).toMatchObject({
      stderr: 'Error: etcdserver: mvcc: required revision has been compacted\n',
      exitCode: 1,
    });
  });

  it('says why it waits if the destination cannot be reached, and continues once it is reachable', async () => {
    await from.kv.put({ key: bytes('late/key'), value: bytes('v') });
    const endpoint = `127.0.0.1:${await freePort()}`;
    const { child, done } = startBinary('etcdctl', [
      `--endpoints=${source.endpoint}`,
      'make-mirror',
      endpoint,
      '--prefix=late/',
    ]);
    let errors = '';
    child.stderr.on('data', (chunk: Buffer) => {
      errors += chunk;
    });
    await until('it says why it waits', () => errors.includes('still waiting for a connection: '));
    expect(errors).toContain(`${endpoint}: connection refused`);
    const late = await startEtcd({ flags: [`--listen-client-urls=http://${endpoint}`] });
    const client = new Client({ endpoints: [late.endpoint] });
    await until('the key is copied', async () => {
      const { kvs } = await client.kv.range({ key: bytes('late/key') });
      return kvs.length === 1;
    });
    child.kill('SIGINT');
    await done;
    client.close();
    await late.stop();
  });

  it('logs in to a TLS destination with a separate certificate', async () => {
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const own = authority.issue('server');
    const { certFile, keyFile, certificate, key } = authority.issue('mirror');
    const secure = await startEtcd({
      flags: [
        '--listen-client-urls=https://127.0.0.1:0',
        '--advertise-client-urls=https://127.0.0.1:0',
        `--cert-file=${own.certFile}`,
        `--key-file=${own.keyFile}`,
        `--trusted-ca-file=${authority.caFile}`,
        '--client-cert-auth',
      ],
    });
    const url = `https://${secure.endpoint}`;
    const tls = { ca: await readFile(authority.caFile), cert: certificate, key };
    const admin = new Client({ endpoints: [url], tls });
    await admin.auth.userAdd({ name: 'root', password: 'secret' });
    await admin.auth.userGrantRole('root', 'root');
    await admin.auth.enable();
    admin.close();
    const reader = new Client({ endpoints: [url], tls, user: 'root', password: 'secret' });
    await from.kv.put({ key: bytes('secure/key'), value: bytes('v') });
    const { child, done } = startBinary('etcdctl', [
      `--endpoints=${source.endpoint}`,
      'make-mirror',
      url,
      '--prefix=secure/',
      '--dest-prefix=copy/',
      `--dest-cacert=${authority.caFile}`,
      `--dest-cert=${certFile}`,
      `--dest-key=${keyFile}`,
      '--dest-user=root:secret',
    ]);
    await until('the key is copied', async () => {
      const { kvs } = await reader.kv.range({ key: bytes('copy/key') });
      return kvs.length === 1;
    });
    child.kill('SIGINT');
    await done;
    reader.close();
    await secure.stop();
  });

  it('ends with the error from the destination if a write is refused', async () => {
    await from.kv.put({ key: bytes('big/key'), value: Buffer.alloc(100_000) });
    const small = await startEtcd({ flags: ['--max-request-bytes=1000'] });
    const { stderr, exitCode } = await runBinary('etcdctl', [
      `--endpoints=${source.endpoint}`,
      'make-mirror',
      small.endpoint,
      '--prefix=big/',
    ]);
    expect(stderr).toMatch(/^Error: etcdserver: request is too large$/m);
    expect(exitCode).toBe(1);
    await small.stop();
  });
});

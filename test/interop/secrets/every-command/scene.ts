import { execFileSync } from 'node:child_process';
import { createCipheriv } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { Client } from '../../../../src/client/client.js';
import { PermissionType } from '../../../../src/client/messages.js';
import { prefixRange } from '../../../../src/client/request-fields.js';
import { TestAuthority } from '../../../support/certificates.js';
import { freePort, listenOnLoopback } from '../../../support/loopback.js';
import { PATIENT_FLAGS } from '../../../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../../../support/real-etcd.js';
import { MAIN_RELEASE, type RealRelease } from '../../../support/real-programs.js';
import { runLine } from '../../../support/run-command.js';
import { startS3Server } from '../../../support/s3-server.js';
import { startLongHistory } from '../../../tools/past/long-history.js';
import { PLANTED, SecretSearch, writtenPart } from './planted.js';

const FAST = ['--unsafe-no-fsync', '--heartbeat-interval=20', '--election-timeout=200'];
const ALL_KEYS = { key: '\0', rangeEnd: '\0' };
const SECRETS = '/registry/secrets/shop/';

/** A length-delimited field of protobuf, of less than 16 kB. */
function field(number: number, ...parts: (string | Buffer)[]): Buffer {
  const bytes = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const { length } = bytes;
  const size = length < 128 ? [length] : [(length & 127) | 128, length >> 7];
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...size]), bytes]);
}

function protobufSecret(name: string, content: string): Buffer {
  const metadata = field(1, field(1, name), field(3, 'shop'), field(5, `uid-${name}`));
  const secret = field(2, metadata, field(2, field(1, 'password'), field(2, content)));
  return Buffer.concat([
    Buffer.from('k8s\0'),
    field(1, field(1, 'v1'), field(2, 'Secret')),
    secret,
  ]);
}

/** `kubectl apply` copies the contents into an annotation. */
function jsonSecret(name: string, content: string): string {
  const secret = { apiVersion: 'v1', kind: 'Secret', data: { password: btoa(content) } };
  const applied = { 'kubectl.kubernetes.io/last-applied-configuration': JSON.stringify(secret) };
  const metadata = { name, namespace: 'shop', uid: `uid-${name}`, annotations: applied };
  return JSON.stringify({ ...secret, metadata });
}

function encryptedAtRest(plain: Buffer): Buffer {
  const vector = Buffer.alloc(16, 7);
  const cipher = createCipheriv('aes-256-cbc', PLANTED['at-rest key'], vector);
  const prefix = Buffer.from('k8s:enc:aescbc:v1:key1:');
  return Buffer.concat([prefix, vector, cipher.update(plain), cipher.final()]);
}

/**
 * Writes a Secret in each form that Kubernetes stores, changes them, and deletes one. Returns the
 * revision before the changes.
 */
async function plantSecrets(client: Client): Promise<number> {
  const namespace = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } };
  await client.put('/registry/namespaces/shop', JSON.stringify(namespace));
  await client.put(`${SECRETS}gone`, protobufSecret('gone', PLANTED.value));
  const write = async (version: number) => {
    const hidden = protobufSecret('hidden', `${PLANTED['decrypted value']}${version}`);
    await client.put(`${SECRETS}db`, protobufSecret('db', `${PLANTED.value}${version}`));
    await client.put(`${SECRETS}applied`, jsonSecret('applied', `${PLANTED.value}${version}`));
    await client.put(`${SECRETS}hidden`, encryptedAtRest(hidden));
    return client.kv.put({ key: '/app/color', value: `color ${version}` });
  };
  const { header } = await write(1);
  await write(2);
  await client.kv.deleteRange({ key: `${SECRETS}gone` });
  return header?.revision ?? 0;
}

/** Gives a cluster the users `root` and `alice`, and no others. */
async function guard({ auth }: Client): Promise<void> {
  const [{ users }, { roles }] = await Promise.all([auth.userList(), auth.roleList()]);
  for (const name of users) if (name !== 'root') await auth.userDelete(name);
  for (const name of roles) if (name !== 'root') await auth.roleDelete(name);
  if (!users.includes('root')) await auth.userAdd({ name: 'root', password: PLANTED.password });
  await auth.userGrantRole('root', 'root');
  await auth.roleAdd('reader');
  const permission = { permType: PermissionType.READ, ...prefixRange('/app/') };
  await auth.roleGrantPermission('reader', permission);
  await auth.userAdd({ name: 'alice', password: PLANTED['new password'] });
  await auth.userGrantRole('alice', 'reader');
  await auth.enable();
}

const rootOf = ({ endpoint }: RealEtcd): Client =>
  new Client({ endpoints: [endpoint], user: 'root', password: PLANTED.password });

/** Stands before a server, and keeps what its clients send. */
async function startRecorder(port: number) {
  let chunks: Buffer[] = [];
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ host: '127.0.0.1', port, noDelay: true });
    client.on('data', (chunk: Buffer) => chunks.push(chunk));
    client.pipe(upstream).pipe(client);
    client.on('error', () => upstream.destroy());
    upstream.on('error', () => client.destroy());
  });
  return {
    endpoint: `127.0.0.1:${await listenOnLoopback(server)}`,
    /** Returns what has been sent since the last call. */
    take(): Buffer {
      const sent = Buffer.concat(chunks);
      chunks = [];
      return sent;
    },
    close: () => void server.close(),
  };
}

/** Returns a function that reads what a member has added to its WAL since the last call. */
function walTail({ dataDir }: RealEtcd): () => Buffer {
  const path = join(dataDir, 'member/wal/0000000000000000-0000000000000000.wal');
  let end = 0;
  return () => {
    const added = writtenPart(path, end);
    end += added.findLastIndex((byte) => byte !== 0) + 1;
    return added;
  };
}

async function succeed(...argv: string[]): Promise<Buffer> {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', argv);
  if (exitCode !== 0) throw new Error(`${argv.join(' ')} exited with ${exitCode}: ${stderr}`);
  return stdout;
}

/** Leaves the data directory of a member that has had the Secrets and the logins. */
async function recordMember(
  release: RealRelease,
  dataDir: string,
  whileRunning?: (connection: string[]) => Promise<void>,
): Promise<void> {
  const etcd = await startRealEtcd({ release, dataDir, flags: FAST.slice(1) });
  const [anonymous, root] = [new Client({ endpoints: [etcd.endpoint] }), rootOf(etcd)];
  await guard(anonymous);
  await root.lease.grant({ ID: 1n, TTL: 3600 });
  await plantSecrets(root);
  const login = `--user=root:${PLANTED.password}`;
  await whileRunning?.([`--endpoints=${etcd.endpoint}`, login, ...PATIENT_FLAGS]);
  for (const client of [anonymous, root]) client.close();
  await etcd.terminate();
}

/** Breaks every file: text gets an end that no parser takes, and other files lose their second half. */
function damage(directory: string): void {
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const path = join(directory, name);
    if (statSync(path).isDirectory()) continue;
    const content = writtenPart(path);
    const length = content.findLastIndex((byte) => byte !== 0) + 1;
    const isText = !content.subarray(0, length).includes(0);
    const kept = content.subarray(0, isText ? length - 3 : length / 2);
    writeFileSync(path, isText ? `${kept}: "\t[` : kept);
  }
}

/** Without the zeros of a WAL, which would take most of the time. */
export function copyTree(from: string, to: string): void {
  execFileSync('cp', ['-a', '--sparse=always', from, to]);
}

export type Scene = Awaited<ReturnType<typeof startScene>>;

/**
 * Starts the cluster that the commands work on, with TLS and logins, and another without either. It
 * also fills two directories with the files that commands read: whole ones and damaged ones.
 */
export async function startScene(directory: string, oldRelease: RealRelease) {
  const inputs = join(directory, 'whole');
  mkdirSync(inputs);
  const at = (name: string) => join(inputs, name);
  const write = (name: string, text: string | Buffer) =>
    writeFileSync(at(name), text, { mode: 0o600 });

  const authority = new TestAuthority(inputs);
  const [served, client] = [authority.issue('server'), authority.issue('client')];
  const [ports, tlsPort] = [{ client: await freePort(), peer: await freePort() }, await freePort()];
  const url = `https://127.0.0.1:${tlsPort}`;
  const tls = [
    `--listen-client-urls=http://127.0.0.1:${ports.client},${url}`,
    `--advertise-client-urls=${url}`,
    `--cert-file=${served.certFile}`,
    `--key-file=${served.keyFile}`,
    `--trusted-ca-file=${authority.caFile}`,
  ];
  const [etcd, other, busy, s3] = await Promise.all([
    startRealEtcd({ ports, flags: [...FAST, ...tls] }),
    startRealEtcd({ flags: FAST }),
    startLongHistory(MAIN_RELEASE, 1),
    startS3Server(),
  ]);
  const toOther = await startRecorder(other.ports.client);
  const toBucket = await startRecorder(s3.port);
  const bucket = `s3://backups/NAME?endpoint=http://${toBucket.endpoint}`;
  const anonymous = new Client({ endpoints: [etcd.endpoint] });
  const otherClient = new Client({ endpoints: [other.endpoint] });
  await guard(anonymous);
  await plantSecrets(busy.root);
  await busy.churn(16_000);

  const identity = await generateX25519Identity();
  const recipient = await identityToRecipient(identity);
  write('age.key', `${identity}\n`);
  write('recipients', `${recipient}\n`);
  write('passphrase', `${PLANTED.passphrase}\n`);
  write('login', `root:${PLANTED.password}\n`);
  const keys = [{ name: 'key1', secret: btoa(PLANTED['at-rest key']) }];
  const resources = [
    { resources: ['secrets'], providers: [{ aescbc: { keys } }, { identity: {} }] },
  ];
  const kind = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration' };
  write('at-rest.yaml', JSON.stringify({ ...kind, resources }));
  write('script', `user add bob:${PLANTED['new password']}\nput /app/size 1\n`);
  const settings = { endpoints: url, cacert: authority.caFile, cert: client.certFile };
  const connection = { ...settings, key: client.keyFile, user: `root:${PLANTED.password}` };
  const flags = Object.entries(connection).map(([name, value]) => `--${name}=${value}`);
  await succeed('context', 'set', 'prod', ...flags, `--contexts-file=${at('contexts.yaml')}`);
  await succeed('cluster', 'init', 'a=127.0.0.1', `--to=${at('cluster')}`);
  await recordMember(oldRelease, at('old'));
  await recordMember(MAIN_RELEASE, at('data'), async (connection) => {
    await succeed('snapshot', 'save', at('snapshot.db'), ...connection);
    for (const to of [at('store'), bucket.replace('NAME', 'stored')])
      await succeed('backup', 'run', `--to=${to}`, `--recipient=${recipient}`, ...connection);
    const passphrase = `--passphrase-file=${at('passphrase')}`;
    await succeed('backup', 'run', `--to=${at('locked')}`, passphrase, ...connection);
    const gone = [`${SECRETS}gone`, '--rev=3', '-w=jsonl'];
    write('gone.jsonl', await succeed('get', ...gone, ...connection));
  });
  await succeed(
    'snapshot',
    'restore',
    at('snapshot.db'),
    `--data-dir=${at('own')}`,
    '--format=etcdkit',
  );
  const abandon = ['bbolt', 'surgery', 'freelist', 'abandon', at('data/member/snap/db')];
  await succeed(...abandon, `--output=${at('abandoned.db')}`);
  const damaged = join(directory, 'damaged');
  copyTree(inputs, damaged);
  damage(damaged);

  const newInWal = walTail(etcd);
  // The first line of the key has its private part, between bytes that all such keys have.
  const tlsKey = `${readFileSync(client.keyFile, 'utf8').split('\n')[1]}`.slice(12, 48);
  let planted = { earlier: 0, latest: 0 };
  return {
    directory,
    inputs,
    damaged,
    connection,
    search: new SecretSearch({ ...PLANTED, identity: identity.slice(16), 'TLS key': tlsKey }),

    /** Takes back what the last command has changed, and returns the values of the placeholders. */
    async reset(): Promise<Record<string, string>> {
      const root = rootOf(etcd);
      await guard(root);
      const { members, header } = await root.cluster.memberList();
      for (const { ID, isLearner } of members) if (isLearner) await root.cluster.memberRemove(ID);
      if ((await root.lease.list()).leases.every(({ ID }) => ID !== 1n))
        await root.lease.grant({ ID: 1n, TTL: 3600 });
      if ((await root.kv.range({ key: 'x' })).header?.revision !== planted.latest) {
        await root.kv.deleteRange(ALL_KEYS);
        const earlier = await plantSecrets(root);
        planted = { earlier, latest: earlier + 5 };
      }
      await otherClient.kv.deleteRange(ALL_KEYS);
      root.close();
      this.sent();
      return {
        BUCKET: bucket.replace('NAME', 'stored'),
        NEW_BUCKET: bucket.replace('NAME', `${performance.now()}`),
        BUSY: busy.etcd.endpoint,
        ENDPOINT: url,
        MEMBER: `${header?.memberId.toString(16)}`,
        OTHER: `http://${toOther.endpoint}`,
        PEER_URL: `http://127.0.0.1:${ports.peer}`,
        PLAIN: etcd.endpoint,
        RECIPIENT: recipient,
        REV: `${planted.earlier}`,
      };
    },

    /** What has reached each server since the last call. */
    sent: () => ({
      WAL: newInWal(),
      'other cluster': toOther.take(),
      bucket: toBucket.take(),
    }),

    async stop(): Promise<void> {
      for (const each of [anonymous, otherClient, toOther, toBucket]) each.close();
      await Promise.all([etcd, other, busy, s3].map((server) => server.stop()));
    },
  };
}

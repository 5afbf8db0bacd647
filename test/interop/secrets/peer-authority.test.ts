import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { binaryPath } from '../../support/binary.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { hasRealEtcd, REAL_ETCD } from '../../support/real-programs.js';
import { runLine } from '../../support/run-command.js';
import { stablePort } from '../../support/stable-port.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

/** Makes `PATH.crt` and `PATH.key` of an authority, as a company's own tools would. */
function authority(path: string, parent?: string, key?: string): string {
  const made = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-keyout', `${path}.key`];
  const argv = [
    ...['req', '-x509', '-nodes', '-days', '900', '-out', `${path}.crt`],
    ...['-subj', `/CN=${(key ?? path).split('/').at(-1)}`],
    ...(key ? ['-key', `${key}.key`] : made),
    ...(parent ? ['-CA', `${parent}.crt`, '-CAkey', `${parent}.key`] : []),
  ];
  execFileSync('openssl', argv, { stdio: 'pipe' });
  return path;
}

const named = (flag: string, path: string): string[] => [
  `--${flag}-cert=${path}.crt`,
  `--${flag}-key=${path}.key`,
];

async function etcdkit(...argv: string[]) {
  const { exitCode, stdout, stderr } = await runLine('etcdkit', argv);
  return { exitCode, stdout: `${stdout}`, stderr: `${stderr}` };
}

const tlsOf = (ca: string, pair: string) => ({
  ca: readFileSync(`${ca}.crt`),
  cert: readFileSync(`${pair}.crt`),
  key: readFileSync(`${pair}.key`),
});

function isAccepted(port: number, tls: ReturnType<typeof tlsOf>): Promise<boolean> {
  return new Promise((resolve) => {
    get({ host: '127.0.0.1', port, path: '/version', agent: false, ...tls }, (response) =>
      resolve(response.resume().statusCode === 200),
    ).on('error', () => resolve(false));
  });
}

function start(program: string, file: string): void {
  const env = { PATH: process.env.PATH };
  const child = spawn(program, ['--config-file', file], { env, stdio: 'ignore' });
  const ended = once(child, 'close');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
  });
}

it.skipIf(!hasRealEtcd).for(['a new authority', "another authority below the clients' root"])(
  "peers with %s refuse an application's certificate, and accept an added member",
  async (kind) => {
    const parent = await tempDir();
    const root = authority(join(parent, 'root'));
    const company = authority(join(parent, 'company'), root);
    const isNew = kind === 'a new authority';
    const peers = isNew
      ? join(parent, 'one/authority/peer-ca')
      : authority(join(parent, 'peers'), root);
    const ports = async () => ({ client: await stablePort(), peer: await stablePort() });
    const [a, b] = [await ports(), await ports()];
    const init = (to: string, members: (typeof a)[], flags: readonly string[]) =>
      etcdkit(
        ...['cluster', 'init', `--to=${parent}/${to}`, `--config-dir=${parent}/${to}/members`],
        ...members.map(({ client, peer }, at) => `m${at}=127.0.0.1:${client}:${peer}`),
        ...[`--data-dir=${parent}/data`, ...named('authority', company), ...flags],
      );
    const first = await init('one', [a], isNew ? [] : named('peer-authority', peers));
    expect(first).toMatchObject({ exitCode: 0, stderr: '' });
    const renewed = await etcdkit(
      ...['cert', 'renew', `${parent}/one`, ...named('authority', company)],
      ...(isNew ? [] : named('peer-authority', peers)),
    );
    expect(renewed.stdout.match(/: renewed/g), renewed.stderr).toHaveLength(3);

    const application = `${parent}/one/admin/admin`;
    const clientOf = ({ client: port }: typeof a): Client => {
      const options = { tls: tlsOf(root, application), callTimeoutMillis: PATIENCE_MILLIS };
      const client = new Client({ endpoints: `https://127.0.0.1:${port}`, ...options });
      onTestFinished(() => client.close());
      return client;
    };
    start(REAL_ETCD, `${parent}/one/members/m0/etcd.yaml`);
    const real = clientOf(a);
    await until('the first member serves', () => real.put('key', 'value').then(Boolean));

    expect((await init('two', [a, b], named('peer-authority', peers))).exitCode).toBe(0);
    await real.cluster.memberAdd({ peerURLs: [`https://127.0.0.1:${b.peer}`] });
    const file = `${parent}/two/members/m1/etcd.yaml`;
    writeFileSync(file, readFileSync(file, 'utf8').replace('state: new', 'state: existing'));
    start(binaryPath('etcd'), file);
    const ours = clientOf(b);
    await until('the new member has the key', () => ours.get('key').then(Boolean));

    for (const { peer } of [a, b]) {
      const as = (pair: string) => isAccepted(peer, tlsOf(isNew ? peers : root, pair));
      expect(await as(`${parent}/one/members/m0/peer`)).toBe(true);
      expect(await as(application)).toBe(false);
    }
  },
);

it("cluster init refuses a peers' authority to which a client's chain leads", async () => {
  const parent = await tempDir();
  const root = authority(join(parent, 'root'));
  const middle = authority(join(parent, 'middle'), root);
  const low = authority(join(parent, 'low'), middle);
  const append = (path: string, other: string): void =>
    writeFileSync(`${path}.crt`, readFileSync(`${other}.crt`), { flag: 'a' });
  append(low, middle);
  const crossed = authority(join(parent, 'crossed'));
  append(crossed, authority(join(parent, 'cross'), root, crossed));
  const to = join(parent, 'cluster');
  const init = (clients: string, ...flags: string[]) =>
    etcdkit(
      'cluster',
      'init',
      'a=127.0.0.1',
      `--to=${to}`,
      ...named('authority', clients),
      ...flags,
    );
  for (const clients of [root, middle, low, crossed]) {
    expect(await init(clients, ...named('peer-authority', root)), clients).toMatchObject({
      exitCode: 128,
      stderr: expect.stringContaining('every client could act as a member'),
    });
    expect(existsSync(to)).toBe(false);
  }
  expect((await init(root, '--authority-days=800')).exitCode).toBe(0);
});

import { createCipheriv, randomBytes } from 'node:crypto';
import { copyFile, mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { stringify } from 'yaml';
import Get from '../../../src/commands/get.js';
import History from '../../../src/commands/history.js';
import Put from '../../../src/commands/put.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { binaryPath } from '../../support/binary.js';
import { type LeafFiles, TestAuthority } from '../../support/certificates.js';
import { freePort } from '../../support/loopback.js';
import { runCommand } from '../../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { hasTmux, Tmux } from '../../support/tmux.js';

let pki: TempDir;
let authority: TestAuthority;
let client: LeafFiles;
let member: TestEtcd;
let url: string;

beforeAll(async () => {
  pki = await makeTempDir();
  authority = new TestAuthority(pki.path);
  client = authority.issue('client');
  await copyFile(client.certFile, join(pki.path, 'healthcheck-client.crt'));
  await copyFile(client.keyFile, join(pki.path, 'healthcheck-client.key'));
  const server = authority.issue('server');
  member = await startEtcd({
    flags: [
      '--listen-client-urls=https://127.0.0.1:0',
      '--advertise-client-urls=https://127.0.0.1:0',
      `--cert-file=${server.certFile}`,
      `--key-file=${server.keyFile}`,
      `--trusted-ca-file=${authority.caFile}`,
      '--client-cert-auth',
    ],
  });
  url = `https://${member.endpoint}`;
});

afterAll(async () => {
  await member.stop();
  await pki.remove();
});

/** Writes a pod whose container has the certificates at `/etc/pki`. */
async function writePod(file: string, command: readonly string[]): Promise<string> {
  const spec = {
    containers: [{ command, volumeMounts: [{ name: 'certs', mountPath: '/etc/pki' }] }],
    volumes: [{ name: 'certs', hostPath: { path: pki.path } }],
  };
  await writeFile(
    file,
    stringify({ apiVersion: 'v1', kind: 'Pod', spec }).replaceAll(`${pki.path}/`, '/etc/pki/'),
  );
  return file;
}

const etcdCommand = (listen: string) => [
  'etcd',
  `--listen-client-urls=${listen}`,
  `--trusted-ca-file=${authority.caFile}`,
  // These do not exist, so only the client certificate beside them can be used.
  '--cert-file=/etc/pki/missing.crt',
  '--key-file=/etc/pki/missing.key',
];

it("one flag connects with what etcd's pod names, or else the API server's", async () => {
  const manifests = await tempDir();
  const file = await writePod(
    join(manifests, 'etcd.yaml'),
    etcdCommand(url.replace('127.0.0.1', '0.0.0.0')),
  );
  expect(await runCommand(Put, ['a', '1', `--static-pod=${manifests}`])).toMatchObject({
    stdout: 'OK\n',
  });
  await rm(file);
  await writePod(join(manifests, 'kube-apiserver.yaml'), [
    'kube-apiserver',
    '--etcd-servers',
    url,
    `--etcd-cafile=${authority.caFile}`,
    `--etcd-certfile=${client.certFile}`,
    `--etcd-keyfile=${client.keyFile}`,
  ]);
  const environment = { ETCDCTL_STATIC_POD: manifests };
  expect(await runCommand(Get, ['a'], { environment })).toEqual({
    stdout: 'a\n1\n',
    stderr: '',
    exitCode: 0,
  });
});

it('a flag of the user comes before the pod', async () => {
  const file = await writePod(
    join(await tempDir(), 'pod.yaml'),
    etcdCommand(`https://127.0.0.1:${await freePort()}`),
  );
  const result = await runCommand(Put, ['b', '1', `--static-pod=${file}`, `--endpoints=${url}`]);
  expect(result.stdout).toBe('OK\n');
});

it('a missing or other manifest is an error, and no default endpoint is used', async () => {
  const directory = await tempDir();
  await mkdir(join(directory, 'empty'));
  const other = await writePod(join(directory, 'other.yaml'), ['kube-scheduler']);
  for (const [path, message] of [
    [join(directory, 'empty'), /etcd.yaml: no such file.*\nstatic pods are on the nodes/],
    [other, /has no pod with --listen-client-urls or --etcd-servers/],
    ['', /--static-pod must not be empty/],
  ] as const) {
    const { stderr, exitCode } = await runCommand(Get, ['a', `--static-pod=${path}`]);
    expect(stderr).toMatch(message);
    expect(exitCode).not.toBe(0);
  }
});

/** Writes YAML files into a new directory, for which `ROOT` stands in them. */
async function node(files: Readonly<Record<string, object>>): Promise<string> {
  const root = await tempDir();
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(root, name)), { recursive: true });
    await writeFile(join(root, name), stringify(content).replaceAll('ROOT', root));
  }
  return root;
}

/** Its containers see the directory as `/host`. */
function podOf(...containers: object[]): object {
  const volumeMounts = [{ name: 'all', mountPath: '/host' }];
  const volumes = [{ name: 'all', hostPath: { path: 'ROOT' } }];
  return { spec: { containers: containers.map((one) => ({ ...one, volumeMounts })), volumes } };
}

const SECRET = randomBytes(32);
const keysNamed = (name: string) => ({
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'EncryptionConfiguration',
  resources: [
    {
      resources: ['secrets'],
      providers: [{ aescbc: { keys: [{ name, secret: SECRET.toString('base64') }] } }],
    },
  ],
});
const etcdConfig = () => ({
  'listen-client-urls': url,
  'client-transport-security': {
    'trusted-ca-file': authority.caFile,
    'cert-file': client.certFile,
    'key-file': client.keyFile,
  },
  'peer-transport-security': { 'cert-file': '/missing' },
});
const rke2 = () => ({
  'etcd.yaml': podOf({ command: ['etcd'], args: ['--config-file=/host/member.yaml'] }),
  'member.yaml': etcdConfig(),
  'kube-apiserver.yaml': podOf({ args: ['--encryption-provider-config=/host/keys'] }),
});

function openShift(script: string): Record<string, object> {
  const env = Object.entries({
    ETCDCTL_ENDPOINTS: script.includes('listen') ? 'https://127.0.0.1:0' : url,
    ETCDCTL_CACERT: authority.caFile,
    ETCDCTL_CERT: client.certFile,
    ETCDCTL_KEY: client.keyFile,
    URL: url,
  }).map(([name, value]) => ({ name, value }));
  return {
    'etcd-pod.yaml': podOf({ env }, { env, command: ['/bin/sh', '-c', script] }),
    'kube-apiserver-pod.yaml': podOf({
      command: ['/bin/bash', '-ec'],
      args: ['exec kube-apiserver --openshift-config=/host/api.yaml -v=2'],
    }),
    'api.yaml': { apiServerArguments: { 'encryption-provider-config': ['/host/keys'] } },
    keys: keysNamed('one'),
  };
}

async function putSecret(root: string): Promise<string> {
  const [key, iv] = ['/registry/secrets/shop/login', randomBytes(16)];
  const cipher = createCipheriv('aes-256-cbc', SECRET, iv);
  const plain = '{"apiVersion":"v1","kind":"Secret","data":{"watchword":"dGVh"}}';
  const stdin = Buffer.concat([
    Buffer.from('k8s:enc:aescbc:v1:one:'),
    iv,
    cipher.update(plain),
    cipher.final(),
  ]);
  expect(await runCommand(Put, [key, `--static-pod=${root}`], { stdin })).toMatchObject({
    stdout: 'OK\n',
    stderr: '',
  });
  return key;
}

it.each<[string, () => Record<string, object>]>([
  ['RKE2', () => ({ ...rke2(), keys: keysNamed('one') })],
  [
    'k3s',
    () => ({
      'server/db/etcd/config': etcdConfig(),
      'server/cred/encryption-config.json': keysNamed('one'),
    }),
  ],
  [
    'OpenShift',
    () =>
      openShift(
        `# it's a script\nexec etcd \\\n --listen-client-urls="\${URL}" \\\n --cert-file=/missing`,
      ),
  ],
  ['a pod with only the variables of etcdctl', () => openShift('exec /start')],
])('connects and decrypts on %s', async (_, files) => {
  const root = await node(files());
  const key = await putSecret(root);
  const options = { environment: { ETCDCTL_STATIC_POD: root }, program: 'etcdkit' } as const;
  const results = [
    await runCommand(Get, [key, '-w=k8s'], options),
    await runCommand(History, [key], options),
  ];
  for (const { stdout, stderr } of results) {
    expect(stdout, stderr).toContain('watchword');
    expect(stdout).not.toContain('dGVh');
  }
  expect((await runCommand(Get, [key], options)).stdout).toContain('k8s:enc:aescbc');
  expect((await runCommand(Get, [key, '-w=json'], options)).exitCode).toBe(0);
});

it.skipIf(!hasTmux)("top decrypts with the API server's keys", async () => {
  const root = await node({ ...rke2(), keys: keysNamed('one') });
  await putSecret(root);
  const top = `${process.execPath} ${binaryPath('etcdkit')} top /registry/secrets/shop/`;
  const tmux = await Tmux.start(`${top} --static-pod=${root}`, { directory: root });
  onTestFinished(() => tmux.stop());
  await tmux.until(/> .* login/);
  await tmux.press('Enter');
  const screen = (await tmux.until(/watchword|aescbc/)).join('\n');
  expect(screen).toContain('watchword');
  expect(screen).not.toContain('dGVh');
});

it.each([
  [{}, /^Warning: .*keys: no such file/],
  [{ keys: keysNamed('other') }, /lacks the aescbc key one/],
])("a read does not fail for the API server's keys: %#", async (keys, message) => {
  const root = await node({ ...rke2(), ...keys });
  const argv = [await putSecret(root), '-w=k8s', `--static-pod=${root}`];
  const { stdout, stderr, exitCode } = await runCommand(Get, argv, { program: 'etcdkit' });
  expect([exitCode, stderr + stdout]).toEqual([0, expect.stringMatching(message)]);
});

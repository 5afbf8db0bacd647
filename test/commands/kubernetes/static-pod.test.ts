import { copyFile, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { stringify } from 'yaml';
import Get from '../../../src/commands/get.js';
import Put from '../../../src/commands/put.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { type LeafFiles, TestAuthority } from '../../support/certificates.js';
import { freePort } from '../../support/loopback.js';
import { runCommand } from '../../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';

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

import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { CleanupStack } from '../../src/base/cleanup-stack.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import Compaction from '../../src/commands/compaction.js';
import Get from '../../src/commands/get.js';
import Undelete from '../../src/commands/undelete.js';
import { binaryPath } from '../support/binary.js';
import { TestAuthority } from '../support/certificates.js';
import { hasKubernetes, startControlPlane } from '../support/control-plane.js';
import type { KubernetesApi } from '../support/kubernetes-api.js';
import {
  collectionsOf,
  createShop,
  DEFINITIONS,
  deployment,
  service,
  uidsOf,
  untilSettled,
} from '../support/kubernetes-shop.js';
import { freePort } from '../support/loopback.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { REAL_ETCD } from '../support/real-programs.js';
import { type CommandResult, runCommand } from '../support/run-command.js';
import { makeTempDir } from '../support/temp-dir.js';

/** The controllers get this long to undo a restore. */
const OBSERVATION_MILLIS = 60_000;
const NODE_PORTS = { shop: 30_080, depot: 30_081 };
const NAMESPACES = '/api/v1/namespaces';
const VOLUMES = '/api/v1/persistentvolumes';
const OTHER = collectionsOf('other');

interface Site {
  readonly api: KubernetesApi;
  readonly directory: string;
  readonly url: string;
  /** The apiserver's EncryptionConfiguration. */
  readonly encryption: string;
  run(command: Parameters<typeof runCommand>[0], ...argv: string[]): Promise<CommandResult>;
}

/** Starts etcd, and a control plane that reaches it over mutual TLS and encrypts Secrets. */
async function startSite(program: [string, ...string[]], cleanup: CleanupStack): Promise<Site> {
  const temporary = await makeTempDir();
  cleanup.add(() => temporary.remove());
  const directory = temporary.path;
  const authority = new TestAuthority(directory);
  const { caFile } = authority;
  const [server, client] = [authority.issue('server'), authority.issue('client')];
  const ports = { client: await freePort(), peer: await freePort() };
  const url = `https://127.0.0.1:${await freePort()}`;
  const flags = [
    // Only the check that etcd has started uses the plain port.
    `--listen-client-urls=${url},http://127.0.0.1:${ports.client}`,
    `--advertise-client-urls=${url}`,
    `--cert-file=${server.certFile}`,
    `--key-file=${server.keyFile}`,
    `--trusted-ca-file=${caFile}`,
    '--client-cert-auth',
  ];
  const etcd = await startRealEtcd({ program, ports, flags });
  cleanup.add(() => etcd.stop());
  const encryption = join(directory, 'encryption.yaml');
  const aesgcm = { keys: [{ name: 'key1', secret: randomBytes(32).toString('base64') }] };
  await writeFile(
    encryption,
    JSON.stringify({
      apiVersion: 'apiserver.config.k8s.io/v1',
      kind: 'EncryptionConfiguration',
      resources: [{ resources: ['secrets'], providers: [{ aesgcm }] }],
    }),
  );
  const plane = await startControlPlane({
    etcdUrls: [url],
    etcdTls: { caFile, ...client },
    controllers: true,
    apiserverFlags: [`--encryption-provider-config=${encryption}`, '--etcd-compaction-interval=0'],
  });
  cleanup.add(() => plane.stop());
  const connection = [
    `--endpoints=${url}`,
    `--cacert=${caFile}`,
    `--cert=${client.certFile}`,
    `--key=${client.keyFile}`,
    ...PATIENT_FLAGS,
  ];
  const run: Site['run'] = (command, ...argv) => runCommand(command, [...connection, ...argv]);
  return { api: plane.api, directory, url, encryption, run };
}

function untilGone(api: KubernetesApi, ...paths: string[]): Promise<void> {
  return untilSettled(`${paths.join()} are gone`, async () => {
    const answers = await Promise.all(paths.map((path) => api.send('GET', path)));
    return answers.every(({ status }) => status === 404);
  });
}

function expectSuccess({ exitCode, stdout, stderr }: CommandResult): void {
  expect(exitCode, stdout + stderr).toBe(0);
}

/**
 * Deletes two namespaces and a blog in a third, and brings them back: `shop` and the blog from the
 * history, `depot` from a backup after a compaction. They share the minute of waiting.
 */
async function deleteAndRestore({ api, directory, url, encryption, run }: Site): Promise<void> {
  await api.create(NAMESPACES, { metadata: { name: 'other' } });
  await api.create(OTHER.secrets, { metadata: { name: 'retired' } });
  await api.create(OTHER.secrets, { metadata: { name: 'kept' } });
  await api.create(OTHER.deployments, deployment('blog', 3));
  await api.create(OTHER.services, service('blog', 'blog'));
  await Promise.all(Object.entries(NODE_PORTS).map(([name, port]) => createShop(api, name, port)));
  await untilSettled('the blog has pods', async () => (await api.list(OTHER.pods)).length === 3);
  const namespaced = Object.keys(NODE_PORTS).map((name) => Object.values(collectionsOf(name)));
  for (const collections of namespaced) {
    expect(Object.keys(await uidsOf(api, collections)).length).toBeGreaterThanOrEqual(300);
  }
  const blog = [OTHER.deployments, OTHER.replicaSets, OTHER.pods, OTHER.services, OTHER.endpoints];
  const watched = [...namespaced.flat(), ...blog, NAMESPACES, VOLUMES, DEFINITIONS];
  const before = await uidsOf(api, watched);
  const backups = join(directory, 'backups');
  expectSuccess(await run(BackupRun, `--to=${backups}`));

  await api.delete(`${NAMESPACES}/shop`);
  await api.delete(`${NAMESPACES}/depot`);
  await api.delete(`${OTHER.secrets}/retired`);
  await api.delete(`${OTHER.deployments}/blog`);
  await api.delete(`${OTHER.services}/blog`);
  await untilGone(api, `${NAMESPACES}/shop`, `${NAMESPACES}/depot`);
  const needed = [`${VOLUMES}/depot-data`, `${DEFINITIONS}/widgets.depot.example.com`];
  for (const path of needed) await api.delete(path);
  await untilGone(api, ...needed);
  await untilSettled(
    'the blog is gone',
    async () => Object.keys(await uidsOf(api, [...blog, OTHER.slices])).length === 0,
  );

  expectSuccess(await run(Undelete, '--namespace=shop'));
  expectSuccess(await run(Undelete, '--namespace=other', '--name=blog'));

  const { revision } = JSON.parse((await run(Get, 'none', '-w=json')).stdout).header;
  expectSuccess(await run(Compaction, String(revision), '--physical'));
  expect((await run(Undelete, '--namespace=depot')).stderr).toContain('since its compaction');
  const fromBackup = [
    backups,
    `--to=${url}`,
    '--namespace=depot',
    `--encryption-provider-config=${encryption}`,
  ];
  const { stdout: plan } = await run(BackupRestore, ...fromBackup, '--dry-run');
  expect(plan).toContain('Needed, but not selected: persistentvolumes depot-data');
  expect(plan).toMatch(/Needed, but not selected: customresourcedefinitions\S* widgets\.depot/);
  expectSuccess(await run(BackupRestore, ...fromBackup, '--with-dependencies'));

  await sleep(OBSERVATION_MILLIS);
  expect(await uidsOf(api, watched)).toEqual(before);
  // In a namespace that exists, the controller may keep a slice of its own instead.
  expect(await api.list(OTHER.slices)).toHaveLength(1);
  expect((await api.list(OTHER.secrets)).map(({ metadata }) => metadata.name)).toEqual(['kept']);
  for (const [namespace, port] of Object.entries(NODE_PORTS)) {
    const { claims, secrets, services } = collectionsOf(namespace);
    expect((await api.get(`${secrets}/password-7`)).data).toEqual({ password: btoa('secret-7') });
    await untilSettled('the claim and its volume are bound', async () => {
      const both = [api.get(`${claims}/data`), api.get(`${VOLUMES}/${namespace}-data`)];
      return (await Promise.all(both)).every(({ status }) => status?.phase === 'Bound');
    });
    const sameAddresses = (await api.list(services)).map(({ spec }) => ({
      metadata: { name: 'rival' },
      spec: { clusterIP: spec?.clusterIP, ports: [{ port: 80 }] },
    }));
    for (const rival of [service('rival', 'rival', port), ...sameAddresses]) {
      expect((await api.send('POST', OTHER.services, rival)).body).toContain('already allocated');
    }
  }
  // The apiserver can read what the restore has made itself, and change its bitmap.
  const addresses = await api.list('/apis/networking.k8s.io/v1/ipaddresses');
  expect(addresses).toHaveLength((await api.list('/api/v1/services')).length);
  await api.create(OTHER.services, service('neighbour', 'blog', NODE_PORTS.depot + 1));
}

async function withSite(program: [string, ...string[]]): Promise<void> {
  const cleanup = new CleanupStack();
  try {
    await deleteAndRestore(await startSite(program, cleanup));
  } finally {
    await cleanup.unwind();
  }
}

describe
  .skipIf(!hasKubernetes)
  .concurrent('objects that are restored under running controllers', () => {
    it('stay on etcdkit', () => withSite([process.execPath, binaryPath('etcd')]));
    it.skipIf(!hasRealEtcd)('stay on a real etcd', () => withSite([REAL_ETCD]));
  });

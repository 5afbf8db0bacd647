import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it } from 'vitest';
import { CleanupStack } from '../../src/base/cleanup-stack.js';
import SnapshotSave from '../../src/commands/snapshot/save.js';
import { commandsFor, output, recordsOf, timed, widthOf } from '../commands/time/support.js';
import { binaryPath } from '../support/binary.js';
import { hasKubernetes, kubernetesProgram, startControlPlane } from '../support/control-plane.js';
import {
  collectionsOf,
  deployment,
  service,
  uidsOf,
  untilSettled,
} from '../support/kubernetes-shop.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { REAL_ETCD } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { makeTempDir } from '../support/temp-dir.js';

const SHOP = collectionsOf('shop');
const ROLES = '/apis/rbac.authorization.k8s.io/v1/clusterroles';
const LEASE = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager';
const BLOG_KEY = '/registry/deployments/shop/blog';
const SCREEN_LINES = 24;

/** Pods stay pending here, so a rolling update would never end. */
function asDeployment(name: string): string {
  const { metadata, spec } = deployment(name, 2) as Record<string, object>;
  const recreating = { ...spec, strategy: { type: 'Recreate' } };
  return JSON.stringify({ apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec: recreating });
}

const CHART = {
  'Chart.yaml': 'apiVersion: v2\nname: web\nversion: 1.0.0\n',
  'templates/deployment.yaml': asDeployment('web'),
  'templates/service.yaml': JSON.stringify({
    apiVersion: 'v1',
    kind: 'Service',
    ...service('web', 'web'),
  }),
  'templates/secret.yaml':
    '{apiVersion: v1, kind: Secret, metadata: {name: web}, stringData: {a: hunter2}}',
  'templates/role.yaml':
    '{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: web}}',
};

async function badDay(program: [string, ...string[]], cleanup: CleanupStack): Promise<void> {
  const { path: directory, remove } = await makeTempDir();
  cleanup.add(remove);
  const etcd = await startRealEtcd({ program });
  cleanup.add(() => etcd.stop());
  const plane = await startControlPlane({
    etcdUrls: [`http://${etcd.endpoint}`],
    controllers: true,
    apiserverFlags: ['--etcd-compaction-interval=0'],
    // A busy machine must not cost the manager its Lease.
    controllerFlags: [
      '--leader-elect',
      '--leader-elect-lease-duration=5m',
      '--leader-elect-renew-deadline=4m',
    ],
  });
  cleanup.add(() => plane.stop());
  const { api } = plane;
  const run = commandsFor(etcd.endpoint);
  const helm = async (...args: string[]) => {
    const env = { HOME: directory, KUBECONFIG: plane.kubeconfig };
    return (
      await execa(kubernetesProgram('helm'), [...args, '-n', 'shop'], { env, extendEnv: false })
    ).stdout;
  };
  const apply = async (manifest: string) =>
    expect(await plane.kubectl(['apply', '-n', 'shop', '-f', '-'], manifest)).toMatchObject({
      code: 0,
    });
  const renewals = async (count: number) => {
    const seen = new Set<unknown>();
    await untilSettled(
      'the Lease is renewed',
      async () => seen.add((await api.get(LEASE)).spec?.renewTime).size > count,
    );
  };
  const podsOf = async (name: string) =>
    (await api.list(SHOP.pods)).filter(({ metadata }) => metadata.name.startsWith(name));

  await mkdir(join(directory, 'web', 'templates'), { recursive: true });
  for (const [name, text] of Object.entries(CHART))
    await writeFile(join(directory, 'web', name), text);
  await helm('install', 'web', join(directory, 'web'), '--create-namespace');
  await apply(asDeployment('blog'));
  await untilSettled('there are pods', async () => (await api.list(SHOP.pods)).length === 4);
  const lasting = [SHOP.deployments, SHOP.services, SHOP.secrets, ROLES];
  const before = await uidsOf(api, lasting);
  const { spec } = await api.get(`${SHOP.deployments}/blog`);
  await renewals(3);
  const since = new Date().toISOString();

  const applied = await timed(() =>
    apply(asDeployment('blog').replace(/"image":"[^"]*"/, '"image":"typo:1"')),
  );
  const uninstalled = await timed(() => helm('uninstall', 'web'));
  await untilSettled('its pods are gone', async () => (await podsOf('web')).length === 0);
  await renewals(2);

  const screen = await output(run(`history --since=${since}`));
  expect(screen.split('\n').length, screen).toBeLessThanOrEqual(SCREEN_LINES);
  expect(screen).not.toContain('hunter2');
  expect(screen).toMatch(/deleted \/registry\/deployments\/shop\/web\n/);
  const line =
    / revision (\d+) {2}changed \S+\/blog {2}by field manager kubectl-client-side-apply {2}spec\.template\.spec\.containers\[\w+\]\.image: \S+ -> typo:1\n/;
  const revision = Number(line.exec(screen)?.[1]);
  expect(revision, screen).toBeGreaterThan(0);

  const snapshot = join(directory, 'snapshot.db');
  await output(
    runCommand(SnapshotSave, [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND, snapshot]),
  );
  for (const source of [etcd.endpoint, snapshot, etcd.dataDir]) {
    const records = recordsOf(
      await output(run(`history --since=${since} --from=${source} -w=jsonl`)),
    );
    const deletions = records.filter(
      ({ type, key }) =>
        type === 'DELETE' && /[/.]web(\.v1)?$/.test(key) && !key.includes('endpoints'),
    );
    expect(deletions).toHaveLength(5);
    const change = records.find(
      ({ key, mod_revision }) => key === BLOG_KEY && mod_revision === revision,
    );
    const widths = [
      widthOf(change, applied),
      ...deletions.map((each) => widthOf(each, uninstalled)),
    ];
    expect(Math.max(...widths)).toBeLessThan(Infinity);
  }
  expect(
    await output(run(`wal-grep ${etcd.dataDir} --since=${since} --key=${BLOG_KEY}`)),
  ).toContain('typo:1');

  await output(run(`revert --rev=${revision} --yes`));
  await output(run(`${/^to take the uninstall back: (.*)$/m.exec(screen)?.[1]} --yes`));
  await untilSettled('the pods are as before', async () => {
    const pods = await api.list(SHOP.pods);
    return pods.length === 4 && !JSON.stringify(pods).includes('typo:1');
  });
  expect(await uidsOf(api, lasting)).toEqual(before);
  expect((await api.get(`${SHOP.deployments}/blog`)).spec).toEqual(spec);
  expect(JSON.parse(await helm('list', '-o', 'json'))).toMatchObject([
    { name: 'web', status: 'deployed' },
  ]);
}

async function withCleanup(program: [string, ...string[]]): Promise<void> {
  const cleanup = new CleanupStack();
  try {
    await badDay(program, cleanup);
  } finally {
    await cleanup.unwind();
  }
}

describe
  .skipIf(!hasKubernetes)
  .concurrent('a bad apply and an uninstall are shown and taken back', () => {
    it('on etcdkit', () => withCleanup([process.execPath, binaryPath('etcd')]));
    it.skipIf(!hasRealEtcd)('on a real etcd', () => withCleanup([REAL_ETCD]));
  });

import { delimiter, dirname } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import {
  type ControlPlane,
  hasKubernetes,
  kubernetesProgram,
  startControlPlane,
} from '../support/control-plane.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

let etcd: TestEtcd;
let plane: ControlPlane;
let home: TempDir;

/** Runs a command line with the helm and kubectl of the control plane's administrator. */
function shell(line: string) {
  const PATH = `${dirname(kubernetesProgram('helm'))}${delimiter}${process.env.PATH}`;
  const env = { PATH, KUBECONFIG: plane.kubeconfig, HOME: home.path };
  return execa('sh', ['-c', line], { env, extendEnv: false });
}

/** A release in a namespace of its own. No controller runs, so the test makes the claims. */
async function install(namespace: string, values = '') {
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
  await plane.api.create('/api/v1/namespaces', { metadata: { name: namespace, labels } });
  const upgrade = (changed: string) =>
    shell(
      `helm upgrade --install etcd charts/etcdkit -n ${namespace} --reuse-values --set tls.peerSecretName=peers --set '${changed}'`,
    );
  expect((await upgrade(values)).stderr).toBe('');
  const claims = `/api/v1/namespaces/${namespace}/persistentvolumeclaims`;
  const statefulSet = async () => {
    const path = `/apis/apps/v1/namespaces/${namespace}/statefulsets/etcd`;
    return JSON.parse((await plane.api.send('GET', path)).body).spec;
  };
  const { replicas, volumeClaimTemplates } = await statefulSet();
  for (let pod = 0; pod < replicas; pod++) {
    const name = `data-etcd-${pod}`;
    await plane.api.create(claims, { metadata: { name }, spec: volumeClaimTemplates[0].spec });
    const bound = `--subresource=status --type=merge -p '{"status":{"phase":"Bound"}}'`;
    if (values.includes('className'))
      await shell(`kubectl -n ${namespace} patch pvc ${name} ${bound}`);
  }
  const refusal = (changed: string): Promise<string> =>
    upgrade(changed).then(
      () => expect.fail(`${changed} was accepted`),
      ({ stderr }) => stderr,
    );
  return { upgrade, refusal, statefulSet };
}

/** Runs the commands of a refusal, except those that need a running pod. */
async function follow(refusal: string): Promise<void> {
  const lines = (refusal.match(/^ {2}(kubectl|helm) .*$/gm) ?? []).filter(
    (line) => !/ exec /.test(line),
  );
  expect(lines).not.toEqual([]);
  for (const line of lines) await shell(line);
}

describe.skipIf(!hasKubernetes)('helm upgrade', () => {
  beforeAll(async () => {
    home = await makeTempDir();
    etcd = await startEtcd();
    // Both would add finalizers that only a controller removes.
    const apiserverFlags = [
      '--disable-admission-plugins=StorageObjectInUseProtection',
      '--enable-garbage-collector=false',
    ];
    plane = await startControlPlane({ etcdUrls: [etcd.url], apiserverFlags });
  });
  afterAll(async () => {
    await plane.stop();
    await etcd.stop();
    await home.remove();
  });

  it('moves the backups to a bucket, and takes the values of a pod', async () => {
    const { upgrade, statefulSet } = await install('bucket');
    await upgrade(
      'backup.to=s3://b/p,podAnnotations.a=b,podLabels.c=d,priorityClassName=high,extraVolumes[0].name=keys,extraVolumes[0].secret.secretName=keys,extraVolumeMounts[0].name=keys,extraVolumeMounts[0].mountPath=/keys,storage.size=8192Mi',
    );
    const { metadata, spec } = (await statefulSet()).template;
    expect(metadata).toMatchObject({ annotations: { a: 'b' }, labels: { c: 'd' } });
    expect(spec.priorityClassName).toBe('high');
    expect(spec.containers[0].args).toContain('--backup-to=s3://b/p');
    expect(spec.containers[0].volumeMounts).toContainEqual({ name: 'keys', mountPath: '/keys' });
    await upgrade('backup.enabled=false');
  });

  it('changes volumes after the steps that it prints', async () => {
    const storageClass = { provisioner: 'example.com/disk', allowVolumeExpansion: true };
    const classes = '/apis/storage.k8s.io/v1/storageclasses';
    await plane.api.create(classes, { metadata: { name: 'slow' }, ...storageClass });
    const release = await install(
      'volumes',
      'replicas=1,backup.to=s3://b/p,storage.className=slow',
    );
    for (const change of ['storage.size=9Gi', 'storage.className=fast', 'backup.to=']) {
      await follow(await release.refusal(change));
      await release.upgrade(change);
    }
    expect((await release.statefulSet()).volumeClaimTemplates).toMatchObject([
      { spec: { storageClassName: 'fast', resources: { requests: { storage: '9Gi' } } } },
      { metadata: { name: 'backups' } },
    ]);
  });

  it('shrinks by one removed member at a time, and grows only onto empty volumes', async () => {
    const { upgrade, refusal, statefulSet } = await install('size');
    await refusal('replicas=1,removedMember=etcd-1');
    const steps = await refusal('replicas=1');
    expect(steps).toMatch(/etcdctl .* member remove/);
    await upgrade(/--set (\S+)/.exec(steps)?.[1] ?? '');
    expect((await statefulSet()).replicas).toBe(2);
    await refusal('replicas=3');
    await follow(await refusal('replicas=3,removedMember='));
    await upgrade('replicas=3,removedMember=');
    expect((await statefulSet()).replicas).toBe(3);
  });

  it('restores only into a new release', async () => {
    const { upgrade, refusal, statefulSet } = await install('restore', 'replicas=1');
    await follow(await refusal('restore.from=s3://b/p'));
    expect((await upgrade('replicas=1,restore.from=s3://b/p')).stderr).toBe('');
    await upgrade('podLabels.a=b');
    await upgrade(/--set (\S+),/.exec(await refusal('replicas=3'))?.[1] ?? '');
    expect(await statefulSet()).toMatchObject({ replicas: 3 });
    expect((await statefulSet()).template.spec.initContainers).toBeUndefined();
  });

  it('refuses other addresses, and another user who could not read the files', async () => {
    const { upgrade, refusal, statefulSet } = await install('identity', 'replicas=1');
    for (const change of ['tls.enabled=false', 'clusterDomain=other.local']) {
      expect(await refusal(change)).toContain('install another release');
    }
    const user = 'podSecurityContext.runAsUser=1000';
    await upgrade(`${user},${/--set (\S+)/.exec(await refusal(user))?.[1]}`);
    expect((await statefulSet()).template.spec.securityContext.runAsUser).toBe(1000);
  });
});

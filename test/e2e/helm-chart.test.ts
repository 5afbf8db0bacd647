import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { Client } from '../../src/client/client.js';
import { startEtcd } from '../../src/testing.js';
import { binaryPath } from '../support/binary.js';
import { TestAuthority } from '../support/certificates.js';
import { ClusterMember } from '../support/cluster-member.js';
import { hasKubernetes, kubernetesProgram, startControlPlane } from '../support/control-plane.js';
import { stablePort } from '../support/stable-port.js';
import { tempDir } from '../support/temp-dir.js';

const CHART = 'charts/etcdkit';
const PEER_SECRET = '--set=tls.peerSecretName=etcd-peer-tls';
const PODS = ['etcd-0', 'etcd-1', 'etcd-2'];
const PORTS = { client: 2379, peer: 2380, metrics: 2381 };
const PROBES = ['startupProbe', 'livenessProbe', 'readinessProbe'] as const;

type Container = Record<(typeof PROBES)[number], { httpGet: { path: string; port: string } }> & {
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly ports: readonly { name: string; containerPort: number }[];
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
};

interface StatefulSet {
  readonly kind: string;
  readonly spec: {
    readonly template: {
      spec: { containers: [Container]; initContainers?: [Container]; volumes: readonly object[] };
    };
    readonly volumeClaimTemplates: readonly { metadata: { name: string } }[];
  };
}

async function render(...settings: string[]): Promise<string> {
  const argv = ['template', 'etcd', CHART, '--namespace=store', PEER_SECRET, ...settings];
  return (await execa(kubernetesProgram('helm'), argv)).stdout;
}

function statefulSetOf(manifests: string): StatefulSet {
  const objects = parseAllDocuments(manifests).map((document) => document.toJS());
  return objects.find(({ kind }) => kind === 'StatefulSet');
}

/** Returns a pod as the StatefulSet controller would make it. */
function podOf({ spec }: StatefulSet): object {
  const claims = spec.volumeClaimTemplates.map(({ metadata: { name } }) => ({
    name,
    persistentVolumeClaim: { claimName: `${name}-etcd-0` },
  }));
  const volumes = [...spec.template.spec.volumes, ...claims];
  return { metadata: { name: 'etcd-0' }, spec: { ...spec.template.spec, volumes } };
}

/**
 * Stands in for the kubelet and the cluster's DNS: each address of a pod becomes a port of
 * 127.0.0.1, and each volume a directory. The arguments are otherwise used as rendered.
 */
async function preparePods(container: Container, directory: string, authorities: TestAuthority[]) {
  const ports = new Map<string, number>();
  for (const pod of PODS) {
    for (const port of Object.values(PORTS)) ports.set(`${pod}:${port}`, await stablePort());
  }
  const address = (pod: string, port: number | string): string =>
    `127.0.0.1:${ports.get(`${pod}:${port}`)}`;
  return PODS.map((name) => {
    const volume = (volumeName: string): string => join(directory, name, volumeName);
    for (const mount of container.volumeMounts) mkdirSync(volume(mount.name), { recursive: true });
    for (const [position, authority] of authorities.entries()) {
      const secret = volume(position === 0 ? 'tls' : 'peer-tls');
      const { certificate, key } = authority.issue(`${name}-${position}`);
      writeFileSync(join(secret, 'tls.crt'), certificate);
      writeFileSync(join(secret, 'tls.key'), key);
      writeFileSync(join(secret, 'ca.crt'), readFileSync(authority.caFile));
    }
    const localFlags = ({ args }: Container) =>
      args.map((argument) => {
        const mount = container.volumeMounts.find((one) => argument.includes(`=${one.mountPath}/`));
        return (
          mount === undefined ? argument : argument.replace(mount.mountPath, volume(mount.name))
        )
          .replaceAll('$(POD_NAME)', name)
          .replace(/0\.0\.0\.0:(\d+)/g, (_, port) => address(name, port))
          .replace(/(etcd-\d)\.etcd-members\.store\.svc\.cluster\.local:(\d+)/g, (_, pod, port) =>
            address(pod, port),
          );
      });
    const endpoint = `https://${address(name, PORTS.client)}`;
    const peerUrl = `https://${address(name, PORTS.peer)}`;
    const own = { name, kind: 'ours', dataDir: volume('data'), endpoint, peerUrl } as const;
    const member = new ClusterMember(own, [], { TMPDIR: volume('tmp') });
    onTestFinished(() => member.close());
    const untilProbesPass = (): Promise<void> =>
      member.until('passes its probes', async () => {
        for (const { path, port } of PROBES.map((probe) => container[probe].httpGet)) {
          const number = container.ports.find((one) => one.name === port)?.containerPort ?? 0;
          const response = await fetch(`http://${address(name, number)}${path}`);
          if ((await response.text()) !== 'ok\n') return false;
        }
        return true;
      });
    const start = (version = container) => member.start(localFlags(version));
    return { member, volume, localFlags, start, untilProbesPass };
  });
}

describe.skipIf(!hasKubernetes)('the Helm chart', () => {
  it('is accepted by an apiserver, and its members form a cluster and survive a lost volume', async () => {
    const manifests = await render();
    const [container] = statefulSetOf(manifests).spec.template.spec.containers;
    expect(container.command).toEqual(['/usr/local/bin/etcd']);
    const directory = await tempDir();
    const authority = new TestAuthority(directory);
    const authorities = [authority, new TestAuthority(directory, 'peer-ca')];
    const pods = await preparePods(container, directory, authorities);
    for (const pod of pods) pod.start();
    for (const pod of pods) await pod.untilProbesPass();

    // The apiserver that checks the chart stores its objects in the chart's members.
    const { certFile, keyFile, certificate: cert, key } = authority.issue('client');
    const plane = await startControlPlane({
      etcdUrls: pods.map(({ member }) => member.endpoint),
      etcdTls: { caFile: authority.caFile, certFile, keyFile },
    });
    try {
      const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
      await plane.api.create('/api/v1/namespaces', { metadata: { name: 'store', labels } });
      const namespace = '/api/v1/namespaces/store';
      await plane.api.create(`${namespace}/serviceaccounts`, { metadata: { name: 'default' } });
      const other = await render(
        '--set=tls.enabled=false,replicas=5,storage.className=fast,backup.to=s3://b/p?region=r',
        '--set=envFrom[0].secretRef.name=keys,extraArgs[0]=--log-level=warn',
      );
      const create = ['create', '--namespace=store', '--validate=strict', '--filename=-'];
      for (const [text, flags] of [
        [other, ['--dry-run=server']],
        [manifests, []],
      ] as const) {
        const result = await plane.kubectl([...create, ...flags], text);
        expect(result).toMatchObject({ code: 0, stderr: '' });
        expect(result.stdout).toContain('poddisruptionbudget.policy/etcd created');
        await plane.api.create(`${namespace}/pods?dryRun=All`, podOf(statefulSetOf(text)));
      }
    } finally {
      await plane.stop();
    }

    const [lost, restarted] = pods;
    if (lost === undefined || restarted === undefined) throw new Error('pods are missing');
    await lost.member.until('sees a scheduled backup', () =>
      pods.some(({ volume }) =>
        readdirSync(volume('backups'), { recursive: true }).some((file) =>
          /\.json$/.test(`${file}`),
        ),
      ),
    );
    const tls = { ca: readFileSync(authority.caFile), cert, key };
    const client = new Client({ endpoints: [lost.member.endpoint], tls });
    onTestFinished(() => client.close());
    const ids = async () =>
      Object.fromEntries((await client.cluster.memberList()).members.map((m) => [m.name, m.ID]));
    const before = await ids();

    await restarted.member.end('SIGTERM');
    restarted.start();
    await restarted.untilProbesPass();
    await lost.member.end();
    rmSync(lost.volume('data'), { recursive: true });
    mkdirSync(lost.volume('data'));
    lost.start();
    await lost.untilProbesPass();

    const after = await ids();
    expect(after['etcd-0']).not.toBe(before['etcd-0']);
    expect({ ...after, 'etcd-0': before['etcd-0'] }).toEqual(before);
    expect(await client.get('/registry/statefulsets/store/etcd')).toBeDefined();
  });

  it('restores one member from a backup, grows to three, and shrinks to two', async () => {
    const directory = await tempDir();
    const backups = join(directory, 'backups');
    const etcdkit = (...argv: string[]) =>
      execa(process.execPath, [binaryPath('etcdkit'), ...argv]);
    const old = await startEtcd();
    onTestFinished(() => old.stop());
    await etcdkit(`--endpoints=${old.endpoint}`, 'put', 'key', 'saved');
    await etcdkit(`--endpoints=${old.endpoint}`, 'backup', 'run', `--to=${backups}`);
    const mounted = `extraVolumes[0].name=old,extraVolumeMounts[0].name=old,extraVolumeMounts[0].mountPath=${backups}`;
    const podWith = async (values: string) =>
      statefulSetOf(await render(`--set=${values}`)).spec.template.spec;
    const restoring = await podWith(`replicas=1,restore.from=${backups},${mounted}`);
    const [three] = (await podWith('replicas=3')).containers;
    const [two] = (await podWith('replicas=2,removedMember=etcd-2')).containers;
    const authority = new TestAuthority(directory);
    const pods = await preparePods(three, directory, [authority, authority]);
    const [first, second, third] = pods;
    const [restore] = restoring.initContainers ?? [];
    if (!first || !second || !third || !restore) throw new Error('pods are missing');
    const { certificate: cert, key } = authority.issue('client');
    const tls = { ca: readFileSync(authority.caFile), cert, key };
    const clientOf = ({ member }: typeof first) => {
      const client = new Client({ endpoints: [member.endpoint], tls });
      onTestFinished(() => client.close());
      return client;
    };

    expect(restore.command).toEqual(['/usr/local/bin/etcdkit']);
    for (const value of ['saved', 'changed']) {
      await first.member.end('SIGTERM');
      await etcdkit(...first.localFlags(restore));
      first.start(restoring.containers[0]);
      await first.untilProbesPass();
      expect(`${(await clientOf(first).get('key'))?.value}`).toBe(value);
      await clientOf(first).put('key', 'changed');
    }

    for (const pod of [second, third]) pod.start(three);
    for (const pod of [second, third]) await pod.untilProbesPass();
    const members = async () => (await clientOf(second).cluster.memberList()).members;
    await second.member.until('has two other voters', async () => {
      return (await members()).filter(({ isLearner }) => !isLearner).length === 3;
    });
    await first.member.end('SIGTERM');
    first.start(three);
    await first.untilProbesPass();

    // A cluster refuses to remove a member until the others have been connected for a while.
    await second.member.until('has removed the last member', async () => {
      const last = (await members()).find(({ name }) => name === 'etcd-2');
      if (last !== undefined) await clientOf(second).cluster.memberRemove(last.ID);
      return last === undefined;
    });
    await third.member.end();
    for (const pod of [second, first]) {
      await pod.member.end('SIGTERM');
      pod.start(two);
      await pod.untilProbesPass();
    }
    await second.member.until('serves the restored key', async () => {
      return `${(await clientOf(second).get('key'))?.value}` === 'changed';
    });
    expect((await members()).map(({ name }) => name).sort()).toEqual(['etcd-0', 'etcd-1']);
  });

  it.each([
    ['replicaCount=5', 'replicaCount'],
    ['storage.storageClass=fast', 'storageClass'],
    ['backup.storage.class=fast', 'class'],
    ['podSecurityContext.user=1', 'podSecurityContext'],
    ['extraVolumes[0].name=data', 'extraVolumes'],
    ['restore.from=s3://b/p', 'needs replicas=1'],
    ['restore.from=/not/mounted,replicas=1', 'extraVolumeMounts'],
    ['removedMember=etcd-2', 'does not fit'],
    ['backup.to=/not/mounted', 'backup'],
    ['backup.keep=1m:6', 'could mean months or minutes'],
    ['tls.peerSecretName=', 'every client can act as a member'],
    ['tls.secretname=typo', 'secretname'],
    ['extraArgs[0]=--force-new-cluster', 'extraArgs'],
  ])('refuses %s', async (setting, named) => {
    await expect(render(`--set=${setting}`)).rejects.toMatchObject({
      stderr: expect.stringContaining(named),
    });
  });

  it('has a ServiceMonitor that selects the metrics of the members', async () => {
    const manifests = await render('--set=serviceMonitor.enabled=true,serviceMonitor.labels.a=b');
    const objects = parseAllDocuments(manifests).map((document) => document.toJS());
    const { metadata, spec } = objects.find(({ kind }) => kind === 'ServiceMonitor');
    expect(metadata.labels.a).toBe('b');
    const service = objects.find(({ metadata }) => metadata.name === 'etcd-members');
    expect(service.metadata.labels).toMatchObject(spec.selector.matchLabels);
    expect(service.spec.ports).toContainEqual(
      expect.objectContaining({ name: spec.endpoints[0].port, port: PORTS.metrics }),
    );
  });

  it("has the package's version", () => {
    const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
    expect(readFileSync(`${CHART}/Chart.yaml`, 'utf8')).toContain(`appVersion: "${version}"`);
  });
});

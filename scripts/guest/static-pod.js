/** Turns the chart's StatefulSet into a static pod. */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';

const CHART = fileURLToPath(new URL('../../charts/etcdkit', import.meta.url));
export const POD_HOST = 'etcd-0.etcd-members.default.svc.cluster.local';

/**
 * The container, with its probes, and both security contexts stay as the chart has them. What needs
 * a cluster is replaced: claims, Secrets, DNS and the pod network.
 */
export function staticPod(helm, secretDirectory) {
  const flags = [
    '--namespace=default',
    '--set=replicas=1,tls.peerSecretName=peers',
    '-s',
    'templates/statefulset.yaml',
  ];
  const rendered = execFileSync(helm, ['template', 'etcd', CHART, ...flags], { encoding: 'utf8' });
  const { template, volumeClaimTemplates } = parse(rendered).spec;
  const volumes = [
    ...template.spec.volumes.map((volume) =>
      volume.secret ? { name: volume.name, hostPath: { path: secretDirectory } } : volume,
    ),
    // Like a claim, and unlike a hostPath, an emptyDir gets the pod's fsGroup.
    ...volumeClaimTemplates.map(({ metadata }) => ({ name: metadata.name, emptyDir: {} })),
  ];
  const hostAliases = [{ ip: '127.0.0.1', hostnames: [POD_HOST] }];
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'etcd' },
    spec: { ...template.spec, volumes, hostAliases, hostNetwork: true },
  };
}

import { setTimeout as sleep } from 'node:timers/promises';
import { startControlPlane } from '../../test/support/control-plane.js';
import type { KubernetesApi } from '../../test/support/kubernetes-api.js';
import type { Figure } from '../figures/results.js';
import type { BenchParts } from '../harness/parts.js';
import { inRounds, MEBIBYTE } from '../harness/rounds.js';

const NODES = 100;
const PODS_PER_NODE = 10;
const CONNECTIONS = 8;
const SETTLE_MILLIS = 3000;
const IDLE_MILLIS = 20_000;
const PODS = '/api/v1/namespaces/default/pods';
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases';

/** Measures what the same work of a real kube-apiserver costs each server, over mutual TLS. */
export function apiserverFigures(parts: BenchParts): Promise<Figure[]> {
  return inRounds(parts, 'apiserver', async (kind) => {
    const server = await parts.createWithTls(kind, 'apiserver');
    try {
      await server.start();
      await sleep(SETTLE_MILLIS);
      const empty = server.memory().anonymous;
      const { port, tls } = server.access;
      const times = [server.cpuSeconds()];
      const lap = (): number => {
        times.unshift(server.cpuSeconds());
        return (times[0] ?? 0) - (times[1] ?? 0);
      };
      const plane = await startControlPlane({
        etcdUrls: [`https://127.0.0.1:${port}`],
        ...(tls && { etcdTls: { ...tls, caFile: tls.certFile } }),
      });
      try {
        await sleep(SETTLE_MILLIS);
        const start = lap();
        await churn(plane.api, parts.options.rounds);
        const work = lap();
        await sleep(IDLE_MILLIS);
        const idle = lap();
        const { resident, anonymous } = server.memory();
        return [
          { title: 'kube-apiserver: CPU time', unit: 's', value: work },
          { title: '  while it starts', unit: 's', value: start },
          { title: '  in 20 idle seconds', unit: 'ms', value: idle * 1000 },
          { title: '  anonymous memory', unit: 'MiB', value: anonymous / MEBIBYTE },
          { title: '  that of the empty server', unit: 'MiB', value: empty / MEBIBYTE },
          { title: '  resident memory', unit: 'MiB', value: resident / MEBIBYTE },
        ];
      } finally {
        await plane.stop();
      }
    } finally {
      await parts.end(server);
    }
  });
}

/** Creates nodes and pods, and then does what their kubelets and controllers would do. */
async function churn(api: KubernetesApi, rounds: number): Promise<void> {
  await forEach(NODES, async (node) => {
    const metadata = { name: `node-${node}` };
    await api.create('/api/v1/nodes', { metadata });
    await api.create(LEASES, { metadata, spec: { holderIdentity: metadata.name } });
  });
  await forEach(NODES * PODS_PER_NODE, (pod) => api.create(PODS, podOf(pod)));
  for (let round = 0; round < rounds; round++) {
    await forEach(NODES, async (node) => {
      const podAt = (shift: number) => node * PODS_PER_NODE + ((round + shift) % PODS_PER_NODE);
      const renewTime = new Date().toISOString().replace('Z', '000Z');
      await api.patch(`${LEASES}/node-${node}`, { spec: { renewTime } });
      await api.patch(`${PODS}/pod-${podAt(0)}/status`, { status: { message: `round ${round}` } });
      const replaced = podOf(podAt(PODS_PER_NODE / 2));
      await api.delete(`${PODS}/${replaced.metadata.name}`);
      await api.create(PODS, replaced);
      await api.create('/api/v1/namespaces/default/events', {
        metadata: { name: `event-${round}-${node}` },
        involvedObject: { kind: 'Pod', namespace: 'default', name: replaced.metadata.name },
      });
    });
  }
}

function podOf(number: number) {
  const env = Array.from({ length: 25 }, (_, at) => ({
    name: `VARIABLE_${at}`,
    value: `${at} in pod ${number}`,
  }));
  return {
    metadata: { name: `pod-${number}` },
    spec: { containers: [{ name: 'app', image: 'app.invalid/app', env }] },
  };
}

async function forEach(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, worker));
}

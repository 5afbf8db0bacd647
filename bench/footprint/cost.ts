import { Client } from '../../src/client/client.js';
import { allocatedBytes } from '../../test/support/etcd-allocations.js';
import type { ServerProcess } from '../harness/server-process.js';
import { lease } from './busy-cluster.js';

const WRITE_INTERVAL_MILLIS = 100;
/** etcd logs a request that takes longer. */
export const SLOW_MILLIS = 100;

/** What some work has cost a real etcd, including the writes that were sent meanwhile. */
export interface Cost {
  readonly cpuSeconds: number;
  readonly allocatedBytes: number;
  /** The share of the writes that took over {@link SLOW_MILLIS}, or failed. */
  readonly slowShare: number;
  readonly answerSeconds: number;
}

/**
 * Runs some work beside ten writes a second, each of which is sent whether or not the last one has
 * been answered.
 * @param work returns the seconds until its answer
 */
export async function costOf(server: ServerProcess, work: () => Promise<number>): Promise<Cost> {
  const endpoint = `127.0.0.1:${server.port}`;
  using client = new Client({ endpoints: endpoint });
  const write = async (): Promise<boolean> => {
    const started = performance.now();
    await client.kv.put(lease('kube-system', 'kube-controller-manager', Date.now()));
    return performance.now() - started > SLOW_MILLIS;
  };
  await write();
  const writes: Promise<boolean>[] = [];
  const cpuBefore = server.cpuSeconds();
  let answerSeconds = 0;
  const allocated = await allocatedBytes({ endpoint }, async () => {
    // etcd fails a write that it could not apply for some seconds.
    const timer = setInterval(() => writes.push(write().catch(() => true)), WRITE_INTERVAL_MILLIS);
    answerSeconds = await work().finally(() => clearInterval(timer));
    await Promise.all(writes);
  });
  const slow = (await Promise.all(writes)).filter((isSlow) => isSlow);
  return {
    cpuSeconds: server.cpuSeconds() - cpuBefore,
    allocatedBytes: allocated,
    slowShare: slow.length / Math.max(1, writes.length),
    answerSeconds,
  };
}

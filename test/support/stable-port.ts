import { createServer } from 'node:net';

/**
 * These ports are below the range that the system uses for outgoing connections, and each of up to
 * 16 test workers has its own subrange. The port of a killed member therefore stays free.
 */
const PORTS = { lowest: 12_000, count: 1250, ranges: 16 };

/** The ports that were chosen last, the oldest first. */
const taken = new Set<number>();

/** Finds a free port that stays free while its member is down. */
export async function stablePort(): Promise<number> {
  // Test runs at the same time on one machine can keep apart by skipping some of the subranges.
  const skipped = Number(process.env.ETCDKIT_SKIPPED_PORT_RANGES ?? 0);
  const range = (skipped + Number(process.env.VITEST_POOL_ID ?? 1) - 1) % PORTS.ranges;
  const lowest = PORTS.lowest + range * PORTS.count;
  for (;;) {
    const port = lowest + Math.floor(Math.random() * PORTS.count);
    if (taken.has(port)) continue;
    taken.add(port);
    // Forget only the oldest port. Recent ones may belong to members that do not listen yet.
    const [oldest = port] = taken;
    if (taken.size > PORTS.count / 2) taken.delete(oldest);
    if (await isFree(port)) return port;
  }
}

/** Whether a port of the loopback interface is free. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

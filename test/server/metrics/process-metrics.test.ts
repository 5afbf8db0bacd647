import { expect, it } from 'vitest';
import { MetricRegistry } from '../../../src/base/metrics/registry.js';
import { ipOctets, softLimit } from '../../../src/base/platform/process/resource-use.js';
import {
  processMetrics,
  refreshProcessMetrics,
} from '../../../src/server/metrics/process-metrics.js';

const LIMITS = `Limit                     Soft Limit           Hard Limit           Units
Max address space         unlimited            unlimited            bytes
Max open files            1024                 524288               files
`;

const NETSTAT = `TcpExt: SyncookiesSent SyncookiesRecv
TcpExt: 1 2
IpExt: InNoRoutes InOctets OutOctets
IpExt: 0 4377214328 3785863123
`;

it('reads soft limits', () => {
  expect(softLimit(LIMITS, 'Max open files')).toBe(1024);
  expect(softLimit(LIMITS, 'Max address space')).toBe(2 ** 64);
  expect(softLimit(LIMITS, 'Max locked memory')).toBeUndefined();
  expect(softLimit('', 'Max open files')).toBeUndefined();
});

it('reads the network traffic', () => {
  expect(ipOctets(NETSTAT)).toEqual({ received: 4377214328, sent: 3785863123 });
  expect(ipOctets('TcpExt: A\nTcpExt: 1\n')).toBeUndefined();
  expect(ipOctets('')).toBeUndefined();
});

it('counts the CPU time of the whole process, and writes each metric once', async () => {
  const registry = new MetricRegistry();
  const metrics = processMetrics(registry);
  const before = process.cpuUsage();
  await refreshProcessMetrics(metrics);
  const lines = (await registry.text()).split('\n');
  const cpu = lines.filter((line) => line.startsWith('process_cpu_seconds_total '));
  expect(cpu).toHaveLength(1);
  expect(Number(cpu[0]?.split(' ')[1])).toBeGreaterThanOrEqual((before.user + before.system) / 1e6);
  const families = lines.filter((line) => line.startsWith('# TYPE '));
  expect(new Set(families).size).toBe(families.length);
});

import type { Registry } from 'prom-client';
import type { MetricFamily, MetricType } from './instruments.js';

/** Process metrics, such as memory and CPU time. All servers in the process share them. */
let processRegistry: Promise<Registry> | undefined;

async function openRegistry(): Promise<Registry> {
  const { collectDefaultMetrics, Registry } = (await import('prom-client')).default;
  const register = new Registry();
  collectDefaultMetrics({ register });
  return register;
}

/** Returns the process metrics that the prom-client library collects. */
export async function processFamilies(): Promise<MetricFamily[]> {
  processRegistry ??= openRegistry();
  const metrics = await (await processRegistry).getMetricsAsJSON();
  return metrics.map(({ name, help, type, values }) => ({
    name,
    help,
    type: type as unknown as MetricType,
    samples: values.map((sample) => ({
      suffix: ('metricName' in sample ? String(sample.metricName) : name).slice(name.length),
      labels: Object.fromEntries(
        Object.entries(sample.labels).map(([label, value]) => [label, String(value)]),
      ),
      value: sample.value,
    })),
  }));
}

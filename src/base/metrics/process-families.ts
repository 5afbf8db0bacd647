import { collectDefaultMetrics, Registry } from 'prom-client';
import type { MetricFamily, MetricType } from './instruments.js';

/** Process metrics, such as memory and CPU time. All servers in the process share them. */
let processRegistry: Registry | undefined;

function processMetrics(): Registry {
  if (processRegistry === undefined) {
    processRegistry = new Registry();
    collectDefaultMetrics({ register: processRegistry });
  }
  return processRegistry;
}

/** Returns the process metrics that the prom-client library collects. */
export async function processFamilies(): Promise<MetricFamily[]> {
  const metrics = await processMetrics().getMetricsAsJSON();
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

import type { Registry } from 'prom-client';
import {
  HistogramInstrument,
  LabelledFamily,
  type MetricFamily,
  type MetricType,
  NumberInstrument,
  type Sample,
} from './instruments.js';
import { metricsText } from './text-format.js';

/** Process metrics, such as memory and CPU time. All servers in the process share them. */
let processRegistry: Promise<Registry> | undefined;

/** Name and help text of a metric. */
type Definition = readonly [name: string, help: string];

interface Metric extends Omit<MetricFamily, 'samples'> {
  readonly samples: () => Sample[];
}

/** The metrics of one server. */
export class MetricRegistry {
  readonly #metrics: Metric[] = [];

  counter(name: string, help: string): NumberInstrument {
    return this.#number('counter', [name, help]);
  }

  gauge(name: string, help: string): NumberInstrument {
    return this.#number('gauge', [name, help]);
  }

  histogram(name: string, help: string, bounds: readonly number[]): HistogramInstrument {
    const instrument = new HistogramInstrument(bounds);
    this.#add([name, help], 'histogram', () => instrument.samples({}));
    return instrument;
  }

  labelledCounter(
    name: string,
    help: string,
    ...labelNames: readonly string[]
  ): LabelledFamily<NumberInstrument> {
    return this.#numberFamily('counter', [name, help], labelNames);
  }

  labelledGauge(
    name: string,
    help: string,
    ...labelNames: readonly string[]
  ): LabelledFamily<NumberInstrument> {
    return this.#numberFamily('gauge', [name, help], labelNames);
  }

  labelledHistogram(
    name: string,
    help: string,
    bounds: readonly number[],
    ...labelNames: readonly string[]
  ): LabelledFamily<HistogramInstrument> {
    const family = new LabelledFamily(labelNames, () => new HistogramInstrument(bounds));
    this.#add([name, help], 'histogram', () => family.samples());
    return family;
  }

  /** Adds a metric whose values are read at each scrape. */
  collected(
    type: 'counter' | 'gauge',
    name: string,
    help: string,
    read: () => readonly Omit<Sample, 'suffix'>[],
  ): void {
    this.#add([name, help], type, () => read().map((sample) => ({ ...sample, suffix: '' })));
  }

  /**
   * Returns all metrics that have samples, sorted by name. As in Go's library, a labelled metric
   * has no samples until a label value is used.
   */
  async families(): Promise<MetricFamily[]> {
    const own = this.#metrics.map((metric) => ({ ...metric, samples: metric.samples() }));
    const names = new Set(own.map(({ name }) => name));
    const ofProcess = await processFamilies();
    return [...own, ...ofProcess.filter(({ name }) => !names.has(name))]
      .filter(({ samples }) => samples.length > 0)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Returns the response to a scrape in the text format. */
  async text(): Promise<string> {
    return metricsText(await this.families());
  }

  #number(type: MetricType, definition: Definition): NumberInstrument {
    const instrument = new NumberInstrument();
    this.#add(definition, type, () => instrument.samples({}));
    return instrument;
  }

  #numberFamily(
    type: MetricType,
    definition: Definition,
    labelNames: readonly string[],
  ): LabelledFamily<NumberInstrument> {
    const family = new LabelledFamily(labelNames, () => new NumberInstrument());
    this.#add(definition, type, () => family.samples());
    return family;
  }

  #add([name, help]: Definition, type: MetricType, samples: () => Sample[]): void {
    this.#metrics.push({ name, help, type, samples });
  }
}

async function openRegistry(): Promise<Registry> {
  const { collectDefaultMetrics, Registry } = (await import('prom-client')).default;
  const register = new Registry();
  collectDefaultMetrics({ register });
  return register;
}

/** Returns the process metrics that the prom-client library collects. */
async function processFamilies(): Promise<MetricFamily[]> {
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

import { formatGoFloat } from '../go-format.js';
import type { Counter, Gauge, Histogram } from '../metrics.js';

/** Maps the label names of a sample to their values. */
export type Labels = Readonly<Record<string, string>>;

/** One line of the metrics output. */
export interface Sample {
  /** Suffix of the metric name: `_bucket`, `_sum`, `_count`, or empty. */
  readonly suffix: string;
  readonly labels: Labels;
  readonly value: number;
}

export type MetricType = 'counter' | 'gauge' | 'histogram';

/** The samples of one metric at the time of a scrape. */
export interface MetricFamily {
  readonly name: string;
  readonly help: string;
  readonly type: MetricType;
  readonly samples: readonly Sample[];
}

/** Provides the samples of an instrument for a scrape. */
export interface SampleSource {
  samples(labels: Labels): Sample[];
}

/**
 * A counter or gauge. Every request updates several instruments, so an update only changes a field.
 * The text is formatted only when Prometheus scrapes the metrics.
 */
export class NumberInstrument implements Counter, Gauge, SampleSource {
  #value = 0;

  inc(amount = 1): void {
    this.#value += amount;
  }

  dec(amount = 1): void {
    this.#value -= amount;
  }

  set(value: number): void {
    this.#value = value;
  }

  samples(labels: Labels): Sample[] {
    return [{ suffix: '', labels, value: this.#value }];
  }
}

/** A histogram. Bounds are in ascending order. */
export class HistogramInstrument implements Histogram, SampleSource {
  readonly #bounds: readonly number[];
  readonly #counts: number[];
  #sum = 0;

  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  observe(value: number, times = 1): void {
    const bounds = this.#bounds;
    let bucket = 0;
    while (bucket < bounds.length && value > (bounds[bucket] ?? 0)) bucket++;
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + times;
    this.#sum += value * times;
  }

  samples(labels: Labels): Sample[] {
    let total = 0;
    const samples = this.#counts.map((count, index): Sample => {
      total += count;
      const bound = this.#bounds[index];
      const le = bound === undefined ? '+Inf' : formatGoFloat(bound);
      return { suffix: '_bucket', labels: { ...labels, le }, value: total };
    });
    samples.push({ suffix: '_sum', labels, value: this.#sum });
    samples.push({ suffix: '_count', labels, value: total });
    return samples;
  }
}

/**
 * Returns `count` bucket bounds: the first is `start`, and each following bound is twice the
 * previous one.
 */
export function exponentialBounds(start: number, count: number): number[] {
  const bounds: number[] = [];
  for (let bound = start; bounds.length < count; bound *= 2) bounds.push(bound);
  return bounds;
}

/** Bucket bounds for disk operations, in seconds. They start at 1 ms and double up to 8 s. */
export const DISK_SECONDS = exponentialBounds(0.001, 14);

/**
 * The histograms of one metric, one for each combination of kind and success. A lookup does not
 * build label values, because it runs for every request and must be cheap.
 */
export class OutcomeHistograms<Kind> {
  readonly #create: (kind: Kind, success: string) => HistogramInstrument;
  readonly #succeeded = new Map<Kind, HistogramInstrument>();
  readonly #failed = new Map<Kind, HistogramInstrument>();
  /** Requests of one kind often follow each other. */
  #lastKind: Kind | undefined;
  #lastSucceeded: HistogramInstrument | undefined;

  /** @param create returns the instrument for a kind and a success label (`true` or `false`) */
  constructor(create: (kind: Kind, success: string) => HistogramInstrument) {
    this.#create = create;
  }

  observe(kind: Kind, seconds: number, succeeded: boolean): void {
    const last = succeeded && kind === this.#lastKind ? this.#lastSucceeded : undefined;
    (last ?? this.#find(kind, succeeded)).observe(seconds);
  }

  #find(kind: Kind, succeeded: boolean): HistogramInstrument {
    const known = succeeded ? this.#succeeded : this.#failed;
    let histogram = known.get(kind);
    if (histogram === undefined) {
      histogram = this.#create(kind, String(succeeded));
      known.set(kind, histogram);
    }
    this.#lastKind = kind;
    this.#lastSucceeded = succeeded ? histogram : undefined;
    return histogram;
  }
}

/** One metric with labels: an instrument for each combination of label values. */
export class LabelledFamily<Instrument extends SampleSource> {
  readonly #labelNames: readonly string[];
  readonly #create: () => Instrument;
  readonly #children = new Map<string, { labels: Labels; instrument: Instrument }>();

  constructor(labelNames: readonly string[], create: () => Instrument) {
    this.#labelNames = labelNames;
    this.#create = create;
  }

  /**
   * Returns the instrument for these label values, and creates it at the first call. Frequent
   * callers should cache the instrument. The caller must ensure that the number of distinct values
   * is bounded.
   */
  with(...values: readonly string[]): Instrument {
    const key = values.join('\0');
    let child = this.#children.get(key);
    if (child === undefined) {
      const entries = this.#labelNames.map((name, index) => [name, values[index] ?? '']);
      child = { labels: Object.fromEntries(entries), instrument: this.#create() };
      this.#children.set(key, child);
    }
    return child.instrument;
  }

  /** Returns all instruments created so far. */
  instruments(): Instrument[] {
    return [...this.#children.values()].map(({ instrument }) => instrument);
  }

  samples(): Sample[] {
    return [...this.#children.values()].flatMap(({ labels, instrument }) =>
      instrument.samples(labels),
    );
  }
}

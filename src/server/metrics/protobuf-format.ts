import type { Labels, MetricFamily, MetricType, Sample } from '../../base/metrics/instruments.js';
import { sortedLabels } from '../../base/metrics/text-format.js';
import { BinaryWriter } from '../../protocol/proto/wire/writer.js';

const VARINT = 0;
const DOUBLE = 1;
const LENGTH_DELIMITED = 2;

/** Number of each type in io.prometheus.client.MetricType. */
const TYPE_NUMBERS: Readonly<Record<MetricType, number>> = { counter: 0, gauge: 1, histogram: 4 };

/** Field of io.prometheus.client.Metric that holds the value. */
const VALUE_FIELDS: Readonly<Record<MetricType, number>> = { counter: 3, gauge: 2, histogram: 7 };

/**
 * Encodes metrics as io.prometheus.client.MetricFamily messages, each preceded by its length. Like
 * Go's library, it leaves out the bucket `+Inf`, whose count equals the histogram's total count.
 */
export function metricsProtobuf(families: readonly MetricFamily[]): Buffer {
  const writer = new BinaryWriter();
  for (const family of families) {
    const { name, help, type } = family;
    writer.fork();
    writer.uint32(tag(1, LENGTH_DELIMITED)).string(name);
    writer.uint32(tag(2, LENGTH_DELIMITED)).string(help);
    writer.uint32(tag(3, VARINT)).uint32(TYPE_NUMBERS[type]);
    if (type === 'histogram') writeHistograms(writer, family);
    else for (const sample of family.samples) writeNumber(writer, type, sample);
    writer.join();
  }
  return writer.finish();
}

function writeNumber(writer: BinaryWriter, type: MetricType, { labels, value }: Sample): void {
  writer.uint32(tag(4, LENGTH_DELIMITED)).fork();
  writeLabels(writer, labels);
  writer.uint32(tag(VALUE_FIELDS[type], LENGTH_DELIMITED)).fork();
  writer.uint32(tag(1, DOUBLE)).double(value);
  writer.join().join();
}

/** The samples of one histogram follow each other: its buckets, the sum and the count. */
function writeHistograms(writer: BinaryWriter, { samples }: MetricFamily): void {
  let buckets: Sample[] = [];
  let sum = 0;
  for (const sample of samples) {
    if (sample.suffix === '_bucket') buckets.push(sample);
    if (sample.suffix === '_sum') sum = sample.value;
    if (sample.suffix !== '_count') continue;
    writer.uint32(tag(4, LENGTH_DELIMITED)).fork();
    writeLabels(writer, sample.labels);
    writer.uint32(tag(VALUE_FIELDS.histogram, LENGTH_DELIMITED)).fork();
    writer.uint32(tag(1, VARINT)).uint64(sample.value);
    writer.uint32(tag(2, DOUBLE)).double(sum);
    for (const { labels, value } of buckets) {
      if (labels.le === '+Inf') continue;
      writer.uint32(tag(3, LENGTH_DELIMITED)).fork();
      writer.uint32(tag(1, VARINT)).uint64(value);
      writer.uint32(tag(2, DOUBLE)).double(Number(labels.le));
      writer.join();
    }
    writer.join().join();
    buckets = [];
  }
}

function writeLabels(writer: BinaryWriter, labels: Labels): void {
  for (const [name, value] of sortedLabels(labels)) {
    writer.uint32(tag(1, LENGTH_DELIMITED)).fork();
    writer.uint32(tag(1, LENGTH_DELIMITED)).string(name);
    writer.uint32(tag(2, LENGTH_DELIMITED)).string(value);
    writer.join();
  }
}

function tag(field: number, wireType: number): number {
  return (field << 3) | wireType;
}

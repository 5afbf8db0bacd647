import { expect, it } from 'vitest';
import { MetricRegistry } from '../../../src/base/metrics/registry.js';
import { BinaryReader } from '../../../src/protocol/proto/wire/reader.js';
import { metricsProtobuf } from '../../../src/server/metrics/protobuf-format.js';

type Message = Record<number, (number | string | Message)[]>;

/**
 * Decodes a message without a schema. `messages` lists the paths of the fields that hold nested
 * messages.
 */
function decode(bytes: Buffer, messages: ReadonlySet<string>, path = ''): Message {
  const reader = new BinaryReader(bytes);
  const message: Message = {};
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const field = tag >>> 3;
    const fieldPath = `${path}/${field}`;
    const values = message[field] ?? [];
    message[field] = values;
    if ((tag & 7) === 0) {
      values.push(reader.int64Saturated());
    } else if ((tag & 7) === 1) {
      values.push(reader.buf.readDoubleLE(reader.pos));
      reader.pos += 8;
    } else {
      const content = reader.bytes();
      const isMessage = messages.has(fieldPath);
      values.push(isMessage ? decode(content, messages, fieldPath) : content.toString());
    }
  }
  return message;
}

/**
 * Paths of the nested messages in a metric family: metrics, their labels and values, and histogram
 * buckets.
 */
const MESSAGES = new Set(['/4', '/4/1', '/4/2', '/4/3', '/4/7', '/4/7/3']);

it('the protobuf format has counters with labels, gauges and histograms', async () => {
  const registry = new MetricRegistry();
  registry.labelledCounter('a_total', 'Counts.', 'z', 'b').with('1', 'two').inc(3);
  registry.gauge('b', 'A gauge.').set(1.5);
  const histogram = registry.histogram('c_seconds', 'Durations.', [0.1, 1]);
  histogram.observe(0.05);
  histogram.observe(0.5, 2);
  histogram.observe(7);
  const families = (await registry.families()).filter(({ name }) => /^(a|b|c)(_|$)/.test(name));
  const reader = new BinaryReader(metricsProtobuf(families));
  const decoded: Message[] = [];
  while (reader.pos < reader.len) decoded.push(decode(reader.bytes(), MESSAGES));
  expect(decoded).toEqual([
    {
      1: ['a_total'],
      2: ['Counts.'],
      3: [0],
      4: [
        {
          1: [
            { 1: ['b'], 2: ['two'] },
            { 1: ['z'], 2: ['1'] },
          ],
          3: [{ 1: [3] }],
        },
      ],
    },
    { 1: ['b'], 2: ['A gauge.'], 3: [1], 4: [{ 2: [{ 1: [1.5] }] }] },
    {
      1: ['c_seconds'],
      2: ['Durations.'],
      3: [4],
      4: [
        {
          7: [
            {
              1: [4],
              2: [8.05],
              3: [
                { 1: [1], 2: [0.1] },
                { 1: [3], 2: [1] },
              ],
            },
          ],
        },
      ],
    },
  ]);
});

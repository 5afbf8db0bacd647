import { expect, it } from 'vitest';
import { KnownTexts } from '../../../../src/protocol/grpc/threads/known-texts.js';
import {
  keepPart,
  type RecordReceiver,
  RecordWriter,
  readRecords,
} from '../../../../src/protocol/grpc/threads/records.js';

/** Returns a writer, the callbacks that it has scheduled, and the records in each sent buffer. */
function recordedWriter() {
  const turns: (() => void)[] = [];
  const batches: unknown[][][] = [];
  const writer = new RecordWriter(
    (callback) => turns.push(callback),
    (batch) => {
      const records: unknown[][] = [];
      const receiver: RecordReceiver = {
        receive: (kind, detail, call, first, second, third, bytes, start, end) =>
          void records.push([
            kind,
            detail,
            call,
            first,
            second,
            third,
            bytes.toString('latin1', start, end),
          ]),
      };
      readRecords(batch, receiver);
      batches.push(records);
    },
  );
  return { writer, turns, batches };
}

it('sends the records of one event loop turn in one buffer, in order', () => {
  const { writer, turns, batches } = recordedWriter();
  writer.add(
    3 | (70_000 << 8),
    2 ** 32 - 1,
    1,
    2,
    2 ** 32 - 1,
    Buffer.from('abc'),
    Buffer.from('de'),
  );
  writer.add(7, 5);
  expect(batches).toEqual([]);
  expect(turns).toHaveLength(1);
  turns[0]?.();
  expect(batches).toEqual([
    [
      [3, 70_000, 2 ** 32 - 1, 1, 2, 2 ** 32 - 1, 'abcde'],
      [7, 0, 5, 0, 0, 0, ''],
    ],
  ]);
  writer.flush();
  expect(batches).toHaveLength(1);
});

it('sends records of any size without changing their order', () => {
  const { writer, batches } = recordedWriter();
  const sizes = [1, 16_000, 400, 300_000, 2, 100_000, 3, 16_384, 0];
  for (const [call, size] of sizes.entries())
    writer.add(1, call, size, 0, 0, Buffer.alloc(size, 'x'));
  writer.flush();
  const records = batches.flat();
  expect(records.map(([, , call]) => call)).toEqual(sizes.map((_, call) => call));
  expect(records.map((record) => String(record.at(-1)).length)).toEqual(sizes);
});

it('copies a small part of a buffer instead of referencing it, so that the buffer can be freed', () => {
  const batch = Buffer.alloc(100_000, 1);
  expect(keepPart(batch, 10, 20).buffer).not.toBe(batch.buffer);
  expect(keepPart(batch, 10, 90_000).buffer).toBe(batch.buffer);
  expect(keepPart(batch, 10, 20)).toEqual(batch.subarray(10, 20));
});

it('sends a text only once, unless it was evicted from the table of known texts', () => {
  const { writer, batches } = recordedWriter();
  const texts = new KnownTexts<{ readonly text: string }>(2, 2, writer, ({ text }) => text);
  const numbers = ['a', 'b', 'a', 'c', 'a', 'c'].map((text) => texts.numberOf({ text }));
  writer.flush();
  expect(numbers).toEqual([0, 1, 0, 0, 1, 0]);
  expect(batches.flat().map(([, , number, , , , text]) => [number, text])).toEqual([
    [0, 'a'],
    [1, 'b'],
    [0, 'c'],
    [1, 'a'],
  ]);
});

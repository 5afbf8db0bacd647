import { expect, it } from 'vitest';
import {
  MAX_UNUSED_BYTES,
  MessagePieces,
} from '../../../../src/protocol/proto/wire/message-pieces.js';

const KIB = 1024;
const SLAB_BYTES = 256 * KIB;

const slab = (filler: number): Buffer => Buffer.alloc(SLAB_BYTES, filler);

/** Returns the size of all memory that the pieces of a message refer to. */
function referencedBytes(message: MessagePieces): number {
  const memories = new Set(message.take().map(({ buffer }) => buffer));
  return [...memories].reduce((sum, { byteLength }) => sum + byteLength, 0);
}

it('refers to long runs of fields, and counts their whole buffer once', () => {
  const source = slab(1);
  const message = new MessagePieces();
  message.appendFields(source.subarray(0, 100 * KIB), 3);
  message.appendFields(source.subarray(150 * KIB, 200 * KIB), 2);
  expect(message.take().map(({ buffer }) => buffer === source.buffer)).toEqual([true, true]);
  expect(message).toMatchObject({ length: 150 * KIB, fields: 5, heldBytes: SLAB_BYTES });
});

it('copies short runs of fields, and keeps the order of all runs', () => {
  const runs = [10, 100 * KIB, 15 * KIB, 15 * KIB, 20 * KIB, 1].map((length, index) =>
    slab(index).subarray(7, 7 + length),
  );
  const message = new MessagePieces();
  for (const run of runs) message.appendFields(run, 1);
  const memories = new Set(message.take().map(({ buffer }) => buffer));
  const shared = runs.filter(({ buffer }) => memories.has(buffer)).map(({ length }) => length);
  expect(shared).toEqual([100 * KIB, 20 * KIB]);
  expect(Buffer.concat(message.take()).equals(Buffer.concat(runs))).toBe(true);
  expect(message.heldBytes).toBe(referencedBytes(message));
});

it('copies long runs once their buffers would hold too many unused bytes', () => {
  const runs = Array.from({ length: 200 }, (_, index) => slab(index).subarray(0, 20 * KIB));
  const message = new MessagePieces();
  for (const run of runs) message.appendFields(run, 1);
  expect(Buffer.concat(message.take()).equals(Buffer.concat(runs))).toBe(true);
  expect(message.heldBytes).toBe(referencedBytes(message));
  expect(message.heldBytes - message.length).toBeLessThanOrEqual(MAX_UNUSED_BYTES + SLAB_BYTES);
});

it('allocates little memory for a short message', () => {
  const message = new MessagePieces();
  message.appendField(1, Buffer.from('header'));
  expect(message.heldBytes).toBeLessThanOrEqual(16 * KIB);
});

import { expect, it } from 'vitest';
import { grown } from '../../src/base/growing-memory.js';

const MIB = 1024 * 1024;

it('keeps the contents, and does not copy large buffers', () => {
  const small = new Uint8Array([1, 2, 3]).buffer;
  const medium = grown(small, 4, 100 * MIB);
  const large = grown(medium, 20 * MIB, 100 * MIB);
  expect(grown(large, 90 * MIB, 100 * MIB) === large).toBe(true);
  expect([medium.byteLength, large.byteLength]).toEqual([48, 90 * MIB]);
  expect([...new Uint8Array(large, 0, 3)]).toEqual([1, 2, 3]);
});

it('never exceeds the limit', () => {
  expect(grown(new ArrayBuffer(8), 9, 20).byteLength).toBe(20);
  expect(() => grown(new ArrayBuffer(8), 21, 20)).toThrow('cannot grow beyond 20 bytes');
});

import { expect, it } from 'vitest';
import { crc32c } from '../../src/base/crc32c.js';
import { reseedCrc32c } from '../../src/base/crc32c-shift.js';

it('changes the seed of a CRC, for every digit of the length', () => {
  const bytes = Buffer.alloc(2 ** 24 + 1, 'some bytes \xff\0');
  const lengths = [2 ** 24 + 1, ...Array.from({ length: 300 }, (_, length) => length)];
  for (let digit = 1; digit < 16; digit++) lengths.push(digit * 0x11111);
  for (const length of lengths) {
    const part = bytes.subarray(0, length);
    const [seed, wanted] = [Math.imul(length, 0x9e3779b1), ~length >>> 0];
    expect(reseedCrc32c(crc32c(part, seed), length, seed, wanted)).toBe(crc32c(part, wanted));
  }
});

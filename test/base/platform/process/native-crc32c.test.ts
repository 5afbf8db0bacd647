import { expect, it, onTestFinished } from 'vitest';
import {
  crc32c,
  crc32cRange,
  offerNativeCrc32c,
  useNativeCrc32c,
} from '../../../../src/base/crc32c.js';
import { loadNativeCrc32c } from '../../../../src/base/platform/process/native-crc32c.js';

it('the native CRC-32C gives the same results as the JavaScript implementation', () => {
  const bytes = Uint8Array.from({ length: 100_000 }, (_, at) => (at * at) % 251);
  const sums = () =>
    [0, 1, 0xffff_ffff, -5].flatMap((seed) =>
      [3, 514, 515, 4099, bytes.length].map((end) => crc32cRange(bytes, 3, end, seed)),
    );
  const expected = sums();
  const native = loadNativeCrc32c();
  expect(native).toBeTypeOf('function');
  useNativeCrc32c(native);
  onTestFinished(() => useNativeCrc32c(undefined));
  expect(sums()).toEqual(expected);
});

it('an offered implementation is loaded once, and only for megabytes of long inputs', () => {
  const page = Buffer.alloc(4096, 'page');
  const expected = crc32c(page);
  let loads = 0;
  offerNativeCrc32c(() => {
    loads++;
    return loadNativeCrc32c();
  });
  onTestFinished(() => useNativeCrc32c(undefined));
  const sums = (count: number) => new Set(Array.from({ length: count }, () => crc32c(page)));
  expect([sums(100), loads]).toEqual([new Set([expected]), 0]);
  expect([sums(2000), loads]).toEqual([new Set([expected]), 1]);
});

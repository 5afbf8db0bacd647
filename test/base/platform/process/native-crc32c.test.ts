import { expect, it, onTestFinished } from 'vitest';
import { crc32cRange, useNativeCrc32c } from '../../../../src/base/crc32c.js';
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

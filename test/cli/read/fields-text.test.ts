import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { textWidth } from '../../../src/cli/output/text-width.js';
import { fieldsText } from '../../../src/cli/read/fields-text.js';

const one = (path: string, before: string, after: string) => ({
  fields: [{ path, before, after }],
  moreFields: 0,
});
const IMAGE = 'europe-west1-docker.pkg.dev/acme/shop/checkout';

it('a new image tag stays, and the registry goes', () => {
  expect(fieldsText(one('image', `${IMAGE}:v1.41.0`, `${IMAGE}:v1.42.0`), 60)).toBe(
    'image: …/shop/checkout:v1.41.0 -> …/shop/checkout:v1.42.0',
  );
});

it('values that fit are shown whole, and a pipe gets what it always did', () => {
  expect(fieldsText(one('replicas', '2', '5'), 20)).toBe('replicas: 2 -> 5');
  expect(fieldsText(one('', `${IMAGE}:v1.41.0`, `${IMAGE}:v1.42.0`))).toBe(
    '...op/checkout:v1.41.0 -> ...op/checkout:v1.42.0',
  );
});

it('whatever two values share, the difference is shown within the room', async () => {
  const shared = fc.string({ unit: fc.constantFrom(...'ab/:.-é😀'), maxLength: 150, size: 'max' });
  const path = fc.string({ unit: fc.constantFrom(...'spec.'), maxLength: 90, size: 'max' });
  const room = fc.integer({ min: 60, max: 200 });
  await fc.assert(
    fc.property(path, shared, shared, room, fc.nat(4), (name, start, end, columns, others) => {
      const [field] = one(name, `${start}OLD${end}`, `${start}NEWER${end}`).fields;
      const text = fieldsText({ fields: Array(1 + others).fill(field), moreFields: 0 }, columns);
      expect(textWidth(text)).toBeLessThanOrEqual(columns);
      expect(text).toMatch(/OLD.* -> .*NEWER/);
      expect(text).not.toContain('\ufffd');
    }),
  );
});

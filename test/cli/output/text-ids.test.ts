import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { withTextIds } from '../../../src/cli/output/text-ids.js';

it('writes the id of a lease in hexadecimal, and that of a request with all its digits', () => {
  const line =
    '{"id":7587883524961234567,"index":7,"request":{"lease":255,"TTL":60},"voters":[10276657743932975437]}';
  expect(JSON.parse(withTextIds(line))).toEqual({
    id: '7587883524961234567',
    index: 7,
    request: { lease: '00000000000000ff', TTL: 60 },
    voters: ['10276657743932975437'],
  });
});

it('changes no text, whatever it looks like', async () => {
  const pieces = fc.constantFrom('"', '\\', ':', ',', '{', 'lease', '12345678901234567890', '5');
  const text = fc.array(pieces).map((each) => each.join(''));
  await fc.assert(
    fc.property(text, fc.double({ noNaN: true, min: 0, max: 1e6 }), (key_text, seconds) => {
      const line = JSON.stringify({ key_text, seconds, list: [key_text] });
      expect(withTextIds(line)).toBe(line);
    }),
  );
});

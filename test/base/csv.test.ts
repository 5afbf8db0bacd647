import { expect, it } from 'vitest';
import { csvLine, unprotectedText } from '../../src/base/csv.js';

it.each(['marketplace-1', 'Decommissioned 7', `jan${'1'.repeat(50)}`])(
  'writes and reads %s with the apostrophe that earlier exports have',
  (text) => {
    expect(unprotectedText(`'${text}`)).toBe(text);
    expect(csvLine([text])).toBe(`'${text}\n`);
  },
);

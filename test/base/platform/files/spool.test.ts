import fs from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Spool } from '../../../../src/base/platform/files/spool.js';
import { replaceBuiltin } from '../../../support/builtin-functions.js';

it('reads the right bytes of a block that follows a half-written one', () => {
  const spool = new Spool(0);
  onTestFinished(() => spool.close());
  const first = spool.add(Buffer.from('first'));
  const { writeSync } = fs;
  const failing = vi.fn(writeSync).mockImplementationOnce((descriptor) => {
    writeSync(descriptor, 'sec', first().length);
    throw new Error('disk quota exceeded');
  });
  replaceBuiltin('fs', { writeSync: failing });
  expect(() => spool.add(Buffer.from('second'))).toThrow(/cannot be written: disk quota/);
  const third = spool.add(Buffer.from('third'));
  expect([first(), third()].join()).toBe('first,third');
});

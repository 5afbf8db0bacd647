import { expect, it } from 'vitest';
import { ConfigText } from '../../../src/tools/pods/config-text.js';

const TEXT = 'user: anna\npassword: grün\n';

it('refuses a configuration in Latin-1, whose values would be misread', () => {
  expect(() => new ConfigText('a.yaml', Buffer.from(TEXT, 'latin1'))).toThrow(
    'a.yaml: line 2: invalid UTF-8; save the file as UTF-8',
  );
});

it.each(['utf8', 'utf16le'] as const)('reads a configuration in %s', (encoding) => {
  const bytes = Buffer.from(`\ufeff${TEXT}`, encoding);
  expect(new ConfigText('a.yaml', bytes).content).toEqual({ user: 'anna', password: 'grün' });
});

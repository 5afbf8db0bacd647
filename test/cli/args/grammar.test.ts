import { expect, it } from 'vitest';
import { valueFlag } from '../../../src/base/flags/declaration.js';
import { parseArguments } from '../../../src/cli/args/flag-set.js';
import { CONFIRM_FLAGS, chosenKeys, prefixFlag } from '../../../src/cli/args/grammar.js';
import { GLOBAL_FLAGS } from '../../../src/cli/catalog/global-flags.js';

const FLAGS = {
  ...GLOBAL_FLAGS,
  ...CONFIRM_FLAGS,
  prefix: prefixFlag(''),
  from: valueFlag('string', '', ''),
};
const keysOf = (line: string) => chosenKeys(parseArguments(FLAGS, line.split(' ')));

it.each([
  ['/a --prefix', '/a', true, []],
  ['/a --prefix --from=f', '/a', true, []],
  ['/a f --prefix -y', '/a', true, ['f']],
  ['--prefix -w json /a', '/a', true, []],
  ['/a --prefix -wjson', '/a', true, []],
  ['/a --from f', '/a', false, []],
  ['--prefix /a --from f', '/a', true, []],
  ['f --prefix /a', '/a', true, ['f']],
  ['f --prefix -web', '-web', true, ['f']],
  ['f --prefix --a', '--a', true, ['f']],
  ['f --prefix=--yes', '--yes', true, ['f']],
  ['f --prefix ', '', true, ['f']],
  ['f', '', true, ['f']],
])('finds the keys in "%s"', (line, key, isPrefix, rest) => {
  expect(keysOf(line)).toEqual({ key, isPrefix, rest });
});

it('does not take a missing prefix for all keys', () => {
  expect(() => keysOf('--from f --prefix --yes')).toThrow('--prefix needs a key');
  expect(() => keysOf('/a --prefix /b --prefix')).toThrow('twice');
});

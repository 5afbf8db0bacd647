import { execFileSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { argumentBytes } from '../../../src/cli/args/argument-bytes.js';
import { shellWord } from '../../../src/cli/args/shell-word.js';
import { LineError, splitLine } from '../../../src/cli/batch/split-line.js';

describe('splitLine', () => {
  it.each([
    '',
    '  put  a\tb ',
    `put 'a b' "c 'd'" e\\ f`,
    String.raw`put "a\"b\\c\n" 'x\n'`,
    `put a'b'"c"d ''`,
    'get a # comment',
    'get a#b "#c" #',
    'del a\u3000b c\u00a0d',
    String.raw`put a\#b \'`,
  ])('splits like a shell: %s', (line) => {
    const script = `f() { printf '%s\\0' "$@"; }; [ $# = 0 ] && set --; f ${line}\n`;
    const printed = execFileSync('/bin/sh', ['-c', script], { encoding: 'utf8' });
    // Without arguments, printf prints one empty word.
    const expected = line === '' ? [] : printed.split('\0').slice(0, -1);
    expect(splitLine(line)).toEqual(expected);
  });

  it('expands nothing', () => {
    expect(splitLine('put $HOME *; `id` && $(id) ~ {a,b}')).toEqual(
      'put $HOME *; `id` && $(id) ~ {a,b}'.split(' '),
    );
  });

  it('reads the shell words that the program itself prints', () => {
    for (const bytes of ['plain', "it's", 'two words', 'a\nb\t\x01', 'é', '\\', '#', '$x']) {
      expect(splitLine(`put ${shellWord(bytes)}`)).toEqual(['put', bytes]);
    }
    const [, binary = ''] = splitLine(String.raw`put $'\xff\x00\xc3\xa9'`);
    expect(argumentBytes(binary)).toEqual(Buffer.from([0xff, 0, 0xc3, 0xa9]));
  });

  it.each(['put "a', "put 'a", String.raw`put "a\"`, String.raw`put a\ `.trimEnd(), "put $'a"])(
    'refuses an unfinished line: %s',
    (line) => {
      expect(() => splitLine(line)).toThrow(LineError);
    },
  );
});

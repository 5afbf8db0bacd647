import { execFileSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { argumentBytes } from '../../../../src/base/argument-bytes.js';
import { shellWord } from '../../../../src/base/shell-word.js';
import { LineError, splitLine } from '../../../../src/cli/program/batch/split-line.js';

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

  it.each([
    ['del a >/dev/null', 'a redirection'],
    ['del a 2>&1', 'a redirection'],
    ['put a <file', 'a redirection'],
    ['txn <<EOF', 'a here-document'],
    ['del a|cat', 'a pipe'],
    ['del a ;', 'a list of commands'],
    ['del a && del b', 'a list of commands'],
    ['del a ||true', 'a list of commands'],
    ['del a &', 'in the background'],
    ['(del a)', 'a subshell'],
    ['del a $END', 'a variable'],
    ['del a $@', 'a variable'],
    ['del "$1" --prefix', 'also in double quotes'],
    ['put a "\\\\$(id)"', 'also in double quotes'],
    ['put a "`id`"', 'also in double quotes'],
    ['del a $(id)', 'the output of a command'],
    ['del a `id`', 'the output of a command'],
    ['put a $"b"', 'a translation'],
    ['del /app/*', 'a pattern'],
    ['del a?', 'a pattern'],
    ['del a[12]', 'a pattern'],
    ['del a/{b,"c"}', 'a list of words'],
    ['del a{1..3}', 'a list of words'],
    ['snapshot save ~/a.db', 'a home directory'],
    ['if false', 'is a shell keyword or builtin'],
    ['cd /tmp', 'is a shell keyword or builtin'],
    ['ETCDCTL_ENDPOINTS="other" etcdctl del a', 'does not set variables'],
    ['export A=1 B=2', 'does not set variables'],
    ['del a\rget', 'not CR'],
    ['# comment\rput a 1', 'not CR'],
  ])('refuses %j', (line, reason) => {
    expect(() => splitLine(line)).toThrow(reason);
  });

  it.each([
    String.raw`put '$HOME *; > ~' "a;b|c*{d,e}" \>\$x "\$x 5$" 5$`,
    'put a~b {} {a} a=b if ! [ ] } # > $x',
    'member add a --peer-urls=http://[::1]:2380 [::1]:2379 http://host/?a=1',
    String.raw`put $'\101\x41\q\'\\\E\?' {a\,b}`,
  ])('takes as text what bash takes as text: %s', (line) => {
    const printed = execFileSync('bash', ['-c', `printf '%s\\0' ${line}`], { encoding: 'utf8' });
    expect(splitLine(`${line}\r`)).toEqual(printed.split('\0').slice(0, -1));
  });

  it('refuses the zeros that a crash leaves, but not an escaped one', () => {
    expect(() => splitLine('put /a hal\0\0')).toThrow('zero bytes');
    expect(splitLine(String.raw`put /a $'\x00'`)).toEqual(['put', '/a', '\0']);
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

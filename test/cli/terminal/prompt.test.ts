import { PassThrough, Readable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { revealText } from '../../../src/base/flags/secret-flags.js';
import { askSecret, readLine } from '../../../src/cli/terminal/prompt.js';
import type { Terminal } from '../../../src/cli/terminal/terminal.js';

function terminalWith(stdin: Readable): { terminal: Terminal; said: () => string } {
  let said = '';
  const terminal: Terminal = {
    environment: {},
    stdin,
    errorIsTerminal: false,
    out: (content) => {
      said += content;
    },
    error: () => {
      throw new Error('nothing to say on stderr');
    },
  };
  return { terminal, said: () => said };
}

describe('a prompt', () => {
  it('reads one line and leaves the remaining input for the next prompt', async () => {
    const { terminal, said } = terminalWith(Readable.from(['one\r\n  two  \nthree']));
    expect(revealText(await askSecret(terminal, 'First: '))).toBe('one');
    expect(revealText(await askSecret(terminal, 'Second: '))).toBe('two');
    expect(revealText(await askSecret(terminal, 'Third: '))).toBe('three');
    expect(revealText(await askSecret(terminal, 'Fourth: '))).toBe('');
    expect(said()).toBe('First: \nSecond: \nThird: \nFourth: \n');
  });

  it('reads passwords from a file that PowerShell has written', async () => {
    const file = Buffer.from('\ufeffgrün\r\ntwo\r\n', 'utf16le');
    const { terminal } = terminalWith(Readable.from([file], { objectMode: false }));
    expect(revealText(await askSecret(terminal, ''))).toBe('grün');
    expect(revealText(await askSecret(terminal, ''))).toBe('two');
  });

  it.each(['gr\xfcn\n', 'gr\xfcn'])('refuses the password %j in Latin-1', async (line) => {
    const { terminal } = terminalWith(Readable.from([Buffer.from(line, 'latin1')]));
    await expect(askSecret(terminal, '')).rejects.toThrow('the input is not UTF-8');
  });

  it('waits for a line that arrives in parts', async () => {
    const stdin = new PassThrough();
    const line = readLine(stdin);
    stdin.write('pass');
    await nextTurn();
    stdin.write('w\xc3');
    await nextTurn();
    stdin.write(Buffer.from('ö\nrest'));
    expect(await line).toBe('passwÃö');
    expect(stdin.read()).toEqual(Buffer.from('rest'));
  });

  it('rejects a line that does not end', async () => {
    const endless = Readable.from(Array.from({ length: 40 }, () => Buffer.alloc(65_536, 'x')));
    await expect(readLine(endless)).rejects.toThrow('line too long');
  });

  it('fails if reading fails', async () => {
    const stdin = new PassThrough();
    const line = readLine(stdin);
    stdin.destroy(new Error('broken'));
    await expect(line).rejects.toThrow('broken');
  });
});

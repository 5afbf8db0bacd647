import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { SilenceNotice } from '../../../src/cli/terminal/silence-notice.js';
import { WIPE_LINE } from '../../../src/cli/terminal/status-line.js';

function start({ errorIsTerminal = true, outIsTerminal = true, isWanted = true } = {}) {
  let [screen, tick] = ['', (): void => {}];
  const write = (content: string | Uint8Array) => {
    screen += content;
  };
  const stdin = Object.assign(new Readable({ read() {} }), { isTTY: true });
  const terminal = {
    environment: {},
    stdin,
    errorIsTerminal,
    outIsTerminal,
    out: write,
    error: write,
  };
  const clock = {
    setPeriodic(_millis: number, callback: () => void) {
      tick = callback;
      return {
        cancel: () => {
          tick = () => {};
        },
      };
    },
  };
  const notice = new SilenceNotice(terminal, clock as never, () => isWanted);
  const after = (seconds: number): string => {
    for (let at = 0; at < seconds; at++) tick();
    return screen.replaceAll(WIPE_LINE, '<');
  };
  return { notice, after };
}

it('shows the seconds of a silent command, and erases them before its output', () => {
  const { notice, after } = start();
  expect(after(1)).toBe('');
  expect(after(2)).toBe('<working, 2 s<working, 3 s');
  notice.out('line\n');
  after(2);
  notice.end();
  expect(after(5)).toBe('<working, 2 s<working, 3 s<line\n<working, 5 s<');
});

it('stays away from questions, bars, typing, pipes and files', () => {
  for (const text of ['Sure? [y/N] ', `${WIPE_LINE}reading 10%`]) {
    const { notice, after } = start();
    notice.error(text);
    expect(after(5)).not.toContain('working');
  }
  const typing = start();
  typing.notice.stdin.on('readable', () => {});
  const piped = start({ outIsTerminal: false });
  piped.notice.out('line\n');
  for (const { after } of [
    typing,
    piped,
    start({ errorIsTerminal: false }),
    start({ isWanted: false }),
  ]) {
    expect(after(5)).not.toContain('working');
  }
});

import { expect, it } from 'vitest';
import { StatusLineWriter, WIPE_LINE } from '../../../src/cli/terminal/status-line.js';

function terminal(stdoutIsTTY: boolean) {
  let shown = '';
  const write = (content: string | Uint8Array): void => {
    shown += content.toString();
  };
  const writer = new StatusLineWriter({ isTTY: stdoutIsTTY, write }, { isTTY: true, write });
  return { writer, shown: () => shown };
}

it('overwrites the status line with other output, and writes the next status line below it', () => {
  const { writer, shown } = terminal(true);
  writer.error(`${WIPE_LINE}10%`);
  writer.error('a log line\n');
  writer.error('another\n');
  writer.error(`${WIPE_LINE}20%`);
  writer.out('result\n');
  writer.error(`${WIPE_LINE}30%`);
  writer.error(WIPE_LINE);
  writer.error('end\n');
  expect(shown().split(WIPE_LINE)).toEqual([
    '',
    '10%',
    'a log line\nanother\n',
    '20%',
    'result\n',
    '30%',
    'end\n',
  ]);
});

it('keeps the status line if stdout is not the terminal', () => {
  const { writer, shown } = terminal(false);
  writer.error(`${WIPE_LINE}10%`);
  writer.out('bytes');
  expect(shown()).toBe(`${WIPE_LINE}10%bytes`);
});

it('escapes the control characters of a message, but only on a terminal', () => {
  const { writer, shown } = terminal(true);
  writer.error(`${WIPE_LINE}reading a\x1b[41m`);
  writer.error('Warning:\tgrün\r\x9b\n');
  expect(shown()).toBe(`${WIPE_LINE}reading a\\x1b[41m${WIPE_LINE}Warning:\tgrün\\r\\u009b\n`);
  const written: unknown[] = [];
  const pipe = { write: (content: unknown) => written.push(content) };
  new StatusLineWriter(pipe, pipe).error('a\x1b[41m');
  expect(written).toEqual(['a\x1b[41m']);
});

import { constants } from 'node:buffer';
import { expect, it } from 'vitest';
import { joined } from '../../../../src/cli/output/output.js';
import { CapturedOutput, resultLine } from '../../../../src/cli/program/batch/batch-terminal.js';

it('keeps characters and base64 whole across its parts', () => {
  const output = new CapturedOutput();
  const [text, binary] = [
    '€"\u{1f600}\n'.repeat(300_000),
    Buffer.alloc(2_500_001, Buffer.of(0xff, 1, 2, 3, 4)),
  ];
  output.keep('stdout', text);
  output.keep('stderr', binary);
  const expected = {
    line: 1,
    stdout: text,
    stderr: binary.toString('base64'),
    stderrEncoding: 'base64',
  };
  expect(joined(resultLine({ line: 1 }, output))).toEqual(
    Buffer.from(`${JSON.stringify(expected)}\n`),
  );
});

it('may be longer than a string can be', () => {
  const output = new CapturedOutput();
  const zeros = Math.ceil(constants.MAX_STRING_LENGTH / '\\u0000'.length);
  output.keep('stdout', Buffer.alloc(zeros));
  let length = 0;
  for (const part of resultLine({ line: 1 }, output)) length += part.length;
  expect(length).toBe('{"line":1,"stdout":"","stderr":""}\n'.length + 6 * zeros);
});

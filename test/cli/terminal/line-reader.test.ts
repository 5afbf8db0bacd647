import { expect, it } from 'vitest';
import { LineReader } from '../../../src/cli/terminal/line-reader.js';

const BLOCK = Buffer.alloc(1024 * 1024, 'a');

async function* endless(): AsyncGenerator<Buffer> {
  for (;;) yield BLOCK;
}

it('joins the chunks of a line, and drops a last line that is not ended', async () => {
  const chunks = async function* () {
    yield* ['a', 'b\n\nc', '', 'd\ne'];
  };
  const reader = new LineReader(chunks());
  const lines = [];
  for (let count = 0; count < 5; count++) lines.push(await reader.readLine());
  expect(lines).toEqual(['ab', '', 'cd', undefined, undefined]);
});

it('refuses a line, or a value, that no request could carry', async () => {
  await expect(new LineReader(endless()).readLine()).rejects.toThrow('a line has more than');
  await expect(new LineReader(endless()).readRest()).rejects.toThrow('the input has more than');
});

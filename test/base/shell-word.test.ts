import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { shellWord } from '../../src/base/shell-word.js';

it.each([
  'plain-1.2/word',
  'two words',
  "it's",
  '$HOME `id` "x" \\ !',
  '',
  'line\nbreak\u001b[31m',
  "ü\u0085'\\",
])('%j is one word for bash', (text) => {
  const word = shellWord(text);
  expect(word).not.toMatch(/\p{Cc}/u);
  expect(execFileSync('bash', ['-c', `printf %s ${word}`], { encoding: 'utf8' })).toBe(text);
});

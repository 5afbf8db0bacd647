import { expect, it } from 'vitest';
import { ansiLine } from '../../../src/cli/top/terminal/ansi.js';
import { clipped, padded, spread, textWidth, wrapped } from '../../../src/cli/top/view/line.js';

it('counts the columns of wide and combining characters', () => {
  expect(['abc', '日本', 'e\u0301', '😀', 'ｱ', ''].map(textWidth)).toEqual([3, 4, 1, 2, 1, 0]);
});

it('fits texts to a width without cutting a wide character in half', () => {
  expect(clipped('日本語', 6)).toBe('日本語');
  expect(clipped('日本語', 5)).toBe('日本…');
  expect(clipped('日本語', 4)).toBe('日…');
  expect(padded('日本語', 4)).toBe('日… ');
  expect(padded('ab', 4)).toBe('ab  ');
  expect(padded('ab', -4)).toBe('  ab');
  expect(spread('a long title', 'end', 10)).toBe('a lon… end');
});

it('breaks long texts into lines', () => {
  expect(wrapped('', 3)).toEqual(['']);
  expect(wrapped('abcdefg', 3)).toEqual(['abc', 'def', 'g']);
  expect(wrapped('a日本語', 4)).toEqual(['a日', '本語']);
  // Wrapping continues after a character that is wider than the screen.
  expect(wrapped('日本', 1)).toEqual(['日', '本']);
  expect(wrapped('x'.repeat(1_000_000), 80)).toHaveLength(12_500);
});

it('writes no control characters, and no styles if colour is off', () => {
  const line = [{ text: 'a\x1b[31m\x07\u202e\u009bb', style: 'bad' as const }, { text: 'rest' }];
  expect(ansiLine(line, 80, false)).toBe('a\ufffd[31m\ufffd\ufffd\ufffdbrest');
  expect(ansiLine(line, 3, true)).toBe('\x1b[31ma\ufffd…\x1b[39m');
});

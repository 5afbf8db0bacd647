import { expect, it } from 'vitest';
import { suggestionsFor } from '../../src/base/suggestions.js';

it.each([
  ['wacth', ['watch']],
  ['MEMBR', ['member']],
  ['snap', ['snapshot']],
  ['smapshoot', ['snapshot']],
  ['smapshoots', []],
])('suggests for %s: %j', (word, expected) => {
  expect(suggestionsFor(word, ['member', 'snapshot', 'watch'])).toEqual(expected);
});

import { argumentBytes } from '../../../base/argument-bytes.js';
import { quoteGo } from '../../../base/go-format.js';

/**
 * Formats words like Go's `%q` (`["a" "b"]`) or `%#q`. `%#q` uses back quotes, unless the word
 * contains a back quote or a control character.
 */
export function quoteWords(words: readonly string[], quote: '"' | '`' = '"'): string {
  const quoted = words.map((word) =>
    quote === '`' && !/[`\p{Cc}]/u.test(word) ? `\`${word}\`` : quoteGo(argumentBytes(word)),
  );
  return `[${quoted.join(' ')}]`;
}

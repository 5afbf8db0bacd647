import { argumentBytes } from '../../base/argument-bytes.js';
import { quoteGo } from '../../base/go-format.js';

/**
 * Formats a list of words for an error message that must equal etcdctl's. With `"` the result is
 * that of Go's format `%q`: `["a" "b"]`. With a back quote it is that of `%#q`, which uses back
 * quotes unless a word contains a back quote or a control character.
 */
export function quoteWords(words: readonly string[], quote: '"' | '`' = '"'): string {
  const quoted = words.map((word) =>
    quote === '`' && !/[`\p{Cc}]/u.test(word) ? `\`${word}\`` : quoteGo(argumentBytes(word)),
  );
  return `[${quoted.join(' ')}]`;
}

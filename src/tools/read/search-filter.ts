import { CBOR_MAGIC } from '../decoding/cbor-value.js';
import { isSecretKey, PROTOBUF_MAGIC } from '../decoding/decode-value.js';
import { ENCRYPTION_MAGIC } from '../decoding/encrypted-value.js';
import { fieldNames } from '../decoding/schema.js';
import type { BytesFilter } from '../sources/source.js';
import { escapedText } from './bounded-pattern.js';
import { requiredLiterals } from './pattern-literals.js';

/*
 * Rules out keys and values by their stored bytes, because decoding takes most of a search's time. It
 * lets pass whatever `search-keys.ts` might match or count as not searched.
 *
 * A key or a plain value must contain the pattern's literals, or have an escape of JSON. A Kubernetes object is searched as lines
 * such as `spec.ports[0].name: web`, which are not stored. But a *word*, a part of a literal without the
 * punctuation of these lines, lies within one name or value. That is copied from the bytes, unless the
 * decoder makes it up: a number, a name from the schema, base64, or what an escape stands for.
 */

/** The punctuation of the lines, and the characters that JSON always escapes. */
const BETWEEN_WORDS = /[.:[\]{} "\\]/;
/** What indenting JSON, or writing an object as YAML, may put between its words. */
const LAYOUT = /[-\s,:'"|>\\[\]{}]+/;
/** May be a part of a number, a time or a duration. */
const NUMERIC = /^[-+\deTZhmns]*$/i;
const KEYWORDS = 'true false null';
/** Captures all but the last character, whose bits may include the padding. */
const BASE64_WORD = /^(?:([a-z\d+/]*)[a-z\d+/])?=*$/i;
/** An escape that stands for a character of a word. */
const WORD_ESCAPE = /\\u00[2-7]|\\\//;
/** Such an escape, or a sign of fields that are stored in base64. */
const OPAQUE_JSON = /\\u00[2-7]|\\\/|Secret|binaryData/;
/** Protobuf can hold JSON: in a field, or as the whole object. */
const OPAQUE_PROTOBUF = /\\u00[2-7]|\\\/|application\/json/;
const [PROTOBUF, CBOR, ENCRYPTED] = [PROTOBUF_MAGIC, CBOR_MAGIC, ENCRYPTION_MAGIC].map((magic) =>
  magic.toString('latin1'),
) as [string, string, string];

/** Tests bytes, of which `text` has one character for each. */
type Test = (text: string, bytes: Buffer) => boolean;

export interface FilterOptions {
  readonly searchesKeys: boolean;
  /** Whether every Secret must pass, so that it can be counted. */
  readonly keepsSecrets: boolean;
  /** Whether a value must pass if it might match in another layout. */
  readonly ignoresLayout?: boolean | undefined;
}

/** Returns a test that passes the text of each value that might match in another layout. */
export function layoutFilter(pattern: RegExp): (text: string) => boolean {
  const alternatives = withoutLayout(requiredLiterals(pattern)).map((words) =>
    words.map((word) => finderOf(word, pattern)),
  );
  return (text) => alternatives.some((words) => words.every((word) => word.test(text)));
}

function withoutLayout(alternatives: readonly string[][]): string[][] {
  return alternatives.map((all) => all.flatMap((literal) => literal.split(LAYOUT)).filter(Boolean));
}

function finderOf(literal: string, { ignoreCase }: RegExp): RegExp {
  return new RegExp(escapedText(literal), ignoreCase ? 'i' : '');
}

/** Returns undefined if nothing can be ruled out for a pattern. */
export function searchFilter(
  pattern: RegExp,
  { searchesKeys, keepsSecrets, ignoresLayout }: FilterOptions,
): BytesFilter | undefined {
  const required = requiredLiterals(pattern);
  const alternatives = ignoresLayout ? withoutLayout(required) : required;
  if (alternatives.some(({ length }) => length === 0)) return undefined;
  const finder = (literal: string): RegExp => finderOf(literal, pattern);
  const contains = (literal: string): Test => {
    const expression = finder(literal);
    return (text) => expression.test(text);
  };
  const containsOrEncodes = (word: string): Test => {
    const [isInText, base64] = [contains(word), BASE64_WORD.exec(word)];
    if (base64 === null) return isInText;
    const expression = finder(base64[1] ?? '');
    // A field may begin at any byte, and base64 encodes three at a time.
    return (text, bytes) =>
      isInText(text, bytes) ||
      [0, 1, 2].some((at) => expression.test(bytes.toString('base64', at)));
  };
  const wordsOutside = (madeUp: string): string[][] =>
    alternatives.map((literals) =>
      literals
        .flatMap((literal) => literal.split(BETWEEN_WORDS))
        .filter((word) => !NUMERIC.test(word) && !finder(word).test(madeUp)),
    );
  const inPlain = anyOf(alternatives, contains);
  const inJson = anyOf(wordsOutside(KEYWORDS), contains);
  let inProtobuf: Test | undefined;
  return (key, value) => {
    if (searchesKeys && inPlain(key.toString('latin1'), key)) return true;
    const text = value.toString('latin1');
    if (keepsSecrets && (isSecretKey(key) || text.includes('Secret'))) return true;
    if (text.startsWith('{')) return inJson(text, value) || OPAQUE_JSON.test(text);
    if (!text.startsWith(PROTOBUF)) {
      if (text.startsWith(ENCRYPTED) || text.startsWith(CBOR) || inPlain(text, value)) return true;
      return text.includes('\\') && (inJson(text, value) || WORD_ESCAPE.test(text));
    }
    inProtobuf ??= anyOf(
      wordsOutside(`${KEYWORDS} kind apiVersion ${fieldNames()}`),
      containsOrEncodes,
    );
    return inProtobuf(text, value) || OPAQUE_PROTOBUF.test(text);
  };
}

/** Returns a test that passes if those of all texts of one alternative do. */
function anyOf(alternatives: readonly string[][], testOf: (text: string) => Test): Test {
  // The longest text is the likeliest to be missing.
  const tests = alternatives.map((all) => all.toSorted((a, b) => b.length - a.length).map(testOf));
  return (text, bytes) => tests.some((all) => all.every((test) => test(text, bytes)));
}

/*
 * JSON may store a text in other characters than people type: Go writes `&` as `\u0026`, Python `ü`
 * as `\u00fc`, and PHP `/` as `\/`. Searches therefore also look at a value with its escapes
 * resolved. The value is not parsed, because JSON is often only a part of it, such as a field of a
 * Kubernetes object. Instead, every escape counts that follows a double quote in its line.
 */

/** JSON within a string of JSON has its escapes escaped again. This many levels are resolved. */
const MAX_LEVELS = 4;
const FROM_QUOTE = /"[^\n]*/g;
const ESCAPE = /\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g;
/** The characters that have an escape of their own, apart from `/`. */
const SHORT_ESCAPED = Buffer.from('"\\\b\f\n\r\t');

/** Yields a text with one more level of escapes resolved each time; nothing if it has none. */
export function* unescapedForms(stored: string): Generator<string> {
  for (let level = 0, text = stored; level < MAX_LEVELS && text.includes('\\'); level++) {
    const resolved = text.replace(FROM_QUOTE, (rest) =>
      rest.replace(ESCAPE, (each) => JSON.parse(`"${each}"`)),
    );
    if (resolved === text) return;
    text = resolved;
    yield text;
  }
}

/** Whether a value contains some bytes, as they are or as JSON has escaped them. */
export function containsText(value: Buffer, wanted: Buffer): boolean {
  if (value.includes(wanted)) return true;
  if (!mayHaveEscaped(value, wanted)) return false;
  return unescapedForms(value.toString()).some((text) => Buffer.from(text).includes(wanted));
}

/** A quick test that passes for any bytes that have a value for which {@link containsText} holds. */
export function mayContainText(bytes: Buffer, wanted: Buffer): boolean {
  return bytes.includes(wanted) || mayHaveEscaped(bytes, wanted);
}

function mayHaveEscaped(bytes: Buffer, wanted: Buffer): boolean {
  if (!bytes.includes('\\')) return false;
  const hasShortEscape = wanted.some((byte) => SHORT_ESCAPED.includes(byte));
  return hasShortEscape || bytes.includes('\\u') || bytes.includes('\\/');
}

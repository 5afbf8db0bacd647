import { isPlainObject, parseJson } from '../../base/plain-value.js';
import { unescapedText, withEscapes } from '../../base/shown-key.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from '../../tools/decoding/decode-value.js';
import { objectDocument, withoutBookkeeping } from '../../tools/decoding/object-document.js';
import { shownContent } from '../../tools/decoding/secret-value.js';
import { valueDiff } from '../output/value-diff.js';

/*
 * Turns values into the text that the page shows: YAML for Kubernetes objects, indented JSON, plain
 * text, or a hex dump. *Bookkeeping* is what Kubernetes adds to an object for itself, such as
 * `managedFields`; it is hidden unless the user asks.
 */

/** Deeper JSON is not indented further, so that its text stays small. */
const MAX_INDENT = 20;
/** JSON that would be longer than this with its indentation is shown as it is stored. */
const MAX_INDENTED_CHARACTERS = 8_000_000;
const DUMP_WIDTH = 16;

interface TextOptions extends DecodeOptions {
  readonly hidesBookkeeping?: boolean;
  /** Whether JSON is left as it is stored. */
  readonly keepsSpacing?: boolean;
}

/**
 * Returns a value as printable text. The contents of Secrets are hidden unless `options` say so.
 */
function valueText({ key, value }: KeyValue, options: TextOptions): string {
  const shown = shownContent(key, value, options);
  if (Buffer.isBuffer(shown)) {
    const text = unescapedText(shown);
    if (text === undefined) return hexDump(shown);
    return withEscapes(options.keepsSpacing ? text : indentedJson(text));
  }
  return objectDocument(options.hidesBookkeeping ? withoutBookkeeping(shown) : shown);
}

/** Returns the text in which a user may have seen what they search for. A hex dump is none. */
export function searchedText(keyValue: KeyValue, options: DecodeOptions): string | undefined {
  const shown = shownContent(keyValue.key, keyValue.value, options);
  if (!Buffer.isBuffer(shown)) return objectDocument(shown);
  const text = unescapedText(shown);
  return text && indentedJson(text);
}

/**
 * Indents JSON that is on one line. It works on the text, because parsing it and writing it again
 * would round large numbers and drop repeated names.
 */
function indentedJson(text: string): string {
  if (!/^[[{][^\n]*\n?$/.test(text) || parseJson(text) === undefined) return text;
  let depth = 0;
  const line = (change: number): string => {
    depth += change;
    return `\n${'  '.repeat(Math.min(depth, MAX_INDENT))}`;
  };
  const indented = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:\s]/g, (token) => {
    if (token === '{' || token === '[') return token + line(1);
    if (token === '}' || token === ']') return line(-1) + token;
    return token === ',' ? `,${line(0)}` : token === ':' ? ': ' : token.trim();
  });
  if (indented.length > MAX_INDENTED_CHARACTERS) return text;
  return text.endsWith('\n') ? `${indented}\n` : indented;
}

function hexDump(value: Buffer): string {
  const lines: string[] = [];
  for (let at = 0; at < value.length; at += DUMP_WIDTH) {
    const bytes = value.subarray(at, at + DUMP_WIDTH);
    const digits = bytes.toString('hex').replace(/.{4}/g, '$& ');
    const letters = bytes.toString('latin1').replace(/[^ -~]/g, '.');
    lines.push(`${digits.padEnd(2.5 * DUMP_WIDTH)} ${letters}`);
  }
  return lines.join('\n');
}

/** Returns the text of a value, and what the reader must know about it. */
export function shownValue(
  keyValue: KeyValue,
  options: TextOptions,
): { readonly text: string; readonly notes: readonly string[]; readonly hasBookkeeping: boolean } {
  const { key, value } = keyValue;
  const { metadata } = decodeValue(key, value, options)?.object ?? {};
  const hasBookkeeping = isPlainObject(metadata) && 'managedFields' in metadata;
  const hidesBookkeeping = hasBookkeeping && options.hidesBookkeeping === true;
  const text = valueText(keyValue, { ...options, hidesBookkeeping });
  return { text, notes: value.length === 0 ? ['The value is empty.'] : [], hasBookkeeping };
}

/** Returns the lines of a unified diff, and what it leaves out. */
export function shownDiff(
  before: KeyValue | undefined,
  after: KeyValue | undefined,
  options: TextOptions,
): { readonly diff: readonly string[]; readonly notes: readonly string[] } {
  const diff = valueDiff(
    before && valueText(before, options),
    after && valueText(after, { ...options, earlier: before?.value }),
  );
  if (diff.length > 0) return { diff, notes: [] };
  if (!options.keepsSpacing)
    return shownDiff(before, after, { ...options, hidesBookkeeping: false, keepsSpacing: true });
  const isSame = before && after && before.value.equals(after.value);
  return {
    diff,
    notes: [isSame ? 'The value is the same.' : 'The value changed in parts that are not shown.'],
  };
}

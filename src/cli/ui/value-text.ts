import { isPlainObject, parseJson } from '../../base/plain-value.js';
import { plainText } from '../../base/shown-key.js';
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

/** A value or a diff is cut off at these limits, because a browser becomes slow with more text. */
const MAX_LINES = 5000;
const MAX_CHARACTERS = 500_000;
/** Deeper JSON is not indented further, so that its text stays small. */
const MAX_INDENT = 20;
const DUMP_WIDTH = 16;
const CUT = 'Only the beginning is shown. etcdkit get and etcdkit history print all of it.';

interface TextOptions extends DecodeOptions {
  readonly hidesBookkeeping?: boolean;
}

/**
 * Returns a value as printable text. The contents of Secrets are hidden unless `options` say so.
 */
function valueText({ key, value }: KeyValue, options: TextOptions): string {
  const shown = shownContent(key, value, options);
  if (Buffer.isBuffer(shown)) {
    const text = plainText(shown) ?? withEscapedReturns(shown);
    return text === undefined ? hexDump(shown) : indentedJson(text);
  }
  return objectDocument(options.hidesBookkeeping ? withoutBookkeeping(shown) : shown);
}

/**
 * For a text with the line ends of Windows: returns it with each carriage return written as `\r`.
 * Returns undefined if the value is no text even then.
 */
function withEscapedReturns(value: Buffer): string | undefined {
  return plainText(Buffer.from(value.toString('latin1').replaceAll('\r', '\\r'), 'latin1'));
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
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:\s]/g, (token) => {
    if (token === '{' || token === '[') return token + line(1);
    if (token === '}' || token === ']') return line(-1) + token;
    return token === ',' ? `,${line(0)}` : token === ':' ? ': ' : token.trim();
  });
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

function bounded(lines: readonly string[]): { lines: string[]; notes: string[] } {
  const kept = lines.slice(0, MAX_LINES).join('\n');
  const isCut = lines.length > MAX_LINES || kept.length > MAX_CHARACTERS;
  return { lines: kept.slice(0, MAX_CHARACTERS).split('\n'), notes: isCut ? [CUT] : [] };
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
  const { lines, notes } = bounded(
    valueText(keyValue, { ...options, hidesBookkeeping }).split('\n'),
  );
  if (value.length === 0) notes.push('The value is empty.');
  return { text: lines.join('\n'), notes, hasBookkeeping };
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
  if (diff.length > 0) {
    const { lines, notes } = bounded(diff);
    return { diff: lines, notes };
  }
  if (options.hidesBookkeeping)
    return shownDiff(before, after, { ...options, hidesBookkeeping: false });
  const isSame = before && after && before.value.equals(after.value);
  return {
    diff,
    notes: [isSame ? 'The value is the same.' : 'The value changed in parts that are not shown.'],
  };
}

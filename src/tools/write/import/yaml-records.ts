import { isMap, isScalar, isSeq, LineCounter, parseDocument } from 'yaml';
import { type PlainValue, plainObject } from '../../../base/plain-value.js';
import { inLine, MAX_RECORD_LENGTH, RecordError } from './field-values.js';
import type { RecordDecoder, RecordWrite } from './record-decoder.js';

const DOCUMENT_START = /^---(?:\s|$)/;
/** Lines that may precede the start of the first document. */
const PREAMBLE = /^(?:[#%].*|\s*)$/;
/** A list or a plain map is read in parts of about this many characters. */
const PART_LENGTH = 128 * 1024;
/** The lines that begin an item of the outermost list, or a member of the outermost map. */
const LIST_ITEM = /^-(?:\s|$)/;
const MAP_MEMBER = /^(?:"[^"]*"|'[^']*'|[^\s"'#%&*!|>?:[{-].*?) *:(?:\s|$)/;
const RECORD_MEMBER = /^["']?(?:key|value|kvs|header|summary)["']? *:/i;

/**
 * Reads YAML documents, each with a record, a list of records or a plain map. Only one record, or
 * one part of a list or a map, is in memory at a time.
 * @throws RecordError
 */
export async function* yamlRecords(
  pieces: AsyncIterable<string>,
  decoder: RecordDecoder,
): AsyncGenerator<RecordWrite[]> {
  let document = '';
  let firstLine = 1;
  let lineNumber = 0;
  let isPreamble = true;
  let hasCopies = false;
  let rest = '';
  /** Matches the lines before which the document can be cut; null if there are none. */
  let partStart: RegExp | null | undefined;
  for await (const piece of pieces) {
    const lines = piece.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? '';
    const writes: RecordWrite[][] = [];
    for (const line of lines.map((each) => (each.endsWith('\r') ? each.slice(0, -1) : each))) {
      lineNumber++;
      const isStart = DOCUMENT_START.test(line);
      if (isStart) partStart = PREAMBLE.test(line.slice(3).trim()) ? undefined : null;
      else if (RECORD_MEMBER.test(line)) partStart = null;
      const isCut = document.length > PART_LENGTH && partStart?.test(line) === true;
      if (partStart === undefined && !isStart && !PREAMBLE.test(line)) {
        partStart = [LIST_ITEM, MAP_MEMBER].find((start) => start.test(line)) ?? null;
      }
      if ((isStart && !isPreamble) || isCut) {
        const decoded = decodeDocument(document, firstLine, decoder);
        hasCopies ||= decoded.some(({ isCopy }) => isCopy);
        writes.push(decoded);
        document = '';
        firstLine = lineNumber;
      }
      isPreamble &&= PREAMBLE.test(line);
      document += `${line}\n`;
    }
    if (document.length + rest.length > MAX_RECORD_LENGTH) {
      throw new RecordError(`line ${firstLine}: it is longer than ${MAX_RECORD_LENGTH} characters`);
    }
    yield writes.flat();
  }
  document += rest;
  inLine(firstLine, () => refuseCutOff(document, rest, hasCopies));
  // The output of `get` begins like this, and has nothing else to show a cut in its first value.
  if (rest.trim() !== '' && /^---\nkey: /.test(document) && !/^version: /m.test(document)) {
    decoder.doubt(lineNumber + 1, 'it has no line break; if get wrote the file, it is cut off');
  }
  yield decodeDocument(document, firstLine, decoder);
}

/**
 * YAML that is cut off is still YAML. But `get` writes the version after the value, and ends each
 * line, which people and their editors may not.
 * @param rest the text after the last newline
 * @param hasCopies whether `get` has written earlier documents
 */
function refuseCutOff(document: string, rest: string, hasCopies: boolean): void {
  if (/\r./.test(rest)) throw new RecordError('lines must end with LF or CRLF, not CR');
  const has = (name: string): boolean => new RegExp(`^${name}: \\S`, 'm').test(document);
  const isFromGet = hasCopies || (has('key') && has('create_revision'));
  if (isFromGet && has('key') && !has('version')) {
    throw new RecordError('the last key has no "version", so the file seems to be cut off');
  }
  if (
    isFromGet &&
    rest.trim() !== '' &&
    !/^(?:version: \d+|lease: "?-?[\da-f]{16}"?)\s*$/.test(rest)
  ) {
    throw new RecordError('the file seems to be cut off; if it is not, end it with a line break');
  }
}

function decodeDocument(text: string, firstLine: number, decoder: RecordDecoder): RecordWrite[] {
  const lineCounter = new LineCounter();
  const lineAt = (offset = 0): number => firstLine + lineCounter.linePos(offset).line - 1;
  // With this schema, every scalar is the text that was written: 007 and 1.10 stay as they are.
  const options = { schema: 'failsafe', lineCounter, prettyErrors: false, resolveKnownTags: false };
  const { contents, errors, warnings } = parseDocument(text, options);
  const [fault] = [...errors, ...warnings];
  if (fault !== undefined) {
    throw new RecordError(`line ${lineAt(fault.pos[0])}: it is not valid YAML: ${fault.message}`);
  }
  if (contents === null || (isScalar(contents) && contents.source === '')) return [];
  return (isSeq(contents) ? contents.items : [contents]).flatMap((node) =>
    inLine(lineAt(isMap(node) ? node.range?.[0] : 0), () => decoder.decode(plainValue(node))),
  );
}

function plainValue(node: unknown): PlainValue {
  if (isSeq(node)) return node.items.map(plainValue);
  if (isMap(node)) {
    return plainObject(node.items.map(({ key, value }) => [String(key), plainValue(value)]));
  }
  if (node === null) return null;
  if (!isScalar(node)) throw new RecordError('aliases are not supported');
  const text = String(node.value ?? '');
  return node.type === 'PLAIN' && /^(?:|~|null|Null|NULL)$/.test(text) ? null : text;
}

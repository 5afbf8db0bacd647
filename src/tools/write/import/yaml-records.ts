import { isMap, isScalar, isSeq, LineCounter } from 'yaml';
import { parseYaml } from '../../../base/bounded-yaml.js';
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
/** Matches a field of a record or a response. A document that has one must be parsed whole. */
const RECORD_MEMBER = /^["']?(?:key|value|kvs|header|summary)["']? *:/i;
/** Replacements for those messages of the parser that quote the text, which may be a secret. */
const QUOTING_FAULTS: ReadonlyMap<string, string> = new Map([
  ['BAD_DIRECTIVE', 'a directive is not supported'],
  ['BAD_DQ_ESCAPE', 'an escape sequence is invalid'],
  ['TAG_RESOLVE_FAILED', 'tags are not supported; put a text that begins with ! in quotes'],
  ['UNEXPECTED_TOKEN', 'unexpected text; a value may need quotes'],
]);

/**
 * Reads a YAML file for `import`: documents, each with a record, a list of records or a plain map
 * (an object whose names are the keys, such as `/app/color: green`). Only one record, or one part
 * of a list or a map, is in memory at a time.
 * @throws RecordError
 */
export async function* yamlRecords(
  chunks: AsyncIterable<string>,
  decoder: RecordDecoder,
): AsyncGenerator<RecordWrite[]> {
  const splitter = new DocumentSplitter();
  let hasCopies = false;
  /** The text after the last line break. */
  let rest = '';
  for await (const chunk of chunks) {
    const lines = chunk.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? '';
    const writes: RecordWrite[][] = [];
    for (const line of lines) {
      const ended = splitter.push(line.endsWith('\r') ? line.slice(0, -1) : line);
      if (ended === undefined) continue;
      const decoded = decodeDocument(ended.text, ended.firstLine, decoder);
      hasCopies ||= decoded.some(({ isCopy }) => isCopy);
      writes.push(decoded);
    }
    const { text, firstLine } = splitter.open;
    if (text.length + rest.length > MAX_RECORD_LENGTH) {
      throw new RecordError(`line ${firstLine}: it is longer than ${MAX_RECORD_LENGTH} characters`);
    }
    yield writes.flat();
  }
  const { firstLine } = splitter.open;
  const document = splitter.open.text + rest;
  inLine(firstLine, () => refuseCutOff(document, rest, hasCopies));
  // If the output of `get` is cut off within its first value, it looks like a hand-written record
  // without a last line break. The two cannot be told apart.
  if (rest.trim() !== '' && /^---\nkey: /.test(document) && !/^version: /m.test(document)) {
    throw new RecordError(
      `line ${splitter.lineCount + 1}: the file may be cut off; if it is not, end it with a line break`,
    );
  }
  yield decodeDocument(document, firstLine, decoder);
}

/** Whole lines of the file that can be parsed by themselves. */
interface Part {
  text: string;
  readonly firstLine: number;
}

/** Cuts the lines of a file into documents, and a long list or plain map into smaller ones. */
class DocumentSplitter {
  /** The part to which lines are being added. */
  open: Part = { text: '', firstLine: 1 };
  lineCount = 0;
  /** Whether the file has had only comments, directives and empty lines so far. */
  #isPreamble = true;
  /**
   * The pattern of the lines before which the document may be cut. It is `undecided` until the
   * first line with content shows whether the document is a list or a map.
   */
  #cutBefore: RegExp | 'undecided' | 'never' = 'undecided';

  /** Adds a line. If the line begins a new part, returns the part that has ended. */
  push(line: string): Part | undefined {
    this.lineCount++;
    const isStart = DOCUMENT_START.test(line);
    const endsPart = isStart ? this.#beginDocument(line) : this.#mayCutBefore(line);
    const ended = endsPart ? this.open : undefined;
    if (endsPart) this.open = { text: '', firstLine: this.lineCount };
    this.#isPreamble &&= PREAMBLE.test(line);
    this.open.text += `${line}\n`;
    return ended;
  }

  /** Handles a line with `---`, and returns whether it ends an earlier document. */
  #beginDocument(line: string): boolean {
    const hasContent = !PREAMBLE.test(line.slice(3).trim());
    this.#cutBefore = hasContent ? 'never' : 'undecided';
    return !this.#isPreamble;
  }

  /** Handles any other line, and returns whether the open part is long and can end before it. */
  #mayCutBefore(line: string): boolean {
    if (RECORD_MEMBER.test(line)) this.#cutBefore = 'never';
    if (this.#cutBefore instanceof RegExp) {
      return this.open.text.length > PART_LENGTH && this.#cutBefore.test(line);
    }
    if (this.#cutBefore === 'undecided' && !PREAMBLE.test(line)) {
      this.#cutBefore = [LIST_ITEM, MAP_MEMBER].find((start) => start.test(line)) ?? 'never';
    }
    return false;
  }
}

/**
 * Refuses an export of `get` that was cut off, for example by a full disk. The parser would not
 * notice, because YAML that is cut off is usually still valid. But `get` writes the field `version`
 * after each value, and ends every line with a line break, so the lack of either reveals the cut.
 * Hand-written files may lack both, and are not checked for this.
 * @param rest the text after the last line break
 * @param hasCopies whether `get` has written earlier documents of the file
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
  const options = { schema: 'failsafe', lineCounter, resolveKnownTags: false };
  const { contents, errors, warnings } = parseYaml(text, options);
  const [fault] = [...errors, ...warnings];
  if (fault !== undefined) {
    const reason = QUOTING_FAULTS.get(fault.code) ?? fault.message;
    throw new RecordError(`line ${lineAt(fault.pos[0])}: it is not valid YAML: ${reason}`);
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

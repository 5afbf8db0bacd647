import { readJson } from '../../../base/json-value.js';
import { isPlainObject, type PlainObject, type PlainValue } from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';
import { MAX_RECORD_LENGTH, RecordError } from './field-values.js';
import { faultOffset } from './json-fault.js';
import { isPlainMap } from './plain-map.js';
import { RecordDecoder, type RecordWrite } from './record-decoder.js';

/**
 * Reads JSON objects that follow each other, each on one line or on several, alone or as the items
 * of a list. Only one object is in memory at a time, of a response only one key, and of a
 * plain map only a part.
 * @throws RecordError
 */
export async function* jsonRecords(
  pieces: AsyncIterable<string>,
  decoder: RecordDecoder,
): AsyncGenerator<RecordWrite[]> {
  const splitter = new ObjectSplitter();
  for await (const piece of pieces) {
    yield [...splitter.push(piece)].flatMap((found) => decodeAt(found, decoder));
  }
  splitter.end();
}

/** @throws RecordError with the line of the fault, which may be far below the start of the object */
function decodeAt({ text, line, isItem }: JsonText, decoder: RecordDecoder): RecordWrite[] {
  try {
    return isItem ? [decoder.decodeItem(parsed(text))] : decodeRecord(text, decoder);
  } catch (error) {
    if (!(error instanceof RecordError)) throw error;
    const before = text.slice(0, faultOffset(text, error.member));
    throw new RecordError(`line ${line + before.split('\n').length - 1}: ${error.message}`);
  }
}

/** The characters that matter between objects, within an object, and within a string. */
const BETWEEN = /[^ \t\r\ufeff]/g;
const IN_OBJECT = /["{}\n]/g;
const IN_STRING = /["\\\n]/g;

/** What precedes the first key of a response, and what stands between two keys. */
const BEFORE_ITEMS = /"(?:prev_)?kvs"\s*:\s*\[\s*$/;
const BETWEEN_ITEMS = /^\s*,\s*$/;
/** {@link BEFORE_ITEMS} is searched in this many characters. */
const BEFORE_ITEMS_LENGTH = 256;

/** A plain map is read in parts of about this many characters. */
const MAP_PART_LENGTH = 1024 * 1024;

interface JsonText {
  readonly text: string;
  readonly line: number;
  /** Whether this is a key of a response. The response follows, with an empty list of keys. */
  readonly isItem: boolean;
}

/** Finds where objects begin and end. JSON.parse checks what is in them. */
class ObjectSplitter {
  #line = 1;
  /** The line in which the open object begins, and its text from earlier pieces. */
  #firstLine = 1;
  /** The line in which the open key of a response begins. */
  #partLine = 1;
  #text = '';
  #depth = 0;
  #isInString = false;
  /** Whether the last piece ended with the backslash of an escape. */
  #isEscaped = false;
  #isInList = false;
  /** The text of the open response before its keys. */
  #envelope = '';
  /** Whether the last object that began directly in the open one is a key of a response. */
  #isInItems = false;
  /** False once the open object is known to be no plain map. */
  #mayBeMap = true;

  *push(piece: string): Generator<JsonText> {
    let start = 0;
    let at = this.#isEscaped ? 1 : 0;
    for (;;) {
      const pattern = this.#isInString ? IN_STRING : this.#depth > 0 ? IN_OBJECT : BETWEEN;
      pattern.lastIndex = at;
      if (!pattern.test(piece)) break;
      at = pattern.lastIndex;
      const character = piece.charAt(at - 1);
      if (character === '\n') {
        if (this.#isInString) throw this.#fault('a string is not closed', this.#line);
        this.#line++;
      } else if (this.#depth === 0) {
        this.#between(character);
        start = at - 1;
      } else if (character === '\\') at++;
      else if (character === '"') {
        this.#isInString = !this.#isInString;
        if (!this.#isInString || this.#text.length < MAP_PART_LENGTH) continue;
        const text = this.#mapPart(piece.slice(start, at - 1));
        if (text === undefined) continue;
        yield { text, line: this.#firstLine, isItem: false };
        this.#firstLine = this.#line;
        this.#text = '{';
        start = at - 1;
      } else if (character === '{') {
        if (++this.#depth > 2) continue;
        this.#beginInner(this.#text + piece.slice(start, at - 1));
        start = at - 1;
      } else if (--this.#depth === 0) {
        const text = this.#withLinesOfItems(this.#text + piece.slice(start, at));
        yield { text, line: this.#firstLine, isItem: false };
        this.#text = '';
        this.#envelope = '';
        this.#isInItems = false;
        this.#mayBeMap = true;
      } else if (this.#depth === 1 && this.#isInItems) {
        yield { text: this.#text + piece.slice(start, at), line: this.#partLine, isItem: true };
        this.#text = '';
        start = at;
      }
    }
    this.#isEscaped = at > piece.length;
    if (this.#depth > 0) this.#text += piece.slice(start);
    if (this.#envelope.length + this.#text.length > MAX_RECORD_LENGTH) {
      throw this.#fault(`it is longer than ${MAX_RECORD_LENGTH} characters; use -w jsonl`);
    }
  }

  end(): void {
    if (this.#depth > 0) throw this.#fault('the file ends before the object does');
    if (this.#isInList) {
      throw new RecordError(`line ${this.#line}: the file ends before the list does`);
    }
  }

  /**
   * Returns the members so far as an object, if they are a plain map and the next name begins here.
   * @param latest the text of the current piece up to a string that begins
   */
  #mapPart(latest: string): string | undefined {
    if (!this.#mayBeMap || this.#depth > 1 || this.#envelope !== '') return undefined;
    const members = latest.trimEnd();
    if (!members.endsWith(',')) return undefined;
    const text = `${this.#text}${members.slice(0, -1)}}`;
    try {
      this.#mayBeMap = isPlainMap(JSON.parse(text));
    } catch {
      // The comma is within a list, or the object is damaged. Its end will show which.
      this.#mayBeMap = false;
    }
    return this.#mayBeMap ? text : undefined;
  }

  /** Returns the whole open object. Empty lines stand for the keys of a response. */
  #withLinesOfItems(end: string): string {
    if (this.#envelope === '') return end;
    const kept = (this.#envelope + end).split('\n').length - 1;
    return this.#envelope + '\n'.repeat(Math.max(0, this.#line - this.#firstLine - kept)) + end;
  }

  /** @param before the text since the last object that began directly in the open one, or its end */
  #beginInner(before: string): void {
    this.#text = '';
    this.#partLine = this.#line;
    if (this.#isInItems && BETWEEN_ITEMS.test(before)) return;
    // Without the key before it, the text would be valid.
    if (this.#isInItems && before.trim() === '') throw this.#fault('damaged JSON', this.#line);
    this.#envelope += before;
    this.#isInItems = BEFORE_ITEMS.test(before.slice(-BEFORE_ITEMS_LENGTH));
  }

  #between(character: string): void {
    this.#firstLine = this.#line;
    if (character === '{') this.#depth = 1;
    else if (character === (this.#isInList ? ']' : '[')) this.#isInList = !this.#isInList;
    else if (character !== ',' || !this.#isInList) {
      throw this.#fault(`it begins with ${JSON.stringify(character)}`);
    }
  }

  #fault(reason: string, line = this.#firstLine): RecordError {
    return new RecordError(`line ${line}: it is not a JSON object: ${reason}`);
  }
}

/** Matches a lease id that JSON.parse would round. */
const LONG_LEASE = /"lease"\s*:\s*-?\d{16}/;

/**
 * Decodes the text of a JSON object, such as a line that `get -w jsonl` wrote.
 * @param decoder the decoder of the file to which the object belongs
 * @throws RecordError
 */
export function decodeRecord(
  text: string,
  decoder: RecordDecoder = new RecordDecoder(),
): RecordWrite[] {
  const record = parsed(text);
  return decoder.decode(isPlainObject(record) ? withTextValues(record, text) : record);
}

function parsed(text: string): PlainValue {
  let record: PlainValue;
  try {
    record = JSON.parse(text);
  } catch {
    // The message of JSON.parse would repeat a part of the text, which may be a secret.
    const cause = /,\s*\}$/.test(text.slice(-256)) ? ', with a comma before its last "}"' : '';
    throw new RecordError(`it is not a JSON object: damaged JSON${cause}`);
  }
  return LONG_LEASE.test(text) ? (readJson(text)?.value ?? null) : record;
}

/** Matches a string, with the colon that makes it a name, and a number or a boolean. */
const SCALAR = /"[^"\\]*(?:\\.[^"\\]*)*"(\s*:)?|(-?\d[\d.eE+-]*|true|false)/g;

/**
 * Turns values that are numbers or booleans into the text that was written, so that 1.10 and a
 * number of twenty digits stay as they are.
 * @throws RecordError if a plain map has a key twice, of which JSON.parse would keep the last
 */
function withTextValues(record: PlainObject, text: string): PlainObject {
  const isMap = isPlainMap(record);
  if (!isMap && !['number', 'bigint', 'boolean'].includes(typeof record.value)) return record;
  const names = new Set<string>();
  let twice: string | undefined;
  const quoted = text.replace(SCALAR, (whole, colon?: string, bare?: string) => {
    if (bare !== undefined) return `"${bare}"`;
    const name: string | undefined = colon && JSON.parse(whole.slice(0, -colon.length));
    if (name !== undefined && names.size === names.add(name).size) twice ??= name;
    return whole;
  });
  const written: PlainObject = JSON.parse(quoted);
  if (!isMap) return { ...record, value: written.value ?? null };
  const isFlat = Object.values(written).every(
    (value) => value === null || typeof value === 'string',
  );
  if (isFlat && twice !== undefined)
    throw new RecordError(`${shownText(twice)} occurs twice`, twice);
  return written;
}

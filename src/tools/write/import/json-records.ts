import { readJson } from '../../../base/json-value.js';
import {
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainObject,
} from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';
import { MAX_RECORD_LENGTH, RecordError } from './field-values.js';
import { faultOffset, membersIn } from './json-members.js';
import { isPlainMap } from './plain-map.js';
import { RecordDecoder, type RecordWrite } from './record-decoder.js';

/**
 * Reads a JSON file for `import`: objects that follow each other, each on one line or on several,
 * alone or as the items of a list. The file may be larger than memory. So it is parsed one object
 * at a time, a response of etcd one key at a time, and a large plain map (an object whose names are
 * the keys, such as `{"/app/color": "green"}`) in parts.
 * @throws RecordError
 */
export async function* jsonRecords(
  chunks: AsyncIterable<string>,
  decoder: RecordDecoder,
): AsyncGenerator<RecordWrite[]> {
  const splitter = new ObjectSplitter();
  for await (const chunk of chunks) {
    yield [...splitter.push(chunk)].flatMap((found) => decodeAt(found, decoder));
  }
  splitter.end();
}

/**
 * @throws RecordError with the line of the fault, which may be far below the start of the object
 */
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
  /**
   * Whether this is one key from the `kvs` of a response. The response itself follows after its
   * last key, with an empty list.
   */
  readonly isItem: boolean;
}

/**
 * Cuts a stream of text into JSON objects that are small enough for `JSON.parse`. It only tracks
 * strings and braces, and leaves all other checks of the syntax to `JSON.parse`. No
 * library does this: `jsonc-parser` needs the whole text, and `@streamparser/json` takes three times
 * the CPU time of both steps together.
 *
 * A response such as `{"header":{},"kvs":[{A},{B}],"count":2}` yields the items `{A}` and `{B}`,
 * and then `{"header":{},"kvs":[],"count":2}`.
 */
class ObjectSplitter {
  #line = 1;
  /** The line in which the open outermost object begins. */
  #firstLine = 1;
  /** The line in which the open key of a response begins. */
  #partLine = 1;
  /** The text from earlier chunks that is neither yielded nor in {@link #envelope}. */
  #text = '';
  /** Number of open braces. */
  #depth = 0;
  #isInString = false;
  /** Whether the last chunk ended with the backslash of an escape. */
  #isEscaped = false;
  /** Whether the outermost objects are the items of a list that is still open. */
  #isInList = false;
  /** The text of the open outermost object up to its latest inner object, without yielded keys. */
  #envelope = '';
  /** Whether the latest inner object is a key of a response. */
  #isInItems = false;
  /** False once the open object is known to be no plain map. */
  #mayBeMap = true;

  *push(chunk: string): Generator<JsonText> {
    // Where the text begins that has not been yielded or stored yet.
    let start = 0;
    let at = this.#isEscaped ? 1 : 0;
    for (;;) {
      const pattern = this.#isInString ? IN_STRING : this.#depth > 0 ? IN_OBJECT : BETWEEN;
      pattern.lastIndex = at;
      if (!pattern.test(chunk)) break;
      at = pattern.lastIndex;
      const character = chunk.charAt(at - 1);
      if (character === '\n') {
        if (this.#isInString) throw this.#fault('a string is not closed', this.#line);
        this.#line++;
      } else if (this.#depth === 0) {
        this.#between(character);
        start = at - 1;
      } else if (character === '\\') {
        // Skip the escaped character, which may be a quote.
        at++;
      } else if (character === '"') {
        this.#isInString = !this.#isInString;
        if (!this.#isInString || this.#text.length < MAP_PART_LENGTH) continue;
        // A string begins in a long object. If that is a plain map, it can be cut here.
        const text = this.#mapPart(chunk.slice(start, at - 1));
        if (text === undefined) continue;
        yield { text, line: this.#firstLine, isItem: false };
        this.#firstLine = this.#line;
        this.#text = '{';
        start = at - 1;
      } else if (character === '{') {
        if (++this.#depth > 2) continue;
        this.#beginInner(this.#text + chunk.slice(start, at - 1));
        start = at - 1;
      } else if (--this.#depth === 0) {
        // The character can only be a closing brace here, and it ends the outermost object.
        const text = this.#withLinesOfItems(this.#text + chunk.slice(start, at));
        yield { text, line: this.#firstLine, isItem: false };
        this.#text = '';
        this.#envelope = '';
        this.#isInItems = false;
        this.#mayBeMap = true;
      } else if (this.#depth === 1 && this.#isInItems) {
        // The brace ends a key of a response.
        yield { text: this.#text + chunk.slice(start, at), line: this.#partLine, isItem: true };
        this.#text = '';
        start = at;
      }
    }
    this.#isEscaped = at > chunk.length;
    if (this.#depth > 0) this.#text += chunk.slice(start);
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
   * Cuts a part off a long plain map: returns the members that were read so far as the text of a
   * JSON object. Returns undefined if the object is not a plain map, or if the string that begins
   * is not the name of its next member.
   * @param latest the text of the current chunk up to a string that begins
   */
  #mapPart(latest: string): string | undefined {
    if (!this.#mayBeMap || this.#depth > 1 || this.#envelope !== '') return undefined;
    const members = latest.trimEnd();
    if (!members.endsWith(',')) return undefined;
    const text = `${this.#text}${members.slice(0, -1)}}`;
    try {
      this.#mayBeMap = isPlainMap(JSON.parse(text));
    } catch {
      // The comma is within a list, or the object is damaged. It is not cut then, and `JSON.parse`
      // judges it once it has been read whole.
      this.#mayBeMap = false;
    }
    return this.#mayBeMap ? text : undefined;
  }

  /**
   * Returns the whole outermost object. Empty lines replace the keys that were yielded, so that an
   * error in the rest of a response gets the right line number.
   */
  #withLinesOfItems(end: string): string {
    if (this.#envelope === '') return end;
    const kept = (this.#envelope + end).split('\n').length - 1;
    return this.#envelope + '\n'.repeat(Math.max(0, this.#line - this.#firstLine - kept)) + end;
  }

  /**
   * Notes that an object begins directly inside the outermost one.
   * @param before the text since the end of the last key of a response, or else since the start of
   *   the last inner object or of the outermost object
   */
  #beginInner(before: string): void {
    this.#text = '';
    this.#partLine = this.#line;
    if (this.#isInItems && BETWEEN_ITEMS.test(before)) return;
    // The comma between two keys is missing. `JSON.parse` would not notice, because it never gets
    // the two keys together.
    if (this.#isInItems && before.trim() === '') throw this.#fault('damaged JSON', this.#line);
    this.#envelope += before;
    this.#isInItems = BEFORE_ITEMS.test(before.slice(-BEFORE_ITEMS_LENGTH));
  }

  /** Handles a character outside all objects. */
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
  if (!LONG_LEASE.test(text)) return record;
  const { value = null, fault } = readJson(text) ?? {};
  // The syntax is right, so the fault is the depth.
  if (fault !== undefined) throw new RecordError(`it has ${fault.reason}`);
  return value;
}

/**
 * Turns values that are numbers or booleans into the text that was written, so that 1.10 and a
 * number of twenty digits stay as they are.
 * @throws RecordError if a plain map has a key twice, of which JSON.parse would keep the last
 */
function withTextValues(record: PlainObject, text: string): PlainObject {
  const isMap = isPlainMap(record);
  if (!isMap && !['number', 'bigint', 'boolean'].includes(typeof record.value)) return record;
  const members = membersIn(text);
  if (!isMap) {
    return { ...record, value: members.findLast(({ name }) => name === 'value')?.written ?? null };
  }
  const names = new Set<string>();
  for (const { name } of members) {
    if (names.has(name)) throw new RecordError(`${shownText(name)} occurs twice`, name);
    names.add(name);
  }
  return plainObject(members.map(({ name, written }) => [name, written ?? record[name] ?? null]));
}

import { readJson } from '../../base/json-value.js';
import type { PlainValue } from '../../base/plain-value.js';
import { inLine, MAX_RECORD_LENGTH, RecordError } from './field-values.js';
import { RecordDecoder, type RecordWrite } from './record-decoder.js';

/**
 * Reads JSON objects that follow each other, each on one line or on several, alone or as the items
 * of a list. Only one object is in memory at a time.
 * @throws RecordError
 */
export async function* jsonRecords(
  pieces: AsyncIterable<string>,
  decoder: RecordDecoder,
): AsyncGenerator<RecordWrite[]> {
  const splitter = new ObjectSplitter();
  for await (const piece of pieces) {
    yield [...splitter.push(piece)].flatMap(({ text, line }) =>
      inLine(line, () => decodeRecord(text, decoder)),
    );
  }
  splitter.end();
}

/** The characters that matter between objects, within an object, and within a string. */
const BETWEEN = /[^ \t\r\ufeff]/g;
const IN_OBJECT = /["{}\n]/g;
const IN_STRING = /["\\\n]/g;

/** Finds where objects begin and end. JSON.parse checks what is in them. */
class ObjectSplitter {
  #line = 1;
  /** The line in which the open object begins, and its text from earlier pieces. */
  #firstLine = 1;
  #text = '';
  #depth = 0;
  #isInString = false;
  /** Whether the last piece ended with the backslash of an escape. */
  #isEscaped = false;
  #isInList = false;

  *push(piece: string): Generator<{ text: string; line: number }> {
    let start = 0;
    let at = this.#isEscaped ? 1 : 0;
    for (;;) {
      const pattern = this.#isInString ? IN_STRING : this.#depth > 0 ? IN_OBJECT : BETWEEN;
      pattern.lastIndex = at;
      if (!pattern.test(piece)) break;
      at = pattern.lastIndex;
      const character = piece.charAt(at - 1);
      if (character === '\n') {
        if (this.#isInString) throw this.#fault('a string is not closed');
        this.#line++;
      } else if (this.#depth === 0) {
        this.#between(character);
        start = at - 1;
      } else if (character === '\\') at++;
      else if (character === '"') this.#isInString = !this.#isInString;
      else if (character === '{') this.#depth++;
      else if (--this.#depth === 0) {
        yield { text: this.#text + piece.slice(start, at), line: this.#firstLine };
        this.#text = '';
      }
    }
    this.#isEscaped = at > piece.length;
    if (this.#depth > 0) this.#text += piece.slice(start);
    if (this.#text.length > MAX_RECORD_LENGTH) {
      throw this.#fault(`it is longer than ${MAX_RECORD_LENGTH} characters; use -w jsonl`);
    }
  }

  end(): void {
    if (this.#depth > 0) throw this.#fault('the file ends before the object does');
    if (this.#isInList) {
      throw new RecordError(`line ${this.#line}: the file ends before the list does`);
    }
  }

  #between(character: string): void {
    this.#firstLine = this.#line;
    if (character === '{') this.#depth = 1;
    else if (character === (this.#isInList ? ']' : '[')) this.#isInList = !this.#isInList;
    else if (character !== ',' || !this.#isInList) {
      throw this.#fault(`it begins with ${JSON.stringify(character)}`);
    }
  }

  #fault(reason: string): RecordError {
    return new RecordError(`line ${this.#firstLine}: it is not a JSON object: ${reason}`);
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
  let record: PlainValue;
  try {
    record = JSON.parse(text);
  } catch {
    // The message of JSON.parse would repeat a part of the text, which may be a secret.
    throw new RecordError('it is not a JSON object: damaged JSON');
  }
  return decoder.decode(LONG_LEASE.test(text) ? (readJson(text)?.value ?? null) : record);
}

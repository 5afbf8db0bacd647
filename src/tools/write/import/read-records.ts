import { decodeTextStream } from '../../../base/decode-text.js';
import { RecordError } from './field-values.js';
import { jsonRecords } from './json-records.js';
import { RecordDecoder, type RecordOptions, type RecordWrite } from './record-decoder.js';

/** Number of characters from which the format is recognized. */
const HEAD_LENGTH = 4096;
const JSON_START = /^\s*(?:[{[]|$)/;
/** A file is YAML if it begins with a comment, `---`, `%YAML`, a list item, or `name:`. */
const YAML_START = /^\s*(?:---|#|%YAML|- |(?:"[^"\n]*"|[^\s"][^,;\t\r\n]*?) *:(?:\s|$))/;

/**
 * Reads a file of keys for `import`, and yields their writes. The format (JSON, YAML or CSV) is
 * recognized from the start of the file. Some faults show only at the end, so a caller that must
 * write all or nothing reads the file twice.
 * @throws RecordError, TextError
 */
export async function* readRecords(
  chunks: AsyncIterable<Buffer | string>,
  options: RecordOptions = {},
): AsyncGenerator<RecordWrite[]> {
  const stream = withoutZeros(decodeTextStream(withoutDatabases(chunks)));
  try {
    let head = '';
    while (head.length < HEAD_LENGTH) {
      const next = await stream.next();
      if (next.done === true) break;
      head += next.value;
    }
    const decoder = new RecordDecoder(options);
    const textChunks = (async function* () {
      yield head;
      yield* stream;
    })();
    let count = 0;
    for await (const writes of await recordsOf(textChunks, decoder, head)) {
      count += writes.length;
      yield writes;
    }
    decoder.end();
    // An empty input usually comes from an export that has failed.
    if (count === 0 && !decoder.isWholeAnswer)
      throw new RecordError(head.trim() === '' ? 'the input is empty' : 'the input has no keys');
  } finally {
    await stream.return(undefined);
  }
}

async function recordsOf(
  chunks: AsyncIterable<string>,
  decoder: RecordDecoder,
  head: string,
): Promise<AsyncIterable<RecordWrite[]>> {
  if (JSON_START.test(head)) return jsonRecords(chunks, decoder);
  refuseWrapping(head);
  if (YAML_START.test(head))
    return (await import('./yaml-records.js')).yamlRecords(chunks, decoder);
  return (await import('./csv-records.js')).csvRecords(chunks, decoder, head);
}

/** Matches the heading of a table that has the columns `key` and `value`, in any order. */
const HEADING =
  /^(?=(?:.*[,;\t] ?)?"?key"?(?:[,;\t]|$))(?=(?:.*[,;\t] ?)?"?value"?(?:[,;\t]|$))\S/i;

/**
 * Refuses a file that has something before its data, with an error that says what to remove: a
 * Markdown fence, a comment, or a title above a table. Pasted and exported files often have these.
 */
function refuseWrapping(head: string): void {
  const lines = head.split(/\r\n?|\n/);
  const first = lines.findIndex((line) => !/^(?:[\s,;]*|sep=.)$/i.test(line));
  const start = lines[first]?.trim() ?? '';
  const refusal = (reason: string) => new RecordError(`line ${first + 1}: ${reason}`);
  if (start.startsWith('```')) throw refusal('remove the lines with ``` around the data');
  if (/^\/[/*] /.test(start)) throw refusal('JSON has no comments');
  const heading = lines.findIndex((line) => HEADING.test(line));
  if (heading > first && !/: |^[#-]/.test(lines[heading] ?? '') && !/\bkey\b/i.test(start)) {
    throw refusal(`a table begins with its heading; remove what is above line ${heading + 1}`);
  }
}

/**
 * Passes the text on, but refuses zero bytes. A crash or an interrupted copy leaves them in place of
 * data, and the parsers of YAML and CSV would take them for a part of a value.
 */
async function* withoutZeros(chunks: AsyncIterable<string>): AsyncGenerator<string> {
  let line = 1;
  for await (const chunk of chunks) {
    const zero = chunk.indexOf('\0');
    const end = zero < 0 ? chunk.length : zero;
    for (let at = chunk.indexOf('\n'); at >= 0 && at < end; at = chunk.indexOf('\n', at + 1))
      line++;
    if (zero >= 0) {
      throw new RecordError(
        `line ${line}: it has zero bytes, so the file seems to be damaged; a binary value must be encoded, such as in base64`,
      );
    }
    yield chunk;
  }
}

/** The first bytes of a database, and of gzip, zip, zstd and age, in hexadecimal. */
const BINARY_START = /^(?:0{16}|1f8b|504b0304|28b52ffd|6167652d656e6372)/;

/**
 * Passes the chunks on, but refuses a snapshot or a backup. The text decoder would refuse it too,
 * but with the misleading advice to save it as UTF-8.
 */
async function* withoutDatabases(
  chunks: AsyncIterable<Buffer | string>,
): AsyncGenerator<Buffer | string> {
  let isFirst = true;
  for await (const chunk of chunks) {
    if (isFirst && typeof chunk !== 'string' && BINARY_START.test(chunk.toString('hex', 0, 8))) {
      throw new RecordError(
        'it is a database or an archive, not text; "undelete --from" reads keys from a snapshot or a backup',
      );
    }
    isFirst = false;
    yield chunk;
  }
}

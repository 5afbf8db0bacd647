import { decodeTextStream } from '../../base/decode-text.js';
import { jsonRecords } from './json-records.js';
import { RecordDecoder, type RecordOptions, type RecordWrite } from './record-decoder.js';

/** Number of characters from which the format is recognized. */
const HEAD_LENGTH = 4096;
const JSON_START = /^\s*(?:[{[]|$)/;
const YAML_START = /^\s*(?:---|#|%YAML|- |"?\w+"?:\s)/;

/**
 * Reads a file of keys in JSON, YAML or CSV, and yields their writes. Some faults show only at the
 * end, so a caller that must not write a part reads the file twice.
 * @throws RecordError, TextError
 */
export async function* readRecords(
  chunks: AsyncIterable<Buffer | string>,
  options: RecordOptions = {},
): AsyncGenerator<RecordWrite[]> {
  const stream = decodeTextStream(chunks);
  try {
    let head = '';
    while (head.length < HEAD_LENGTH) {
      const next = await stream.next();
      if (next.done === true) break;
      head += next.value;
    }
    const decoder = new RecordDecoder(options);
    const pieces = (async function* () {
      yield head;
      yield* stream;
    })();
    if (JSON_START.test(head)) yield* jsonRecords(pieces, decoder);
    else if (YAML_START.test(head)) {
      yield* (await import('./yaml-records.js')).yamlRecords(pieces, decoder);
    } else yield* (await import('./csv-records.js')).csvRecords(pieces, decoder, head);
    decoder.end();
  } finally {
    await stream.return(undefined);
  }
}

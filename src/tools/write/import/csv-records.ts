import { Readable } from 'node:stream';
import { CsvError, parse } from 'csv-parse';
import { counted } from '../../../base/counted.js';
import { unprotectedText } from '../../../base/csv.js';
import { plainObject } from '../../../base/plain-value.js';
import { inLine, MAX_RECORD_LENGTH, RecordError } from './field-values.js';
import { COUNT_ONLY, type RecordDecoder, type RecordWrite } from './record-decoder.js';

/** Number of rows that are passed on together. */
const BATCH_ROWS = 100;
/** An optional first line, such as `sep=;`, that tells Excel the separator. */
const SEPARATOR_LINE = /^sep=(.)\r?\n/i;
const UNKNOWN_FORMAT =
  'it is not a JSON object as "get -w jsonl" prints it, nor YAML, nor the heading of a table with the columns key and value';
const ONLY_SPACES = 'the columns are separated only by spaces; use commas, semicolons or tabs';
const SPACES_AROUND_KEY =
  'the key begins or ends with a space; remove that, or import such a key from JSON';
const SINGLE_QUOTES =
  'only double quotes enclose a cell; to store single quotes, write the first one twice';
const APOSTROPHE_REMOVED =
  'the apostrophe that keeps a spreadsheet from converting a cell is not stored; write two to store one';

interface Row {
  readonly record: string[];
  readonly info: { readonly lines: number };
}

/**
 * Reads a CSV file for `import`: a table whose first row names the columns, with at least `key` and
 * `value`. Spreadsheets separate cells with commas, semicolons or tabs.
 * @param head the start of the text, with at least its first two lines
 * @throws RecordError
 */
export async function* csvRecords(
  chunks: AsyncIterable<string>,
  decoder: RecordDecoder,
  head: string,
): AsyncGenerator<RecordWrite[]> {
  const stated = SEPARATOR_LINE.exec(head)?.[1];
  const heading = /^.*/.exec(head.replace(SEPARATOR_LINE, ''))?.[0] ?? '';
  const parser = parse({
    delimiter: stated ?? /[,;\t]/.exec(head)?.[0] ?? ',',
    from_line: stated === undefined ? 1 : 2,
    record_delimiter: ['\r\n', '\n', '\r'],
    // If the heading is written as `key, value`, the spaces are layout. They are then removed from
    // the other rows too.
    ltrim: /^ .*[,;]|[,;] /.test(heading),
    rtrim: / [,;]/.test(heading),
    info: true,
    relax_column_count: true,
    max_record_size: MAX_RECORD_LENGTH,
  });
  const source = Readable.from(chunks);
  source.on('error', (error) => parser.destroy(error)).pipe(parser);
  let columns: string[] | undefined;
  let writes: RecordWrite[] = [];
  try {
    for await (const { record, info } of parser as AsyncIterable<Row>) {
      if (record.every((cell) => cell.trim() === '')) continue;
      inLine(info.lines, () => {
        if (columns === undefined) columns = columnsOf(record);
        else writes.push(decodeRow(record, columns, decoder, info.lines));
      });
      if (writes.length < BATCH_ROWS) continue;
      yield writes;
      writes = [];
    }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    // CSV is the format that is tried last, so the file may well be no table at all.
    const isTable = /(?:^|[,;\t])[" ]*key[" ]*[,;\t\r\n]/im.test(head);
    if (!isTable) throw new RecordError(`line 1: ${UNKNOWN_FORMAT}`);
    // The library's message would repeat the text of the cell, which may be a secret.
    const reason = error.message.replace(/:.*/s, '').toLowerCase();
    throw new RecordError(`line ${error.lines}: it is not valid CSV: ${reason}`);
  } finally {
    source.destroy();
  }
  yield writes;
}

/** Returns the names of the columns in a normal form: `Mod Revision` becomes `mod_revision`. */
function columnsOf(heading: readonly string[]): string[] {
  const columns = heading.map((cell) =>
    cell
      .trim()
      .toLowerCase()
      .replace(/[\s-]+/g, '_'),
  );
  if (columns.join() === 'count') throw new RecordError(COUNT_ONLY);
  if (/^(key_value|value_key)(_\w+)?$/.test(columns.join())) throw new RecordError(ONLY_SPACES);
  if (!columns.includes('key')) throw new RecordError(UNKNOWN_FORMAT);
  if (!columns.includes('value')) throw new RecordError('the table has no column "value"');
  const twice = columns.findIndex((name, at) => name !== '' && columns.indexOf(name) < at);
  if (twice >= 0) throw new RecordError(`column ${twice + 1} has the name of an earlier one`);
  return columns;
}

function decodeRow(
  cells: readonly string[],
  columns: readonly string[],
  decoder: RecordDecoder,
  line: number,
): RecordWrite {
  if (cells.length !== columns.length) {
    throw new RecordError(
      `it has ${counted(cells.length, 'cell')}, but the heading has ${columns.length}`,
    );
  }
  const isHeading = columns.every((name, at) => name === cells[at]?.trim().toLowerCase());
  if (isHeading) throw new RecordError('the heading is repeated; import each table by itself');
  // Only the tables that `get -w csv` writes have this column.
  const isFromGet = columns.includes('value_encoding');
  const warn = (text: string): void => decoder.warnAt(line, text);
  const fields = columns.flatMap((name, at): [string, string][] => {
    const written = cells[at] ?? '';
    if (name === 'key' || name === 'value') {
      return [[name, isFromGet ? exportedText(written) : handWrittenText(name, written, warn)]];
    }
    const text = unprotectedText(written).trim();
    return text === '' ? [] : [[name, text]];
  });
  return decoder.decodeRow(plainObject(fields));
}

/**
 * Returns the key or value in a cell that `get` has written. `get` encodes every value that
 * contains a carriage return, so a carriage return in its table was added by an editor, and is
 * removed.
 */
function exportedText(written: string): string {
  return unprotectedText(written).replaceAll('\r\n', '\n');
}

/**
 * Returns the key or value in a cell of a table that `get` has not written.
 * @throws RecordError if the cell has spaces or quotes that its author may have meant differently
 */
function handWrittenText(
  column: 'key' | 'value',
  written: string,
  warn: (text: string) => void,
): string {
  if (column === 'key' && /^ | $/.test(written)) throw new RecordError(SPACES_AROUND_KEY);
  const plain = unprotectedText(written);
  if (plain === written) return written;
  // The cell begins with an apostrophe, which usually keeps a spreadsheet from converting it. But
  // in a cell like `'007'`, a person has meant the apostrophes as quotes.
  if (/^'[^']*'$/.test(written)) throw new RecordError(SINGLE_QUOTES);
  warn(APOSTROPHE_REMOVED);
  return plain;
}

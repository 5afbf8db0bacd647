/** Reads a file as what it is: lines, one JSON document, or a table in CSV. */

import { pipeline } from 'node:stream/promises';
import { asBuffer } from '../../../base/bytes.js';
import { startingWith } from '../../../base/chunks.js';
import { decodeLossily, utf8Stream } from '../../../base/decode-text.js';
import { LineSplitter, MAX_LINE_CHARACTERS } from '../../../base/line-splitter.js';
import { parseJson } from '../../../base/plain-value.js';
import type { Chunks } from '../../archives/layers.js';
import { isTextField, ZAP_START } from './envelopes.js';
import type { LineParser } from './line-parser.js';

/** A document is parsed as a whole. Log stores put at most about 10,000 entries into one. */
const MAX_DOCUMENT_BYTES = 24 * 1024 * 1024;
/** Tiny objects and lists take fifty times their size in memory. */
const MAX_DOCUMENT_VALUES = 1_000_000;
const MAX_ROW_BYTES = 4 * 1024 * 1024;
const DELIMITERS = [',', ';', '\t'];

/**
 * @param start the first bytes of `file`
 * @throws CsvError, TextError, and the errors of `file`. The parser has then got what came before.
 */
export async function parseFile(start: Buffer, file: Chunks, parser: LineParser): Promise<void> {
  const chunks = utf8Stream(file, { isLossy: true });
  const head = textOf(start.subarray(0, MAX_LINE_CHARACTERS));
  const [firstLine = ''] = head.split(/[\r\n]/, 1);
  const delimiter = DELIMITERS.find((each) => isHeader(firstLine.split(each)));
  try {
    if (delimiter !== undefined) await parseTable(chunks, delimiter, parser);
    else if (mayBeDocument(head, firstLine)) await parseDocument(chunks, parser);
    else await parseLines(chunks, parser);
  } finally {
    parser.end();
  }
}

export function textOf(bytes: Buffer): string {
  return decodeLossily(bytes).trimStart();
}

function isHeader(cells: readonly string[]): boolean {
  const areNames = cells.every((cell) => /^"?[a-z@_][\w@ ./()[\]-]{0,200}"?$/i.test(cell));
  return cells.length > 1 && areNames && cells.some(isTextField);
}

function mayBeDocument(head: string, firstLine: string): boolean {
  if (/^\[\s*\{/.test(head)) return true;
  return head[0] === '{' && !head.startsWith(ZAP_START) && parseJson(firstLine) === undefined;
}

async function parseLines(chunks: Chunks, parser: LineParser): Promise<void> {
  const splitter = new LineSplitter((line) => parser.add(line));
  try {
    for await (const chunk of chunks) splitter.add(asBuffer(chunk));
  } finally {
    splitter.end();
  }
}

/** What only begins like a document, as `kubectl cluster-info dump` does, is read as lines. */
async function parseDocument(chunks: Chunks, parser: LineParser): Promise<void> {
  const parts: Uint8Array[] = [];
  let size = 0;
  while (size <= MAX_DOCUMENT_BYTES) {
    const next = await chunks.next();
    if (next.done) break;
    parts.push(next.value);
    size += next.value.length;
  }
  const bytes = Buffer.concat(parts.splice(0));
  const fits = size <= MAX_DOCUMENT_BYTES && nestedValuesIn(bytes) <= MAX_DOCUMENT_VALUES;
  if (fits && parser.addEntries(parseJson(textOf(bytes)))) return;
  await parseLines(startingWith(bytes, chunks), parser);
}

function nestedValuesIn(json: Buffer): number {
  let count = 0;
  for (const opening of Buffer.from('{[')) {
    for (let at = json.indexOf(opening); at >= 0; at = json.indexOf(opening, at + 1)) count++;
  }
  return count;
}

async function parseTable(chunks: Chunks, delimiter: string, parser: LineParser): Promise<void> {
  const { parse } = await import('csv-parse');
  const table = parse({
    delimiter,
    columns: true,
    relax_quotes: true,
    relax_column_count_less: true,
    skip_empty_lines: true,
    max_record_size: MAX_ROW_BYTES,
  });
  await pipeline(chunks, table, async (rows: AsyncIterable<Record<string, string>>) => {
    for await (const row of rows) parser.addEntries(row);
  });
}

/** Turns the lines of one file into records: opens their envelopes, and joins their parts. */

import { bounded, MAX_LINE_CHARACTERS } from '../../../base/line-splitter.js';
import { parseJson } from '../../../base/plain-value.js';
import {
  entriesIn,
  headingIn,
  type Labels,
  type OpenedLine,
  withoutPrefixes,
  ZAP_START,
} from './envelopes.js';
import { parseLogTime } from './log-time.js';
import type { MetricPages } from './metric-pages.js';
import { ParsedRecord } from './parsed-record.js';

/**
 * In a text, this begins another line: the line end was lost in a crash or in pasting. After a key
 * it is a nested object, unless the key is in the head of etcd's own line.
 */
const NEXT_ZAP_LINE = /(?<!(?<!"(?:level|ts|caller)|\.go:\d+","msg)": ?)\{"level":"/g;
/** A JSON line that a terminal or `jq` has spread over more lines than this is not joined. */
const MAX_CONTINUATION_LINES = 100;
/** A log store's entry may hold one of Docker, which holds the line. */
const MAX_NESTED_ENTRIES = 2;

export interface RecordReceiver {
  add(record: ParsedRecord): void;
  /** Called at a heading: the lines after it do not continue those before. */
  endPart(): void;
}

export class LineParser {
  readonly #receiver: RecordReceiver;
  readonly #depth: number;
  readonly #pages: MetricPages | undefined;
  /** The parser of the lines inside of entries. */
  #inner: LineParser | undefined;
  #heading: Labels = {};
  /** The first parts of a line that a container runtime has split. */
  #partial: OpenedLine | undefined;
  /** A line of JSON that lacks its end, and the lines after it, which may have the rest. */
  #unfinished: OpenedLine[] = [];

  /** @param pages gets the lines that are metrics */
  constructor(receiver: RecordReceiver, pages?: MetricPages, depth = 0) {
    this.#pages = pages;
    this.#receiver = receiver;
    this.#depth = depth;
  }

  add(written: string): void {
    if (this.#pages?.take(written)) return;
    const heading = headingIn(written);
    if (heading === undefined) {
      this.#addLine(written, this.#heading, false);
      return;
    }
    this.end();
    this.#pages?.end(true);
    this.#receiver.endPart();
    this.#heading = heading;
  }

  /** Reads the entries in a JSON value or a row of CSV. Returns false if there are none. */
  addEntries(value: unknown, outer: Labels = {}): boolean {
    let hasEntries = false;
    for (const entry of entriesIn(value)) {
      hasEntries = true;
      entry.time ??= outer.time;
      entry.origin = outer.origin ?? entry.origin;
      entry.program = outer.program ?? entry.program;
      this.#inner ??= new LineParser(this.#receiver, undefined, this.#depth + 1);
      for (const line of entry.text.split('\n')) {
        this.#inner.#addLine(bounded(line), entry, entry.isPartial === true);
      }
    }
    return hasEntries;
  }

  end(): void {
    this.#flushUnfinished();
    if (this.#partial !== undefined) this.#parse(this.#partial);
    this.#partial = undefined;
    this.#inner?.end();
  }

  #addLine(text: string, labels: Labels, isPartial: boolean): void {
    const isBare =
      text === '' || (text.slice(0, ZAP_START.length) === ZAP_START && !text.includes('\u00a0'));
    const { time, origin, program } = labels;
    const line: OpenedLine = isBare
      ? { text, time, origin, program }
      : withoutPrefixes(text, labels);
    if (this.#partial !== undefined) {
      line.text = (this.#partial.text + line.text).slice(0, MAX_LINE_CHARACTERS);
    }
    this.#partial = isPartial || line.isPartial ? line : undefined;
    if (this.#partial === undefined) this.#joinContinuations(line);
  }

  #joinContinuations(line: OpenedLine): void {
    const { text } = line;
    const isClosed = text[text.length - 1] === '}' || text.trimEnd().endsWith('}');
    const first = this.#unfinished[0];
    if (first !== undefined && !text.startsWith(ZAP_START) && line.time === undefined) {
      this.#unfinished.push(line);
      const joined = isClosed ? this.#unfinished.map((part) => part.text).join('') : '';
      if (isClosed && parseJson(joined)) this.#unfinished = [{ ...first, text: joined }];
      else if (this.#unfinished.length < MAX_CONTINUATION_LINES) return;
      this.#flushUnfinished();
      return;
    }
    if (first !== undefined) this.#flushUnfinished();
    if (text[0] === '{' && !isClosed) this.#unfinished.push(line);
    else this.#parse(line);
  }

  #flushUnfinished(): void {
    for (const line of this.#unfinished.splice(0)) this.#parse(line);
  }

  #parse(line: OpenedLine): void {
    let rest = line.text.trim();
    while (rest !== '') {
      NEXT_ZAP_LINE.lastIndex = 1;
      const end = (rest[0] === '{' ? NEXT_ZAP_LINE.exec(rest)?.index : undefined) ?? rest.length;
      this.#addRecord(rest.slice(0, end).trimEnd(), line);
      rest = rest.slice(end);
    }
  }

  #mayBeEntry(text: string): boolean {
    return text[0] === '{' && text.endsWith('}') && this.#depth < MAX_NESTED_ENTRIES;
  }

  #addRecord(text: string, labels: Labels): void {
    const zap = text.slice(0, ZAP_START.length) === ZAP_START ? new ParsedRecord(text) : undefined;
    if (!zap?.hasUsualHead && this.#mayBeEntry(text) && this.addEntries(parseJson(text), labels))
      return;
    const record = zap ?? new ParsedRecord(text);
    record.origin = labels.origin;
    record.program = labels.program;
    if (labels.time !== undefined) {
      const isSyslogTime = labels.time[3] === ' ';
      if (isSyslogTime) record.syslogTime = labels.time;
      // The envelope's time is better than one of etcd 3.4, which has no zone.
      else if (record.format !== 'zap' || record.time === undefined)
        record.time = parseLogTime(labels.time) ?? record.time;
    }
    this.#receiver.add(record);
  }
}

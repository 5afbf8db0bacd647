import { crc32cRange } from '../base/crc32c.js';
import { EXACT_MILLIS, type TimeSpan } from '../base/time-span.js';

/** The name of the record in the directory `member`. */
export const TIMES_FILE = 'revision-times';
/** Maximum number of spans in a record. They take 4 MB of memory. */
const MAX_SPANS = 131_072;
/** An encoded span: its four numbers with 6 bytes each, and their CRC-32C. */
export const SPAN_BYTES = 28;
const NUMBER_BYTES = 6;
const FIELDS = 4;
const CHECKED_BYTES = FIELDS * NUMBER_BYTES;
/** With this seed, a run of zero bytes is no valid span. Another format needs another seed. */
const FORMAT = 1;

export function encodeSpans(spans: readonly TimeSpan[]): Buffer {
  const bytes = Buffer.alloc(spans.length * SPAN_BYTES);
  let at = 0;
  for (const { first, last, notBefore, notAfter } of spans) {
    for (const number of [first, last, notBefore, notAfter]) {
      at = bytes.writeUIntLE(number, at, NUMBER_BYTES);
    }
    at = bytes.writeUInt32LE(crc32cRange(bytes, at - CHECKED_BYTES, at, FORMAT), at);
  }
  return bytes;
}

/** Leaves out what is damaged or incomplete: the times of those revisions are then unknown. */
export function* decodeSpans(bytes: Buffer): Generator<TimeSpan> {
  for (let at = 0; at + SPAN_BYTES <= bytes.length; at += SPAN_BYTES) {
    const end = at + CHECKED_BYTES;
    if (bytes.readUInt32LE(end) !== crc32cRange(bytes, at, end, FORMAT)) continue;
    const field = (index: number) => bytes.readUIntLE(at + index * NUMBER_BYTES, NUMBER_BYTES);
    yield { first: field(0), last: field(1), notBefore: field(2), notAfter: field(3) };
  }
}

/** Spans of revisions in order, of bounded number. A file lists the calls of {@link put}. */
export class RevisionTimes {
  /** The fields of all spans, one after another. */
  readonly #numbers: number[] = [];
  readonly #maxSpans: number;

  constructor(maxSpans = MAX_SPANS) {
    this.#maxSpans = maxSpans;
  }

  static decode(file: Buffer): RevisionTimes {
    const times = new RevisionTimes();
    for (const span of decodeSpans(file)) times.put(span);
    return times;
  }

  get size(): number {
    return this.#numbers.length / FIELDS;
  }

  get latest(): TimeSpan | undefined {
    return this.size === 0 ? undefined : this.#at(this.size - 1);
  }

  /**
   * Adds a span in place of all that is recorded from its first revision on.
   * @param compacted the spans up to this revision are given up first if the record is full
   */
  put({ first, last, notBefore, notAfter }: TimeSpan, compacted = 0): void {
    const numbers = this.#numbers;
    while ((numbers.at(-FIELDS) ?? -1) >= first) numbers.length -= FIELDS;
    if ((numbers.at(1 - FIELDS) ?? -1) >= first) numbers[numbers.length + 1 - FIELDS] = first - 1;
    if (this.size >= this.#maxSpans) this.#thin(compacted);
    numbers.push(first, last, notBefore, notAfter);
  }

  /** Adds revisions to the latest span, which must exist. */
  extend(last: number, notAfter: number): void {
    const { length } = this.#numbers;
    this.#numbers[length + 1 - FIELDS] = last;
    this.#numbers[length - 1] = notAfter;
  }

  /** Returns the first spans that have revisions after `revision`. */
  after(revision: number, limit = Number.POSITIVE_INFINITY): TimeSpan[] {
    let [low, high] = [0, this.size];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#at(middle).last <= revision) low = middle + 1;
      else high = middle;
    }
    const length = Math.min(limit, this.size - low);
    return Array.from({ length }, (_, index) => this.#at(low + index));
  }

  #at(index: number): TimeSpan {
    const field = (offset: number) => this.#numbers[index * FIELDS + offset] as number;
    return { first: field(0), last: field(1), notBefore: field(2), notAfter: field(3) };
  }

  /** Frees a quarter: joins neighbours within a second, and then ever more of the older half. */
  #thin(compacted: number): void {
    const numbers = this.#numbers;
    const field = (at: number) => numbers[at] as number;
    let gone = 0;
    while (gone < numbers.length && field(gone + 1) < compacted) gone += FIELDS;
    numbers.splice(0, gone);
    for (let width = EXACT_MILLIS; this.size > 0.75 * this.#maxSpans; width *= 2) {
      const end = width === EXACT_MILLIS ? numbers.length : numbers.length / 2;
      let kept = 0;
      for (let at = FIELDS; at < numbers.length; at += FIELDS) {
        const notBefore = Math.min(field(kept + 2), field(at + 2));
        const notAfter = Math.max(field(kept + 3), field(at + 3));
        if (at < end && notAfter - notBefore <= width) {
          numbers[kept + 1] = field(at + 1);
          numbers[kept + 2] = notBefore;
          numbers[kept + 3] = notAfter;
          continue;
        }
        kept += FIELDS;
        for (let offset = 0; offset < FIELDS; offset++) numbers[kept + offset] = field(at + offset);
      }
      numbers.length = kept + FIELDS;
    }
  }
}

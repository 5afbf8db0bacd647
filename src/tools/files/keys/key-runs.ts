import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText } from '../../../base/bytes.js';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { firstIndex } from '../../../base/sorted-keys.js';
import { type KeyRow, readRecord, recordLengthAt } from './key-row.js';
import type { PackedRows } from './packed-rows.js';

/*
 * An external merge sort of a database's rows by key. Each batch of rows that fits into memory is
 * sorted and appended to a temporary file, where it forms a run. Reading merges all runs. This lets
 * the tools list the keys of a database of any size in order.
 */

const WRITE_BYTES = 256 * 1024;
const READ_BYTES = 64 * 1024;
/**
 * Once in this many bytes of a run, a row's key and position are kept in memory as a mark. Reading
 * from some key on can then begin at a mark instead of at the start of the run.
 */
const MARK_BYTES = 64 * 1024;

/**
 * Merges sorted runs, skipping the keys below `from`. Rows with the same key are yielded in the
 * order of their runs.
 */
async function* merged(runs: readonly Run[], from: KeyText): AsyncGenerator<KeyRow> {
  const order = new Map(runs.map((run, index) => [run, index]));
  const isBefore = (left: Run, right: Run): boolean => {
    const [a, b] = [left.head?.key ?? '', right.head?.key ?? ''];
    return a === b ? (order.get(left) ?? 0) < (order.get(right) ?? 0) : a < b;
  };
  const start = async (run: Run): Promise<void> => {
    do {
      const reading = run.advance();
      if (reading !== undefined) await reading;
    } while (run.head !== undefined && run.head.key < from);
  };
  // Read the first rows of all runs at the same time.
  await Promise.all(runs.map(start));
  const queue: Run[] = [];
  const enqueue = (run: Run): void => {
    if (run.head === undefined) return;
    const place = firstIndex(queue, (queued) => !isBefore(queued, run));
    queue.splice(place, 0, run);
  };
  for (const run of runs) enqueue(run);
  for (let run = queue.shift(); run?.head !== undefined; run = queue.shift()) {
    const { key } = run.head;
    while (run.head?.key === key) {
      yield run.head;
      const reading = run.advance();
      if (reading !== undefined) await reading;
    }
    enqueue(run);
  }
}

/** The key of a row and its position in the file. */
interface Mark {
  readonly key: KeyText;
  readonly position: number;
}

/** The part of the file that holds one run. */
interface Section {
  readonly marks: readonly Mark[];
  readonly end: number;
}

/** Reads the rows of a section one at a time. */
class Run {
  readonly #file: FileHandle;
  readonly #end: number;
  #position: number;
  #buffer: Buffer = EMPTY_BYTES;
  /** Position of the next record in the buffer. */
  #next = 0;
  /** The current row; undefined before the first row and after the last row. */
  head: KeyRow | undefined;

  /** @param position where the first row begins */
  constructor(file: FileHandle, position: number, end: number) {
    this.#file = file;
    this.#position = position;
    this.#end = end;
  }

  /** Moves to the next row. Returns a promise if the row must be read from the file first. */
  advance(): Promise<void> | undefined {
    return this.#decodeNext() ? undefined : this.#readNext();
  }

  async #readNext(): Promise<void> {
    while (this.#position < this.#end) {
      const length = Math.min(READ_BYTES, this.#end - this.#position);
      const more = await this.#file.read(this.#position, length);
      if (more.length === 0) break;
      this.#position += more.length;
      this.#buffer = Buffer.concat([this.#buffer.subarray(this.#next), more]);
      this.#next = 0;
      if (this.#decodeNext()) return;
    }
    this.head = undefined;
  }

  #decodeNext(): boolean {
    const bytes = recordLengthAt(this.#buffer, this.#next);
    if (bytes === undefined) return false;
    this.head = readRecord(this.#buffer, this.#next, bytes);
    this.#next += bytes;
    return true;
  }
}

/** Sorts any number of rows in limited memory by using a temporary file. */
export class KeyRowSorter {
  readonly #fs: Fs;
  readonly #path: string;
  #file: FileHandle | undefined;
  readonly #sections: Section[] = [];

  /** @param directory directory for the temporary file; nothing else may use it */
  constructor(fs: Fs, directory: string) {
    this.#fs = fs;
    this.#path = join(directory, 'runs');
  }

  /**
   * Writes rows to the file. {@link from} yields them once this call has resolved.
   * @param rows must be newer than any rows with the same key from earlier calls
   */
  async add(rows: PackedRows): Promise<void> {
    const options = { read: true, write: true, create: true, truncate: true };
    this.#file ??= await this.#fs.open(this.#path, options);
    const marks: Mark[] = [];
    let written = this.#sections.at(-1)?.end ?? 0;
    let nextMark = written;
    const buffer = Buffer.allocUnsafe(Math.max(WRITE_BYTES, rows.longestRecord));
    let waiting = 0;
    for (const row of rows.order()) {
      const bytes = rows.lengthOf(row);
      if (waiting + bytes > buffer.length) {
        await this.#file.write([buffer.subarray(0, waiting)], written);
        written += waiting;
        waiting = 0;
      }
      const position = written + waiting;
      if (position >= nextMark) {
        marks.push({ key: rows.keyOf(row), position });
        nextMark = position + MARK_BYTES;
      }
      rows.copyTo(buffer, waiting, row);
      waiting += bytes;
    }
    await this.#file.write([buffer.subarray(0, waiting)], written);
    this.#sections.push({ marks, end: written + waiting });
  }

  /** Yields the rows in key order, starting at `key`. */
  async *from(key: KeyText): AsyncGenerator<KeyRow> {
    const file = this.#file;
    if (file === undefined) return;
    const runs = this.#sections.flatMap(({ marks, end }) => {
      // Start at the last mark below `key`. The rows between that mark and the next may already
      // have `key`.
      const mark = marks[Math.max(0, firstIndex(marks, (each) => each.key >= key) - 1)];
      return mark === undefined ? [] : [new Run(file, mark.position, end)];
    });
    yield* merged(runs, key);
  }

  /** Removes the file. */
  async close(): Promise<void> {
    if (this.#file === undefined) return;
    await this.#file.close();
    await this.#fs.remove(this.#path);
    this.#file = undefined;
  }
}

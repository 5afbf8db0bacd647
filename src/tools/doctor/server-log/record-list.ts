/** A list of records of any length, in the blocks of a spool. */

import type { Spool } from '../../../base/platform/files/spool.js';
import { ParsedRecord } from './parsed-record.js';

const BLOCK_BYTES = 60 * 1024;
const MAX_BYTES_PER_CHARACTER = 3;
const NO_BYTES = Buffer.alloc(0);

interface Block {
  readonly read: () => Buffer;
  /** The latest time in this block and in those before it. */
  readonly lastTime: number;
}

export class RecordList {
  readonly #spool: Spool;
  readonly #blocks: Block[] = [];
  #buffer: Buffer = NO_BYTES;
  #used = 0;
  #lastTime = 0;

  constructor(spool: Spool) {
    this.#spool = spool;
  }

  add(record: ParsedRecord): void {
    const line = encode(record);
    const maxBytes = MAX_BYTES_PER_CHARACTER * line.length;
    if (this.#used + maxBytes > this.#buffer.length) {
      this.#store();
      if (maxBytes > this.#buffer.length)
        this.#buffer = Buffer.allocUnsafe(Math.max(maxBytes, BLOCK_BYTES));
    }
    this.#used += this.#buffer.write(line, this.#used);
    this.#lastTime = Math.max(this.#lastTime, record.time ?? 0);
  }

  /** Must be called after the last record, and before the list is read. */
  end(): void {
    this.#store();
    this.#buffer = NO_BYTES;
  }

  append(other: RecordList): void {
    for (const block of other.#blocks) this.#blocks.push(block);
  }

  /** @param since skips the blocks that end before this time */
  *forwards(since = 0): Generator<ParsedRecord> {
    for (const block of this.#blocks) {
      if (block.lastTime >= since) for (const line of linesOf(block)) yield decode(line);
    }
  }

  *backwards(): Generator<ParsedRecord> {
    for (const block of this.#blocks.toReversed()) {
      for (const line of linesOf(block).reverse()) yield decode(line);
    }
  }

  #store(): void {
    if (this.#used === 0) return;
    const read = this.#spool.add(this.#buffer.subarray(0, this.#used));
    this.#blocks.push({ read, lastTime: this.#lastTime });
    this.#used = 0;
  }
}

function linesOf({ read }: Block): string[] {
  return read().toString().split('\n').slice(0, -1);
}

/** Before a tab stands what the text itself does not tell. For most lines that is nothing. */
function encode({ text, time, ownTime, syslogTime, program }: ParsedRecord): string {
  const isBare = time === ownTime && syslogTime === undefined && program === undefined;
  return `${isBare ? '' : JSON.stringify({ time, syslogTime, program })}\t${text}\n`;
}

function decode(line: string): ParsedRecord {
  const tab = line.indexOf('\t');
  const record = new ParsedRecord(line.slice(tab + 1));
  return tab === 0 ? record : Object.assign(record, JSON.parse(line.slice(0, tab)));
}

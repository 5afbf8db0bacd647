import { failureText } from '../../base/platform/files/file-error-text.js';
import type { AuditProgress, AuditSink } from './audit-queue.js';
import { LineFormatter } from './line-formatter.js';
import { ChunkReader } from './record-chunk.js';

const NEW_LINE = 0x0a;

/** Writes lines. Only one {@link append} may run at a time. */
export interface AuditOutput {
  /**
   * Writes complete lines. It may write only some of them, but always writes at least the first
   * line.
   * @returns number of bytes written, up to the end of a line
   */
  append(text: Buffer): Promise<number>;
  close(): Promise<void>;
}

/** Formats and writes the log on the calling thread. */
export class LineWriter implements AuditSink {
  readonly #formatter = new LineFormatter();
  readonly #output: AuditOutput;

  constructor(output: AuditOutput) {
    this.#output = output;
  }

  async write(chunks: readonly Uint8Array[], from: number): Promise<AuditProgress> {
    let records = from;
    let end = 0;
    for (const chunk of chunks) {
      const reader = new ChunkReader(chunk);
      const start = end;
      end += reader.records;
      if (records >= end) continue;
      let text = this.#formatter.format(reader, records - start);
      while (text.length > 0) {
        let written: number;
        try {
          written = await this.#output.append(text);
        } catch (error) {
          return { records, failure: failureText(error) };
        }
        records = written === text.length ? end : records + countLines(text, written);
        text = text.subarray(written);
      }
    }
    return { records };
  }

  close(): Promise<void> {
    return this.#output.close();
  }
}

function countLines(text: Buffer, end: number): number {
  let lines = 0;
  for (let at = 0; at < end; at++) if (text[at] === NEW_LINE) lines += 1;
  return lines;
}

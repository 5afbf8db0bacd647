import { argumentText } from '../../base/argument-bytes.js';

const NEWLINE = 0x0a;

/**
 * Reads a stream line by line, or reads all remaining input at once. Bytes that are not UTF-8 are
 * preserved.
 */
export class LineReader {
  readonly #chunks: AsyncIterator<Buffer | string>;
  #buffered: Buffer = Buffer.alloc(0);

  constructor(stream: AsyncIterable<Buffer | string>) {
    this.#chunks = stream[Symbol.asyncIterator]();
  }

  /**
   * Returns the next line without its newline, or undefined at the end of the stream. An
   * unterminated last line is dropped.
   */
  async readLine(): Promise<string | undefined> {
    for (;;) {
      const end = this.#buffered.indexOf(NEWLINE);
      if (end >= 0) {
        const line = this.#buffered.subarray(0, end);
        this.#buffered = this.#buffered.subarray(end + 1);
        return argumentText(line);
      }
      if (!(await this.#fill())) return undefined;
    }
  }

  /**
   * Returns the rest of the stream, but drops the bytes that are already buffered. etcdctl drops
   * them too: it buffers the input for reading lines, but reads the rest directly from stdin.
   */
  async readRest(): Promise<Buffer> {
    const parts: Buffer[] = [];
    this.#buffered = Buffer.alloc(0);
    for (
      let next = await this.#chunks.next();
      next.done !== true;
      next = await this.#chunks.next()
    ) {
      parts.push(toBuffer(next.value));
    }
    return Buffer.concat(parts);
  }

  async #fill(): Promise<boolean> {
    const next = await this.#chunks.next();
    if (next.done === true) return false;
    this.#buffered = Buffer.concat([this.#buffered, toBuffer(next.value)]);
    return true;
  }
}

function toBuffer(chunk: Buffer | string): Buffer {
  return typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
}

import { argumentText } from '../../base/argument-bytes.js';
import { CommandFailure, ExitCode } from '../exit.js';

const NEWLINE = 0x0a;
/** Maximum length of a line. This is far above etcd's default request size limit. */
const MAX_LINE_BYTES = 256 * 1024 * 1024;
/** Maximum number of bytes that `readRest` accepts. No gRPC message can be larger. */
const MAX_REST_BYTES = 2 ** 31 - 1;

/**
 * Reads stdin for `txn`, `watch -i` and `put`, either line by line or all that remains at once.
 * Bytes that are not UTF-8 are preserved, because keys and values may be binary.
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
   * @throws CommandFailure if the line is too long
   */
  async readLine(): Promise<string | undefined> {
    const parts: Buffer[] = [];
    for (let length = 0; ;) {
      const end = this.#buffered.indexOf(NEWLINE);
      parts.push(end < 0 ? this.#buffered : this.#buffered.subarray(0, end));
      length += end < 0 ? this.#buffered.length : end;
      if (length > MAX_LINE_BYTES) throw tooLong('a line', MAX_LINE_BYTES);
      if (end >= 0) {
        this.#buffered = this.#buffered.subarray(end + 1);
        return argumentText(Buffer.concat(parts));
      }
      const next = await this.#chunks.next();
      this.#buffered = next.done === true ? Buffer.alloc(0) : toBuffer(next.value);
      if (next.done === true) return undefined;
    }
  }

  /**
   * Returns the rest of the stream, but drops the bytes that are already buffered. etcdctl drops
   * them too: it buffers the input for reading lines, but reads the rest directly from stdin.
   * @throws CommandFailure if the input is larger than any gRPC request can be
   */
  async readRest(): Promise<Buffer> {
    const parts: Buffer[] = [];
    this.#buffered = Buffer.alloc(0);
    for (let length = 0; ;) {
      const next = await this.#chunks.next();
      if (next.done === true) return Buffer.concat(parts);
      const part = toBuffer(next.value);
      parts.push(part);
      length += part.length;
      if (length > MAX_REST_BYTES) throw tooLong('the input', MAX_REST_BYTES);
    }
  }
}

function tooLong(what: string, limit: number): CommandFailure {
  return new CommandFailure(ExitCode.InvalidInput, `${what} has more than ${limit} bytes`);
}

function toBuffer(chunk: Buffer | string): Buffer {
  return typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
}

import { printableMessage } from '../../base/shown-key.js';

/** Erases the current line of the terminal and moves the cursor to its start. */
export const WIPE_LINE = '\r\x1b[K';

/** The parts of a stream that are used here. */
interface Output {
  readonly isTTY?: boolean;
  write(content: string | Uint8Array): unknown;
}

/**
 * Writes to stdout and stderr of the same terminal. The last line may be a status line that is
 * updated repeatedly and starts with {@link WIPE_LINE}. It is erased before any other text is
 * written, so that the two never share a line.
 */
export class StatusLineWriter {
  readonly #stdout: Output;
  readonly #stderr: Output;
  #isShown = false;

  constructor(stdout: Output, stderr: Output) {
    this.#stdout = stdout;
    this.#stderr = stderr;
  }

  out(content: string | Uint8Array): void {
    if (this.#stdout.isTTY === true) this.#wipe();
    this.#stdout.write(content);
  }

  error(content: string | Uint8Array): void {
    const isStatus = typeof content === 'string' && content.startsWith(WIPE_LINE);
    if (!isStatus) this.#wipe();
    this.#isShown = isStatus && content !== WIPE_LINE;
    this.#stderr.write(this.#stderr.isTTY === true ? harmless(content) : content);
  }

  #wipe(): void {
    if (this.#isShown) this.#stderr.write(WIPE_LINE);
    this.#isShown = false;
  }
}

/**
 * Messages echo names and paths in hundreds of places, so their control characters are escaped in
 * this one. Hence a message has no colours. Bytes are another program's output, and stay.
 */
function harmless(content: string | Uint8Array): string | Uint8Array {
  if (typeof content !== 'string') return content;
  return content.split(WIPE_LINE).map(printableMessage).join(WIPE_LINE);
}

/** Turns a log in UTF-8 into lines of a bounded length. */

import { StringDecoder } from 'node:string_decoder';

/** The middle of a longer line is dropped. etcd's line with its whole configuration has 3 kB. */
export const MAX_LINE_CHARACTERS = 64 * 1024;
/** Marks the dropped part. No JSON may contain it, so the rest cannot pass for a whole document. */
const GAP = '\x1a';
/** Longer strings go to V8's space for large objects, which is slower to allocate and to free. */
const DECODED_BYTES = 60 * 1024;
const ZEROS = Buffer.alloc(DECODED_BYTES);

export class LineSplitter {
  readonly #emit: (line: string) => void;
  readonly #decoder = new StringDecoder();
  #rest = '';

  constructor(emit: (line: string) => void) {
    this.#emit = emit;
  }

  add(bytes: Buffer): void {
    for (let start = 0; start < bytes.length; start += DECODED_BYTES) {
      const block = bytes.subarray(start, start + DECODED_BYTES);
      this.#addText(block.equals(ZEROS) ? '\n' : this.#decoder.write(block));
    }
  }

  end(): void {
    this.#addText('\n');
  }

  #addText(decoded: string): void {
    // A crash, or logrotate's copytruncate, leaves runs of zeros between lines.
    const hasOtherEnds = decoded.includes('\r') || decoded.includes('\0');
    const lines = decoded.split(hasOtherEnds ? /[\r\n\0]+/ : '\n');
    lines[0] = bounded(this.#rest + lines[0]);
    this.#rest = lines.pop() ?? '';
    for (const line of lines) if (line !== '') this.#emit(line);
  }
}

export function bounded(line: string): string {
  const half = MAX_LINE_CHARACTERS / 2;
  return line.length > MAX_LINE_CHARACTERS ? line.slice(0, half) + GAP + line.slice(-half) : line;
}

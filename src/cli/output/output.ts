import type { Terminal } from '../frame/terminal/terminal.js';

/**
 * The output of a command, in parts that are made while they are written. The whole may be longer
 * than a string can be (512 MB).
 */
export type Output = Iterable<string | Buffer>;

/** Short parts are joined up to this length, because each write costs a system call. */
const BLOCK_LENGTH = 128 * 1024;
const MAX_BLOCK_BYTES = 16 * 1024 * 1024;

/** Joins short parts into blocks. */
export function* blocksOf(output: Output): Generator<Buffer> {
  let buffers: Buffer[] = [];
  let bytes = 0;
  let text = '';
  const take = (): Buffer => {
    const encoded = Buffer.from(text);
    const block = buffers.length === 0 ? encoded : Buffer.concat([...buffers, encoded]);
    [buffers, bytes, text] = [[], 0, ''];
    return block;
  };
  for (const part of output) {
    if (typeof part === 'string') text += part;
    else if (part.length >= BLOCK_LENGTH) {
      if (bytes + text.length > 0) yield take();
      // A file takes at most 2 GiB in one write.
      for (let at = 0; at < part.length; at += MAX_BLOCK_BYTES)
        yield part.subarray(at, at + MAX_BLOCK_BYTES);
    } else {
      if (text !== '') buffers.push(Buffer.from(text));
      buffers.push(part);
      bytes += text.length + part.length;
      text = '';
    }
    if (bytes + text.length >= BLOCK_LENGTH) yield take();
  }
  if (bytes + text.length > 0) yield take();
}

export function joined(output: Output): Buffer {
  return Buffer.concat([...blocksOf(output)]);
}

/** Writes to stdout, and waits whenever its reader is behind. */
export async function writeOutput(terminal: Terminal, output: Output): Promise<void> {
  for (const block of blocksOf(output)) {
    terminal.out(block);
    await terminal.outDrained?.();
  }
}

/** Converts each item only when its turn comes. */
export function* mapped<Item, Result>(
  items: Iterable<Item>,
  convert: (item: Item) => Result,
): Generator<Result> {
  for (const item of items) yield convert(item);
}

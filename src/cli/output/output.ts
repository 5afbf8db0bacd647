import type { Terminal } from '../terminal/terminal.js';

/**
 * The output of a command, as a sequence of parts. Each part is produced only when the one before
 * it has been taken for writing. So a result of any size can be printed, although a JavaScript
 * string cannot exceed 512 MB.
 */
export type Output = Iterable<string | Buffer>;

/** Short parts are joined up to this length, because each write costs a system call. */
const BLOCK_LENGTH = 128 * 1024;
const MAX_BLOCK_BYTES = 16 * 1024 * 1024;

/**
 * Regroups the parts into blocks that suit one write each. Short parts are joined. A large buffer
 * is passed on without being copied.
 */
export function* blocksOf(output: Output): Generator<Buffer> {
  // The block so far is `buffers` followed by `text`. Consecutive strings are encoded together,
  // which is faster than encoding each.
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
      // Split a huge buffer, because one write to a file can take at most 2 GiB.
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

/** Returns a whole output as one buffer. Only for results that are known to be small. */
export function joined(output: Output): Buffer {
  return Buffer.concat([...blocksOf(output)]);
}

/**
 * Writes to stdout. Waits whenever the reader of a pipe is slow, so that the output does not pile
 * up in memory.
 */
export async function writeOutput(terminal: Terminal, output: Output): Promise<void> {
  for (const block of blocksOf(output)) {
    terminal.out(block);
    await terminal.outDrained?.();
  }
}

/** Like `Array.map`, but converts each item only when the result is iterated up to it. */
export function* mapped<Item, Result>(
  items: Iterable<Item>,
  convert: (item: Item) => Result,
): Generator<Result> {
  for (const item of items) yield convert(item);
}

import type { FileHandle } from '../base/platform/files/fs.js';

/** Number of bytes that are read at once. */
const CHUNK_BYTES = 1024 * 1024;

/** Yields the bytes of a file up to `end`, or up to the end of the file if that comes first. */
export async function* fileChunks(file: FileHandle, end: number): AsyncGenerator<Buffer> {
  let next = file.read(0, Math.min(CHUNK_BYTES, end));
  for (let at = 0; at < end; ) {
    const chunk = await next;
    if (chunk.length === 0) return;
    at += chunk.length;
    // Read the next chunk while the caller processes the current chunk.
    next = at < end ? file.read(at, Math.min(CHUNK_BYTES, end - at)) : next;
    next.catch(() => {});
    yield chunk;
  }
}

import type { FileHandle, Fs } from '../base/platform/files/fs.js';

/** Number of bytes that are read at once. */
const CHUNK_BYTES = 1024 * 1024;

/**
 * Fills `memory` like `FileHandle.read`. It blocks the thread if the file allows that, because a short
 * read of cached data then takes a tenth of the time.
 */
export function readAtOnce(
  file: FileHandle,
  position: number,
  memory: Buffer,
): Buffer | Promise<Buffer> {
  const bytes = file.readSync?.(position, memory);
  return bytes?.length === memory.length ? bytes : file.read(position, memory.length, memory);
}

/** Yields the bytes of a file up to `end`, or up to the end of the file if that comes first. */
export async function* fileChunks(file: FileHandle, end: number): AsyncGenerator<Buffer> {
  let next = file.read(0, Math.min(CHUNK_BYTES, end));
  for (let at = 0; at < end;) {
    const chunk = await next;
    if (chunk.length === 0) return;
    at += chunk.length;
    // Read the next chunk while the caller processes the current chunk.
    next = at < end ? file.read(at, Math.min(CHUNK_BYTES, end - at)) : next;
    next.catch(() => {});
    yield chunk;
  }
}

export async function* chunksOfFile(
  fs: Fs,
  path: string,
  report?: (done: number, total: number) => void,
): AsyncGenerator<Buffer> {
  const file = await fs.open(path, { read: true });
  try {
    const size = await file.size();
    let done = 0;
    for await (const chunk of fileChunks(file, size)) {
      done += chunk.length;
      report?.(done, size);
      yield chunk;
    }
  } finally {
    await file.close();
  }
}

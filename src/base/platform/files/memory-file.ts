/** Contents are stored, and space is counted, in pages of this many bytes. */
export const PAGE_SIZE = 4096;

export type Pages = Map<number, Buffer>;

/** A file of the in-memory file system. Pages without data take no memory. */
export class MemoryFile {
  readonly kind = 'file';
  readonly mode: number;
  protected pages: Pages = new Map();
  protected length = 0;

  constructor(mode: number) {
    this.mode = mode;
  }

  get size(): number {
    return this.length;
  }

  read(position: number, length: number): Buffer {
    const end = Math.min(position + length, this.length);
    return position >= end ? Buffer.alloc(0) : copyRange(this.pages, position, end);
  }

  write(position: number, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    storeRange(this.pages, position, bytes);
    this.length = Math.max(this.length, position + bytes.length);
  }

  truncate(length: number): void {
    cutPages(this.pages, length);
    this.length = length;
  }

  /** Memory has nothing to sync. A simulated disk overrides this. */
  sync(): void {}
}

export function copyRange(pages: Pages, start: number, end: number): Buffer {
  const result = Buffer.alloc(end - start);
  for (let at = start; at < end;) {
    const page = Math.floor(at / PAGE_SIZE);
    const offset = at - page * PAGE_SIZE;
    const count = Math.min(PAGE_SIZE - offset, end - at);
    pages.get(page)?.copy(result, at - start, offset, offset + count);
    at += count;
  }
  return result;
}

export function storeRange(pages: Pages, start: number, bytes: Uint8Array): void {
  for (let done = 0; done < bytes.length;) {
    const page = Math.floor((start + done) / PAGE_SIZE);
    const offset = start + done - page * PAGE_SIZE;
    const count = Math.min(PAGE_SIZE - offset, bytes.length - done);
    let target = pages.get(page);
    if (target === undefined) {
      target = Buffer.alloc(PAGE_SIZE);
      pages.set(page, target);
    }
    target.set(bytes.subarray(done, done + count), offset);
    done += count;
  }
}

/**
 * Removes everything from `length` on, so that the file contains zeros there if it is extended
 * later.
 */
export function cutPages(pages: Pages, length: number): void {
  for (const [page, bytes] of pages) {
    const start = page * PAGE_SIZE;
    if (start >= length) pages.delete(page);
    else if (start + PAGE_SIZE > length) bytes.fill(0, length - start);
  }
}

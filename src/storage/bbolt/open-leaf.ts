import { copyOf, setUint32Le, writeBytes } from '../../base/bytes.js';
import { BUCKET_FLAG, BUCKET_HEADER_BYTES, type LeafElement } from './leaf.js';
import { ELEMENT_BYTES, encodePageHeader, PAGE_HEADER_BYTES, PageKind } from './page.js';

/** Initial buffer size, enough for most leaf pages. */
const USUAL_DATA_BYTES = 4096;
/** A buffer that has grown beyond this many bytes is not used for the next page. */
const MAX_KEPT_BYTES = 256 * 1024;
/** Initial capacity, in elements. */
const USUAL_ELEMENTS = 128;
const NO_BYTES = new Uint8Array(0);

/** A leaf page under construction. Elements must be added in the order of their keys. */
export interface OpenLeaf {
  readonly count: number;
  /** Current length of the page. */
  readonly bytes: number;
  /** False if only the lengths of the results are right, not their bytes. */
  readonly hasContents: boolean;
  /** Returns a copy of the first key. */
  firstKey(): Uint8Array;
  add(element: LeafElement): void;
  /** Adds a row from a buffer that contains its key followed by its value. */
  addPlaced(source: Uint8Array, keyAt: number, valueAt: number, end: number): void;
  /** Returns the value of a bucket that stores these elements inline, without a page of its own. */
  inlineBucket(): Buffer;
  /** Removes all elements, so that the object can be reused for the next page. */
  clear(): void;
}

/** Computes the length of a leaf page. */
export class CountedLeaf implements OpenLeaf {
  readonly hasContents = false;
  count = 0;
  bytes = PAGE_HEADER_BYTES;
  #firstKey: Uint8Array = NO_BYTES;

  firstKey(): Uint8Array {
    return this.#firstKey;
  }

  add({ key, value }: LeafElement): void {
    this.addPlaced(NO_BYTES, 0, key.length, key.length + value.length);
  }

  addPlaced(_source: Uint8Array, keyAt: number, valueAt: number, end: number): void {
    if (this.count === 0 && this.#firstKey.length !== valueAt - keyAt) {
      this.#firstKey = Buffer.alloc(valueAt - keyAt);
    }
    this.count++;
    this.bytes += ELEMENT_BYTES + end - keyAt;
  }

  inlineBucket(): Buffer {
    return Buffer.alloc(BUCKET_HEADER_BYTES + this.bytes);
  }

  clear(): void {
    this.count = 0;
    this.bytes = PAGE_HEADER_BYTES;
  }
}

/**
 * Collects the contents of a leaf page. It copies the elements, so the caller may reuse their
 * buffers.
 */
export class PackedLeaf implements OpenLeaf {
  readonly hasContents = true;
  count = 0;
  /** Keys and values without gaps. */
  #memory = new ArrayBuffer(USUAL_DATA_BYTES);
  #data = new Uint8Array(this.#memory);
  #dataBytes = 0;
  /** Three numbers for each element: flags, length of the key, length of the value. */
  #elements = new Uint32Array(3 * USUAL_ELEMENTS);
  /** The buffer of the last row, with its `buffer` and `byteOffset`, which are slow to read. */
  #source: Uint8Array = NO_BYTES;
  #sourceMemory: ArrayBufferLike = NO_BYTES.buffer;
  #sourceOffset = 0;

  get bytes(): number {
    return PAGE_HEADER_BYTES + this.count * ELEMENT_BYTES + this.#dataBytes;
  }

  firstKey(): Uint8Array {
    return copyOf(this.#data, 0, this.#elements[1] as number);
  }

  add({ key, value, isBucket }: LeafElement): void {
    const at = this.#take(isBucket ? BUCKET_FLAG : 0, key.length, value.length);
    this.#data.set(key, at);
    this.#data.set(value, at + key.length);
  }

  addPlaced(source: Uint8Array, keyAt: number, valueAt: number, end: number): void {
    if (source !== this.#source) {
      this.#source = source;
      this.#sourceMemory = source.buffer;
      this.#sourceOffset = source.byteOffset;
    }
    const at = this.#take(0, valueAt - keyAt, end - valueAt);
    const row = new Uint8Array(this.#sourceMemory, this.#sourceOffset + keyAt, end - keyAt);
    writeBytes(this.#data, at, row);
  }

  /**
   * Writes the page at `at`, without the unused bytes at its end. Returns the offset at which the
   * unused bytes begin.
   */
  encode(
    target: Buffer,
    at: number,
    { id, overflow }: { readonly id: number; readonly overflow: number },
  ): number {
    const { count } = this;
    encodePageHeader(target, at, { id, overflow, flags: PageKind.leaf, count });
    let element = at + PAGE_HEADER_BYTES;
    let data = element + count * ELEMENT_BYTES;
    writeBytes(target, data, new Uint8Array(this.#memory, 0, this.#dataBytes));
    for (let index = 0; index < 3 * count; index += 3) {
      const keyBytes = this.#elements[index + 1] as number;
      const valueBytes = this.#elements[index + 2] as number;
      setUint32Le(target, element, this.#elements[index] as number);
      // The offset counts from the start of the element, not of the page.
      setUint32Le(target, element + 4, data - element);
      setUint32Le(target, element + 8, keyBytes);
      setUint32Le(target, element + 12, valueBytes);
      data += keyBytes + valueBytes;
      element += ELEMENT_BYTES;
    }
    return data;
  }

  inlineBucket(): Buffer {
    const value = Buffer.alloc(BUCKET_HEADER_BYTES + this.bytes);
    this.encode(value, BUCKET_HEADER_BYTES, { id: 0, overflow: 0 });
    return value;
  }

  clear(): void {
    this.count = 0;
    this.#dataBytes = 0;
    // Shrink the buffer, so that one large value does not keep it large for all following pages.
    if (this.#data.length > MAX_KEPT_BYTES) this.#resize(USUAL_DATA_BYTES, 0);
  }

  #resize(bytes: number, keptBytes: number): void {
    const kept = this.#data.subarray(0, keptBytes);
    this.#memory = new ArrayBuffer(bytes);
    this.#data = new Uint8Array(this.#memory);
    this.#data.set(kept);
  }

  /** Adds an element's lengths and returns the offset for its key and value in `#data`. */
  #take(flags: number, keyBytes: number, valueBytes: number): number {
    const at = this.#dataBytes;
    this.#dataBytes += keyBytes + valueBytes;
    if (this.#dataBytes > this.#data.length) {
      this.#resize(Math.max(this.#dataBytes, 2 * this.#data.length), at);
    }
    const index = 3 * this.count++;
    if (index === this.#elements.length) {
      const grown = new Uint32Array(2 * index);
      grown.set(this.#elements);
      this.#elements = grown;
    }
    this.#elements[index] = flags;
    this.#elements[index + 1] = keyBytes;
    this.#elements[index + 2] = valueBytes;
    return at;
  }
}

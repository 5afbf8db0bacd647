import { compareRanges } from '../../base/compare-ranges.js';
import { BboltError, type BboltSite } from './bbolt-error.js';
import { decodePageHeader, ELEMENT_BYTES, PAGE_HEADER_BYTES, PageKind, readU64 } from './page.js';

/** Element flag of a nested bucket. Rows have no flags. */
export const BUCKET_FLAG = 1;
/** Length of a bucket's header. An inline page may follow the header. */
export const BUCKET_HEADER_BYTES = 16;

/**
 * A row or a nested bucket. For a bucket, `value` is the bucket's header, followed by its inline
 * page if it has one.
 */
export interface LeafElement {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly isBucket: boolean;
}

/** An element decoded from a page. */
export interface StoredElement extends LeafElement {
  readonly key: Buffer;
  readonly value: Buffer;
  /** Offset of the key from the start of the file. */
  readonly offset: number;
}

/** The positions of a leaf page's elements. Keys and values are stored without gaps. */
export interface LeafPlaces {
  /** The page including its overflow pages. */
  readonly bytes: Buffer;
  readonly site: BboltSite;
  readonly count: number;
  /**
   * The key offset and value offset of each element, followed by the offset at which the last value
   * ends.
   */
  readonly places: readonly number[];
  /** Index of the first element that is a nested bucket, or -1. */
  readonly firstBucket: number;
}

/**
 * Decodes the elements of a leaf page and checks that their keys are in strictly ascending order.
 * The elements are views of `page`.
 *
 * @param page the page including its overflow pages
 * @throws BboltError
 */
export function decodeLeaf(page: Buffer, site: BboltSite): StoredElement[] {
  return elementsOf(locateLeaf(page, site));
}

/** Creates the elements, whose keys and values are views of the page. */
export function elementsOf({ bytes, site, count, places }: LeafPlaces): StoredElement[] {
  const elements: StoredElement[] = [];
  for (let index = 0; index < count; index++) {
    const keyAt = places[2 * index] as number;
    const valueAt = places[2 * index + 1] as number;
    const end = places[2 * index + 2] as number;
    const flags = bytes.readUInt32LE(PAGE_HEADER_BYTES + index * ELEMENT_BYTES);
    elements.push({
      key: bytes.subarray(keyAt, valueAt),
      value: bytes.subarray(valueAt, end),
      isBucket: flags === BUCKET_FLAG,
      offset: site.offset + keyAt,
    });
  }
  return elements;
}

/**
 * Checks a leaf page and returns the positions of its elements, without creating an object for
 * each. The keys must be in strictly ascending order. bbolt always stores elements without gaps, so
 * a gap reveals a wrong count, offset or length.
 *
 * @param page the page including its overflow pages
 * @throws BboltError
 */
export function locateLeaf(page: Buffer, site: BboltSite): LeafPlaces {
  const { count } = decodePageHeader(page, 0);
  const dataAt = PAGE_HEADER_BYTES + count * ELEMENT_BYTES;
  if (dataAt > page.length) throw new BboltError(site, `a leaf of ${count} elements is cut off`);
  const places: number[] = [];
  let firstBucket = -1;
  let keyBeforeAt = 0;
  let keyBeforeEnd = 0;
  let dataEnd = dataAt;
  for (let index = 0; index < count; index++) {
    const at = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const flags = page.readUInt32LE(at);
    if (flags > BUCKET_FLAG)
      throw elementError(site, at, `a leaf element has unknown flags ${flags}`);
    const keyAt = at + page.readUInt32LE(at + 4);
    const valueAt = keyAt + page.readUInt32LE(at + 8);
    const end = valueAt + page.readUInt32LE(at + 12);
    if (keyAt < dataAt || end > page.length) {
      throw elementError(site, at, `leaf element ${index} points outside of its page`);
    }
    if (keyAt !== dataEnd) {
      throw elementError(site, at, `leaf element ${index} does not follow the one before it`);
    }
    dataEnd = end;
    if (index > 0 && compareRanges(page, keyBeforeAt, keyBeforeEnd, keyAt, valueAt) >= 0) {
      throw elementError(site, at, `leaf element ${index} is out of order`);
    }
    if (flags === BUCKET_FLAG && firstBucket === -1) firstBucket = index;
    places.push(keyAt, valueAt);
    keyBeforeAt = keyAt;
    keyBeforeEnd = valueAt;
  }
  places.push(dataEnd);
  return { bytes: page, site, count, places, firstBucket };
}

/** Returns the value of a bucket whose tree has the root page `root`. */
export function encodeBucket(root: number): Buffer {
  const value = Buffer.alloc(BUCKET_HEADER_BYTES);
  value.writeBigUInt64LE(BigInt(root), 0);
  return value;
}

/**
 * The location of a bucket's rows: a tree with this root page, or a leaf page inside the bucket's
 * value.
 */
export type BucketRoot = { readonly page: number } | { readonly inline: LeafPlaces };

/**
 * @param site position of the value
 * @throws BboltError
 */
export function decodeBucket(value: Buffer, site: BboltSite): BucketRoot {
  if (value.length < BUCKET_HEADER_BYTES) throw new BboltError(site, 'a bucket header is cut off');
  const page = readU64(value, 0);
  if (page !== 0) return { page };
  const inlineSite = { file: site.file, offset: site.offset + BUCKET_HEADER_BYTES };
  if (value.length < BUCKET_HEADER_BYTES + PAGE_HEADER_BYTES) {
    throw new BboltError(inlineSite, 'an inline bucket is cut off');
  }
  const leaf = value.subarray(BUCKET_HEADER_BYTES);
  if (decodePageHeader(leaf, 0).flags !== PageKind.leaf) {
    throw new BboltError(inlineSite, 'the page of an inline bucket is not a leaf');
  }
  return { inline: locateLeaf(leaf, inlineSite) };
}

function elementError({ file, offset }: BboltSite, at: number, reason: string): BboltError {
  return new BboltError({ file, offset: offset + at }, reason);
}

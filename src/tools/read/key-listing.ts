import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { FROM_KEY_END, prefixEnd } from '../../base/key-range.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type KeyPage, type KeySource, prefixRange, type SourceRange } from '../sources/source.js';

/**
 * Number of keys requested by the first read, and by the first read after a skipped directory.
 * Other reads request more keys.
 */
const FIRST_KEYS = 50;
const MAX_KEYS = 5_000;
/** A block ends after this many entries or reads. */
const BLOCK_ENTRIES = 1_000;
const BLOCK_READS = 30;
/** Number of blocks whose entries are kept. */
const KEPT_BLOCKS = 8;

/**
 * A key or a directory. A directory stands for all keys that are equal up to the next separator.
 */
export interface ListingEntry {
  /** The key, or the prefix of a directory, in Latin-1. */
  readonly name: KeyText;
  /** The key without its value; undefined for a directory. */
  readonly keyValue: KeyValue | undefined;
}

/** Consecutive entries of a listing. */
interface Block {
  /** The key range that begins with the block's first entry. */
  readonly range: SourceRange;
  /** Number of entries. */
  size: number;
  /** Undefined if the entries were dropped to save memory. */
  entries: readonly ListingEntry[] | undefined;
}

export interface KeyListingOptions {
  readonly source: KeySource;
  /** The common prefix of all entries, in Latin-1. */
  readonly prefix: KeyText;
  /** The separator between the parts of a key, as a non-empty Latin-1 string. */
  readonly separator: string;
}

/**
 * The directories and keys below a prefix. They are read on demand, and the keys inside a directory
 * are skipped. Only a few thousand entries are kept in memory. For the other entries read so far,
 * the listing keeps only the start key of each block of about a thousand entries.
 */
export class KeyListing {
  readonly prefix: KeyText;
  readonly #source: KeySource;
  readonly #separator: string;
  readonly #blocks: Block[] = [];
  /** The blocks whose entries are kept, least recently used first. */
  #recent: Block[] = [];
  /** Number of keys that the next read requests. */
  #limit = FIRST_KEYS;
  #rest: SourceRange | undefined;

  constructor({ source, prefix, separator }: KeyListingOptions) {
    this.prefix = prefix;
    this.#source = source;
    this.#separator = separator;
    this.#rest = prefixRange(keyBytes(prefix));
  }

  /** Number of entries found so far. */
  get length(): number {
    return this.#blocks.reduce((sum, { size }) => sum + size, 0);
  }

  /** Whether all entries have been found. */
  get isComplete(): boolean {
    return this.#rest === undefined;
  }

  /** The directory that contains the entries: the prefix up to its last separator. */
  get directory(): KeyText {
    return directoryOf(this.prefix, this.#separator);
  }

  /** Returns the entry at a position, or undefined if it is not in memory. */
  at(position: number): ListingEntry | undefined {
    const found = this.#find(position);
    return found?.block.entries?.[position - found.start];
  }

  /** Returns the name of the entry to which a key belongs. */
  nameOf(key: KeyText): KeyText {
    return subdirectoryOf(key, this.directory, this.#separator) ?? key;
  }

  /** Reads the entries from position `start` to `end` if they are not in memory. */
  async load(start: number, end: number): Promise<void> {
    for (let position = start; position < end; ) {
      const found = this.#find(position);
      if (found === undefined) {
        if (this.#rest === undefined) return;
        await this.#append(this.#rest);
        continue;
      }
      const { block, index } = found;
      block.entries ??= await this.#readAll({ ...block.range, rangeEnd: this.#endOf(index) });
      block.size = block.entries.length;
      this.#keep(block);
      position = found.start + Math.max(1, block.size);
    }
  }

  /**
   * Reads the entries from position `start` to `end` again, because keys may have changed. Only
   * entries in the same block as the entry at `start` are read.
   */
  async refresh(start: number, end: number): Promise<void> {
    const found = this.#find(start);
    const { block, index } = found ?? { block: this.#blocks[0], index: 0 };
    if (block?.entries === undefined) return;
    const first = start - (found?.start ?? start);
    const last = Math.min(block.size, first + end - start);
    const [from, to] = [block.entries[first]?.name, block.entries[last]?.name];
    const fresh = await this.#readAll({
      key: first === 0 || from === undefined ? block.range.key : keyBytes(from),
      rangeEnd: to === undefined ? this.#endOf(index) : keyBytes(to),
    });
    block.entries = [...block.entries.slice(0, first), ...fresh, ...block.entries.slice(last)];
    block.size = block.entries.length;
  }

  /**
   * Returns the first entries found so far, while the first read of the source is still running.
   */
  async soFar(): Promise<readonly ListingEntry[]> {
    const { pageSoFar } = this.#source;
    if (pageSoFar === undefined) return [];
    const range = prefixRange(keyBytes(this.prefix));
    return (await this.#readBlock(range, pageSoFar.bind(this.#source))).entries;
  }

  #find(position: number): { block: Block; index: number; start: number } | undefined {
    let start = 0;
    for (const [index, block] of this.#blocks.entries()) {
      if (position < start + block.size) return { block, index, start };
      start += block.size;
    }
    return undefined;
  }

  async #append(range: SourceRange): Promise<void> {
    const { entries, rest } = await this.#readBlock(range);
    this.#rest = rest;
    const block = { range, size: entries.length, entries };
    this.#blocks.push(block);
    this.#keep(block);
  }

  /** Returns the end of a block's key range. */
  #endOf(index: number): Buffer {
    const next = this.#blocks[index + 1]?.range ?? this.#rest;
    return next?.key ?? prefixRange(keyBytes(this.prefix)).rangeEnd;
  }

  #keep(block: Block): void {
    this.#recent = [...this.#recent.filter((other) => other !== block), block];
    const dropped = this.#recent.length > KEPT_BLOCKS ? this.#recent.shift() : undefined;
    if (dropped !== undefined) dropped.entries = undefined;
  }

  async #readAll(range: SourceRange): Promise<ListingEntry[]> {
    const all: ListingEntry[] = [];
    for (let left: SourceRange | undefined = range; left !== undefined; ) {
      const { entries, rest } = await this.#readBlock(left);
      all.push(...entries);
      left = rest;
    }
    return all;
  }

  /** Reads entries until a block is full, and returns the rest of the range. */
  async #readBlock(
    range: SourceRange,
    readPage: KeySource['page'] = (request) => this.#source.page(request),
  ): Promise<{ entries: ListingEntry[]; rest: SourceRange | undefined }> {
    const entries: ListingEntry[] = [];
    let rest: SourceRange | undefined = range;
    for (let reads = 0; rest !== undefined && reads < BLOCK_READS; reads++) {
      if (entries.length >= BLOCK_ENTRIES) break;
      const page: KeyPage = await readPage({ range: rest, limit: this.#limit, keysOnly: true });
      for (const keyValue of page.keyValues) {
        const key = keyText(keyValue.key);
        const name = this.nameOf(key);
        const isDirectory =
          name !== key || (key.endsWith(this.#separator) && key !== this.directory);
        if (!isDirectory) entries.push({ name, keyValue });
        else if (entries.at(-1)?.name !== name) entries.push({ name, keyValue: undefined });
      }
      rest = page.rest;
      const last = entries.at(-1);
      if (rest === undefined || last === undefined) continue;
      const isInside = last.keyValue === undefined && keyText(rest.key).startsWith(last.name);
      // Skip the other keys of the directory.
      if (isInside) rest = rangeAfterPrefix(last.name, rest);
      this.#limit = isInside ? FIRST_KEYS : Math.min(MAX_KEYS, 4 * this.#limit);
    }
    return { entries, rest };
  }
}

/**
 * Returns the part of a range that follows all keys with `prefix`, or undefined if that part is
 * empty.
 */
function rangeAfterPrefix(prefix: KeyText, { rangeEnd }: SourceRange): SourceRange | undefined {
  const key = prefixEnd(keyBytes(prefix));
  if (key === FROM_KEY_END) return undefined;
  return rangeEnd === FROM_KEY_END || key.compare(rangeEnd) < 0 ? { key, rangeEnd } : undefined;
}

/** Returns a prefix up to its last separator. */
export function directoryOf(prefix: KeyText, separator: string): KeyText {
  const end = prefix.lastIndexOf(separator);
  return end < 0 ? '' : prefix.slice(0, end + separator.length);
}

/** Returns the directory right below `parent` that contains a key, if there is one. */
export function subdirectoryOf(
  key: KeyText,
  parent: KeyText,
  separator: string,
): KeyText | undefined {
  const start = parent.length;
  // A separator at the beginning belongs to the first part.
  const from = key.startsWith(separator, start) ? start + separator.length : start;
  const end = key.indexOf(separator, from);
  return end < 0 ? undefined : key.slice(0, end + separator.length);
}

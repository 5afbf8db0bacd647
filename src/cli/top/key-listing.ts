import type { KeyText } from '../../base/bytes.js';
import {
  directoryOf,
  type Level,
  type LevelEntry,
  listLevel,
  subdirectoryOf,
} from '../../tools/read/list-level.js';
import { isUnsorted } from '../../tools/sources/abilities.js';
import type { KeySource } from '../../tools/sources/source.js';

/** Maximum number of entries that are read as one block. */
const BLOCK_ENTRIES = 5_000;
/** Number of blocks whose entries stay in memory. */
const KEPT_BLOCKS = 8;

/**
 * A run of consecutive entries: those with names from `from` up to, but not including, `to`. The
 * last block of a listing has no `to`. A block keeps its bounds and its size when its entries are
 * dropped, so positions stay valid and the entries can be read again.
 */
interface Block {
  readonly from: KeyText;
  readonly to: KeyText | undefined;
  size: number;
  /** Undefined if the entries were dropped to save memory. */
  entries: readonly LevelEntry[] | undefined;
}

interface KeyListingOptions {
  readonly source: KeySource;
  readonly prefix: KeyText;
  readonly separator: string;
}

/**
 * The keys and directories directly below a prefix, addressed by position so that `top` can scroll
 * through them. A directory may have millions of entries, so they are read in blocks when they are
 * needed, and only the blocks that were used last stay in memory.
 */
export class KeyListing {
  readonly prefix: KeyText;
  readonly directory: KeyText;
  readonly #options: KeyListingOptions;
  readonly #blocks: Block[] = [];
  /** The blocks whose entries are kept, least recently used first. */
  #recent: Block[] = [];

  constructor(options: KeyListingOptions) {
    this.#options = options;
    this.prefix = options.prefix;
    this.directory = directoryOf(options.prefix, options.separator);
  }

  /** Number of entries found so far. */
  get length(): number {
    return this.#blocks.reduce((sum, { size }) => sum + size, 0);
  }

  get isComplete(): boolean {
    return this.#blocks.length > 0 && this.#blocks.at(-1)?.to === undefined;
  }

  /** Returns the entry at a position, or undefined if it is not in memory. */
  at(position: number): LevelEntry | undefined {
    const [block, offset] = this.#find(position);
    return block?.entries?.[offset];
  }

  /** Returns the name of the entry to which a key belongs. */
  nameOf(key: KeyText): KeyText {
    return subdirectoryOf(key, this.directory, this.#options.separator) ?? key;
  }

  /** Reads the entries from position `start` to `end` if they are not in memory. */
  async load(start: number, end: number): Promise<void> {
    for (let position = start; position < end;) {
      const [block, offset] = this.#find(position);
      if (block !== undefined) {
        this.#keep(block, block.entries ?? (await this.#readAll(block.from, block.to)));
        position += Math.max(1, block.size - offset);
        continue;
      }
      if (this.isComplete) return;
      const from = this.#blocks.at(-1)?.to ?? '';
      const { entries, next: to } = await this.#read(from);
      this.#blocks.push(this.#keep({ from, to, size: 0, entries }, entries));
    }
  }

  /** Reads the entries from position `start` to `end` again, as far as they are in one block. */
  async refresh(start: number, end: number): Promise<void> {
    const [block = this.#blocks[0], first] = this.#find(start);
    if (block?.entries === undefined) return;
    const [entries, last] = [block.entries, first + end - start];
    const from = (first > 0 && entries[first]?.name) || block.from;
    const fresh = await this.#readAll(from, entries[last]?.name ?? block.to);
    this.#keep(block, [...entries.slice(0, first), ...fresh, ...entries.slice(last)]);
  }

  /**
   * Returns a preview of the first entries. A file whose keys are not sorted must be read to its
   * end before the real listing is known, and meanwhile this lists the keys that were seen so far.
   * @param count how many entries are wanted. The preview is read for every redraw, so a whole
   *   block would slow down the reading of the file.
   */
  async soFar(count: number): Promise<readonly LevelEntry[]> {
    const { source } = this.#options;
    if (!isUnsorted(source)) return [];
    const page = source.pageSoFar.bind(source);
    const options = { ...this.#options, limit: Math.min(count, BLOCK_ENTRIES), keysOnly: true };
    return (await listLevel({ ...source, page }, options)).entries;
  }

  #find(position: number): [block: Block | undefined, offset: number] {
    let offset = position;
    for (const block of this.#blocks) {
      if (offset < block.size) return [block, offset];
      offset -= block.size;
    }
    return [undefined, 0];
  }

  /** Stores the entries of a block, and drops those of the block that was used longest ago. */
  #keep(block: Block, entries: readonly LevelEntry[]): Block {
    this.#recent = [...this.#recent.filter((other) => other !== block), block];
    const dropped = this.#recent.length > KEPT_BLOCKS ? this.#recent.shift() : undefined;
    if (dropped !== undefined) dropped.entries = undefined;
    return Object.assign(block, { entries, size: entries.length });
  }

  async #readAll(from: KeyText, to: KeyText | undefined): Promise<LevelEntry[]> {
    const { entries, next } = await this.#read(from, to);
    return next === undefined ? entries : entries.concat(await this.#readAll(next, to));
  }

  #read(from: KeyText, to?: KeyText): Promise<Level> {
    const { source } = this.#options;
    return listLevel(source, { ...this.#options, from, to, limit: BLOCK_ENTRIES, keysOnly: true });
  }
}

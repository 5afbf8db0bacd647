import { type KeyText, keyBytes } from '../../../base/bytes.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { isIndexLoss, readExtract, readIndex } from '../segments/index-reader.js';
import type { Segment } from '../segments/segment.js';
import type { SegmentContent } from '../segments/segment-content.js';
import type { IndexEntry, SegmentIndex } from '../segments/segment-index.js';
import type { SegmentReader } from '../segments/segment-store.js';

/** The keys of a range that pass a filter. */
export interface WantedKeys extends RangeBounds {
  readonly keyFilter?: ((key: Buffer) => boolean) | undefined;
}

/**
 * The smallest file that has all changes of some keys in a segment. It is `nothing` if the keys do
 * not change there.
 */
type Needed = 'nothing' | 'extract' | 'segment';

/**
 * The index of one file of stored changes (a segment). `chain-rows.ts` calls such a file a *block*,
 * and asks this class what must be read of it for some keys: nothing, the extract, or the whole
 * segment. The answer is the whole segment while the index is unread, and also if the index or the
 * extract is *lost*, which means missing or damaged. So an index can save time, but cannot change a
 * result.
 */
export class BlockIndex {
  /** Whether {@link read} has ended, with or without an index. */
  isRead = false;
  reading: Promise<void> | undefined;
  readonly #reader: SegmentReader;
  readonly #segment: Segment;
  readonly #previousHash: number | undefined;
  #index: SegmentIndex | undefined;
  #isExtractLost = false;

  /** @param previous the file before the segment */
  constructor(reader: SegmentReader, segment: Segment, previous: Segment | undefined) {
    const isAdjacent = previous?.end.revision === segment.firstRevision - 1;
    this.#reader = reader;
    this.#segment = segment;
    this.#previousHash = isAdjacent ? previous.end.hash : undefined;
  }

  /**
   * Fetches the index, once. A caller that only reads ahead need not await the result, because a
   * later call returns the same promise.
   */
  read(): Promise<void> {
    if (this.reading !== undefined) return this.reading;
    this.reading = unlessLost(readIndex(this.#reader, this.#segment)).then((index) => {
      const expected = this.#previousHash;
      // The index has the hash of the revision before its segment. If the previous file ends with
      // another hash, the two files are not of one history. The index is then ignored, so that the
      // segment itself is read, and that read reports the mismatch.
      const fits = expected === undefined || expected === (index?.header.previousHash ?? expected);
      this.#index = fits ? index : undefined;
      this.isRead = true;
    });
    this.reading.catch(() => {});
    return this.reading;
  }

  /**
   * Yields the entries of a range of keys. Yields none while the index is unread, and if it is
   * lost.
   */
  *entriesIn(keys: RangeBounds): Generator<IndexEntry> {
    for (const entry of this.#index?.entriesFrom(keys.start) ?? []) {
      if (!isWithin(entry.key, keys)) return;
      yield entry;
    }
  }

  /** The index; undefined until it has been read, and if it is lost. */
  get content(): SegmentIndex | undefined {
    return this.#index;
  }

  neededFor(wanted: WantedKeys): Needed {
    if (this.#index === undefined) return 'segment';
    let needed: Needed = 'nothing';
    for (const entry of this.entriesIn(wanted)) {
      if (wanted.keyFilter?.(keyBytes(entry.key)) === false) continue;
      needed = this.#placeOf(entry);
      if (needed === 'segment') break;
    }
    return needed;
  }

  neededForKey(key: KeyText): Needed {
    if (this.#index === undefined) return 'segment';
    const entry = this.#index.entryOf(key);
    return entry === undefined ? 'nothing' : this.#placeOf(entry);
  }

  /**
   * Fetches the extract. Returns undefined if it is lost, and from then on its keys need the whole
   * segment.
   */
  async extract(): Promise<SegmentContent | undefined> {
    const index = this.#index;
    const content = index && (await unlessLost(readExtract(this.#reader, this.#segment, index)));
    this.#isExtractLost = content === undefined;
    return content;
  }

  #placeOf({ isExtracted }: IndexEntry): Needed {
    return isExtracted && !this.#isExtractLost ? 'extract' : 'segment';
  }
}

/**
 * Turns the failure to read an index or an extract into undefined. The segment has all that these
 * files have, so their loss only costs time.
 */
function unlessLost<T>(reading: Promise<T>): Promise<T | undefined> {
  return reading.catch((error: unknown) => {
    if (isIndexLoss(error)) return undefined;
    throw error;
  });
}

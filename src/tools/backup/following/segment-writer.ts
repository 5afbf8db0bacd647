import { createHash, type Hash } from 'node:crypto';
import { mapInParallel } from '../../../base/chunks.js';
import type { EncryptionKeys } from '../../encryption/encryption-keys.js';
import {
  type BackupStore,
  PARALLEL_REQUESTS,
  StoreError,
  writeStored,
} from '../../stores/store.js';
import type { Manifest } from '../manifest.js';
import { publishIndex } from '../segments/index-writer.js';
import { writeMark } from '../segments/marks.js';
import { checksumFile, isEmptySegment, type Segment } from '../segments/segment.js';
import { type SegmentHeader, segmentContent } from '../segments/segment-content.js';
import { publishSegment } from '../segments/segment-store.js';
import type { OpenSegment } from './open-segment.js';

/**
 * This many files of one level are merged into one file of the next level. A new segment has level
 * 0.
 */
const MERGED_FILES = 16;
/** Limit of the uncompressed size of a merged file, and so of the records that stay in memory. */
const MERGED_BYTES = 8 * 1024 * 1024;

interface SegmentWriterOptions {
  readonly store: BackupStore;
  readonly manifest: Pick<Manifest, 'name' | 'clusterId'>;
  /** See segmentEncryption. */
  readonly keys: EncryptionKeys | undefined;
  /**
   * The file of the backup's last stored segment, if that segment has no changes. It only records
   * that the cluster was idle until some time, so it is removed when the next segment is published.
   */
  readonly idleFile?: string | undefined;
  /**
   * Is called if merging or removing files fails. That leaves needless files, but loses no changes.
   */
  readonly onUntidy: (error: StoreError) => void;
  /** Gets failures that leave a segment without its index. */
  readonly onUnindexed?: ((error: StoreError) => void) | undefined;
}

/** A published segment whose records are still held in memory, for merging and for its index. */
interface HeldSegment {
  readonly segment: Segment;
  readonly previousHash: number | undefined;
  readonly parts: readonly Buffer[];
  /** Size of the parts. */
  readonly bytes: number;
  /** How often its records were merged. */
  readonly level: number;
}

/**
 * Publishes the segments of a backup for the backup follower, and merges small ones into larger
 * ones.
 *
 * The backup follower publishes a small file every few seconds, which would make thousands a day.
 * So 16 small files are merged into one, 16 of those into a larger one, and so on up to 8 MiB of
 * records. A file that will not be merged again gets an index. The records stay in memory until
 * then, because the backup follower may have only the public key, and so cannot read its own files.
 */
export class SegmentWriter {
  readonly #options: SegmentWriterOptions;
  /** Consecutive segments that may still be merged. */
  #mergeable: HeldSegment[] = [];
  #newest: HeldSegment | undefined;
  #idleFile: string | undefined;

  constructor(options: SegmentWriterOptions) {
    this.#options = options;
    this.#idleFile = options.idleFile;
  }

  /**
   * Writes the collected changes as a new segment. A call that has failed can be repeated. After a
   * successful one, call {@link tidy} before the next segment is published.
   * @param previousHash hash of the last revision before the segment
   * @throws StoreError
   */
  async publish(open: OpenSegment, previousHash: number | undefined): Promise<Segment> {
    const { store, manifest } = this.#options;
    const { start, end, untilMillis, isBehind, untimed, buffer } = open;
    // If some changes have no exact times, the marks that say so are written before the segment.
    // Otherwise somebody who lists the store between the two writes would see the segment without
    // them, and conclude that any time within it can be restored.
    for (const period of untimed) {
      await writeMark(store, { backup: manifest.name, kind: 'untimed', ...period });
    }
    const facts = { firstRevision: start.revision + 1, end, untilMillis, isBehind };
    const segment = await this.#write(facts, previousHash, buffer.parts);
    this.#newest = { segment, previousHash, parts: buffer.parts, bytes: buffer.bytes, level: 0 };
    return segment;
  }

  /**
   * Merges the segments before the newest one if a merge is due, and removes the files that are
   * then needless. Returns how many bytes of the store that has saved.
   *
   * The newest segment is never merged, for the sake of readers that list the store meanwhile. Such
   * a listing may miss both the new merged file and the small files that it replaces. If the newest
   * segment is still there, the reader sees a gap before it, and lists again. If the newest were
   * missing too, the reader would believe that the history ends earlier.
   */
  async tidy(): Promise<number> {
    const [newest, idle] = [this.#newest, this.#idleFile];
    if (newest === undefined) return 0;
    const { segment, bytes } = newest;
    this.#newest = undefined;
    this.#idleFile = isEmptySegment(segment) ? segment.file : undefined;
    if (idle !== undefined && idle !== segment.file) await this.#remove([idle]);
    if (isEmptySegment(segment)) return 0;
    const isFull = sumOf(this.#mergeable) + bytes > MERGED_BYTES;
    const merging = this.#mergeable.splice(isFull ? 0 : this.#firstToMerge());
    const merged = merging.length > 1 ? await this.#merge(merging) : undefined;
    if (merged !== undefined && !isFull) this.#mergeable.push(merged);
    // Either the merged file has reached its final size, or the merge has failed. After a failure
    // the earlier segments are no longer merged either, because only consecutive segments can be.
    else if (merging.length > 0) this.#mergeable = [];
    await this.#holdOrIndex(newest);
    if (isFull) {
      const finished = merging.length === 1 ? merging[0] : merged;
      if (finished !== undefined) await this.#index(finished);
    }
    return merged ? sumOf(merging.map((each) => each.segment)) - merged.segment.bytes : 0;
  }

  /**
   * Keeps a new segment for a later merge. One that is too large for that gets its index at once.
   */
  async #holdOrIndex(newest: HeldSegment): Promise<void> {
    if (newest.bytes > MERGED_BYTES) await this.#index(newest);
    // The records are copied into one buffer of their exact size, which frees the unused end of the
    // last buffer that they were collected in.
    else this.#mergeable.push({ ...newest, parts: [Buffer.concat(newest.parts)] });
  }

  /**
   * Call this after the last segment. The segments that were waiting for a merge now stay as they
   * are, so it writes their indexes.
   */
  async finish(): Promise<void> {
    for (const each of this.#mergeable.splice(0)) if (!(await this.#index(each))) return;
  }

  /**
   * Writes the index of a segment that will not be merged again. Returns false if the store fails.
   */
  async #index({ segment, previousHash, parts }: HeldSegment): Promise<boolean> {
    const { store, keys, onUnindexed } = this.#options;
    try {
      await publishIndex(
        store,
        { segment, header: this.#headerOf(segment, previousHash), parts },
        keys,
      );
      return true;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      onUnindexed?.(error);
      return false;
    }
  }

  /**
   * Returns the position in `#mergeable` from which the segments are to be merged now, or the
   * length of that array if no merge is due. A merge is due when the last sixteen segments have
   * level 0. If fifteen of level 1 precede them, the result would be the sixteenth of that level,
   * so these fifteen are included in the same merge, and likewise for higher levels.
   */
  #firstToMerge(): number {
    let first = this.#mergeable.length;
    for (let level = 0, count = MERGED_FILES; ; level++, count = MERGED_FILES - 1) {
      if (this.#mergeable[first - count]?.level !== level) return first;
      first -= count;
    }
  }

  /** Returns undefined if the store has refused the merged file. */
  async #merge(held: readonly HeldSegment[]): Promise<HeldSegment | undefined> {
    const [{ previousHash, level, segment: first }] = held as [HeldSegment];
    const { end, untilMillis, isBehind } = (held.at(-1) as HeldSegment).segment;
    const facts = { firstRevision: first.firstRevision, end, untilMillis, isBehind };
    const parts = held.flatMap((each) => each.parts);
    const hash = createHash('sha256');
    const segment = await this.#write(facts, previousHash, parts, hash).catch(this.#report);
    if (segment === undefined) return undefined;
    const areRemoved = await this.#remove(held.map((each) => each.segment.file));
    // The small files could not be removed, so the store has these changes twice. A later `backup
    // prune` may remove the small files, but must first check that the merged file is sound. It
    // cannot decrypt that file, so a checksum of the encrypted bytes is stored for it.
    if (!areRemoved && segment.isEncrypted) {
      const checksum = checksumFile(segment, hash.digest('hex'));
      await writeStored(this.#options.store, checksum).catch(this.#report);
    }
    return { segment, previousHash, parts, bytes: sumOf(held), level: level + 1 };
  }

  /**
   * Removes files, and returns true if all are gone. The first is removed alone, so that a store
   * that forbids deletions gets one request and not hundreds.
   */
  #remove(files: readonly string[]): Promise<boolean | undefined> {
    const remove = (some: readonly string[]) =>
      mapInParallel(some, PARALLEL_REQUESTS, (file) => this.#options.store.remove(file));
    return remove(files.slice(0, 1))
      .then(() => remove(files.slice(1)))
      .then(() => true, this.#report);
  }

  readonly #report = (error: unknown): undefined => {
    if (!(error instanceof StoreError)) throw error;
    this.#options.onUntidy(error);
  };

  #write(
    facts: Pick<Segment, 'firstRevision' | 'end' | 'untilMillis' | 'isBehind'>,
    previousHash: number | undefined,
    parts: readonly Buffer[],
    hash?: Hash,
  ): Promise<Segment> {
    const { store, manifest, keys } = this.#options;
    const isEncrypted = keys !== undefined;
    const content = segmentContent(this.#headerOf(facts, previousHash), parts);
    return publishSegment(
      store,
      { backup: manifest.name, ...facts, isEncrypted },
      content,
      keys,
      hash,
    );
  }

  #headerOf(
    { firstRevision, end }: Pick<Segment, 'firstRevision' | 'end'>,
    previousHash: number | undefined,
  ): SegmentHeader {
    const { name: backup, clusterId } = this.#options.manifest;
    return { clusterId, backup, firstRevision, lastRevision: end.revision, previousHash };
  }
}

function sumOf(items: readonly { readonly bytes: number }[]): number {
  return items.reduce((sum, { bytes }) => sum + bytes, 0);
}

import type { Hash } from 'node:crypto';
import { promisify } from 'node:util';
import { gunzip, gunzipSync } from 'node:zlib';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { oneByOne } from '../../../base/chunks.js';
import { noteBufferGarbage } from '../../../base/platform/process/buffer-garbage.js';
import { BackupDamage } from '../../archives/damage.js';
import { decrypted } from '../../encryption/encryption.js';
import {
  BackupKeyError,
  type DecryptionKeys,
  type EncryptionKeys,
} from '../../encryption/encryption-keys.js';
import {
  type BackupStore,
  isFileRefusal,
  listedInstead,
  readStored,
  StoreError,
  type UnpublishedFile,
} from '../../stores/store.js';
import type { Manifest } from '../manifest.js';
import { packed } from '../snapshot-stream.js';
import { isZlibError } from '../unpacking/unpack.js';
import { longestRun } from './chain.js';
import { Continuation, SegmentDamage } from './continuation.js';
import { isEmptySegment, parseSegment, type Segment, segmentFile } from './segment.js';
import {
  decodeSegment,
  type SegmentContent,
  type SegmentHeader,
  type SegmentRecord,
} from './segment-content.js';
import { segmentDecryption } from './segment-keys.js';

/*
 * Writes and reads single segments of a store. Writing compresses, encrypts and publishes a
 * segment, and reading fetches, unpacks and checks it.
 *
 * The backup follower merges small segments into larger ones, and removes the small ones. So a file
 * that a reader has listed may be gone when it is fetched. The reader then takes the same changes
 * from other files, and does likewise if a file is damaged. Such a file is called *lost* here.
 */

/** Limits of what is fetched ahead: the number of files, and their size in the store. */
const AHEAD_FILES = 32;
const AHEAD_BYTES = 16 * 1024 * 1024;
/**
 * A file below this size is decompressed on the main thread, because handing it to another thread
 * costs more time than it saves.
 */
const SMALL_BYTES = 32 * 1024;
/**
 * The size of zlib's output buffer: `factor` times the compressed size, but at most `bytes`.
 * Content that fits into the buffer is decompressed in one step, and is not copied again.
 */
const ROOM = { factor: 16, bytes: 9 * 1024 * 1024 };
/** The search for files that replace a lost one ends after this many unreadable ones. */
const MAX_REPLACEMENTS = 8;

/**
 * Publishes a segment: nobody sees the file before it is complete.
 * @param keys the result of `segmentEncryption` (`segment-keys.ts`)
 * @param hash is updated with the bytes of the file, for a caller that wants its checksum
 * @throws StoreError
 */
export async function publishSegment(
  store: BackupStore,
  facts: Omit<Segment, 'file' | 'bytes'>,
  content: Iterable<Buffer>,
  keys: EncryptionKeys | undefined,
  hash?: Hash,
): Promise<Segment> {
  const name = segmentFile(facts);
  let file: UnpublishedFile | undefined;
  try {
    file = await store.create(name);
    let bytes = 0;
    for await (const chunk of packed(oneByOne(content), keys, 'gzip')) {
      hash?.update(chunk);
      await file.write(chunk);
      bytes += chunk.length;
    }
    await file.publish();
    return { ...facts, file: name, bytes };
  } catch (error) {
    // The file may exist despite the error: the store's answer may have been lost, or an earlier
    // attempt may have stored it. If the store lists the file, the write counts as done. A caller
    // that wants the checksum gets the error instead, because the stored file may have other bytes
    // than the ones that were hashed here.
    if (hash !== undefined) throw error;
    return { ...facts, file: name, bytes: (await listedInstead(store, name, error)).bytes };
  } finally {
    await file?.discard();
  }
}

/** Reads the segments of one backup. */
export class SegmentReader {
  /** The first damaged file whose changes came from other files. */
  replacedDamage: SegmentDamage | undefined;
  readonly #store: BackupStore;
  readonly #manifest: Manifest;
  readonly #keys: DecryptionKeys | undefined;
  readonly #fetchFile: (name: string) => Promise<Buffer>;
  #segmentKeys: Promise<DecryptionKeys | undefined> | undefined;
  /**
   * The file from which the changes of a lost file were last taken. A merged file replaces many
   * small ones, so it probably also has the changes of the next lost file, and is kept for that.
   */
  #replacement: { readonly segment: Segment; readonly content: SegmentContent } | undefined;
  #replacing: Promise<unknown> = Promise.resolve();

  /**
   * @param fetchFile returns the content of a file, for a caller that may have fetched it already
   */
  constructor(
    store: BackupStore,
    manifest: Manifest,
    keys: DecryptionKeys | undefined,
    fetchFile: (name: string) => Promise<Buffer> = (name) => readStored(store, name),
  ) {
    this.#fetchFile = fetchFile;
    this.#store = store;
    this.#manifest = manifest;
    this.#keys = keys;
  }

  /**
   * Reads a segment and checks that its content matches its name and the manifest. If the file was
   * merged since the listing, or is damaged, its changes come from other files that have them.
   * @throws BackupDamage, which names the file; BackupKeyError, StoreError
   */
  read(segment: Segment): Promise<SegmentContent> {
    return this.#contentOf(segment, this.#fetch(segment));
  }

  /** Checks one file as {@link read} does, but fails if that very file is damaged or missing. */
  async check(segment: Segment): Promise<void> {
    await this.#decode(segment, this.#fetch(segment));
  }

  /**
   * Returns the content of a segment's index or extract, which are packed and encrypted like the
   * segment.
   * @throws BackupDamage, BackupKeyError, StoreError, or an error of zlib
   */
  async readCompanion(segment: Segment, file: string): Promise<Buffer> {
    return this.#unpack(await this.#fetchFile(file), segment);
  }

  /** Reads segments in order, and fetches the next ones meanwhile. Throws as {@link read}. */
  async *readAll(segments: readonly Segment[]): AsyncGenerator<[Segment, SegmentContent]> {
    const ahead: Promise<Buffer>[] = [];
    let bytes = 0;
    try {
      for (const [at, segment] of segments.entries()) {
        for (const next of segments.slice(at + ahead.length, at + AHEAD_FILES)) {
          if (ahead.length > 0 && bytes + next.bytes > AHEAD_BYTES) break;
          const fetching = this.#fetch(next);
          // This only prevents an unhandled rejection. The error is thrown when the loop reaches
          // that segment.
          fetching.catch(() => {});
          ahead.push(fetching);
          bytes += next.bytes;
        }
        bytes -= segment.bytes;
        yield [segment, await this.#contentOf(segment, ahead.shift() as Promise<Buffer>)];
      }
    } finally {
      await Promise.allSettled(ahead);
    }
  }

  /**
   * Fetches the file of a segment, unless the segment has no changes. Such a segment only records a
   * time, which is in its name, and the backup follower removes it when it writes the next one.
   */
  async #fetch(segment: Segment): Promise<Buffer> {
    return isEmptySegment(segment) ? EMPTY_BYTES : this.#fetchFile(segment.file);
  }

  async #contentOf(segment: Segment, file: Promise<Buffer>): Promise<SegmentContent> {
    try {
      return await this.#decode(segment, file);
    } catch (error) {
      if (!isLoss(error)) throw error;
      const replacing = this.#replacing.then(() => this.#fromOthers(segment));
      this.#replacing = Promise.allSettled([replacing]);
      const content = await replacing;
      if (content === undefined) throw error;
      // A missing file is not reported as damage, because the backup follower removes the files
      // that it has merged.
      if (error instanceof SegmentDamage && !isFileRefusal(error.cause))
        this.replacedDamage ??= error;
      return content;
    }
  }

  async #decode(segment: Segment, file: Promise<Buffer>): Promise<SegmentContent> {
    const expected = this.#headerOf(segment);
    if (isEmptySegment(segment)) return { header: expected, records: () => [] };
    try {
      const content = decodeSegment(await this.#unpack(await file, segment));
      const fields = Object.keys(expected) as (keyof SegmentHeader)[];
      if (fields.every((field) => content.header[field] === expected[field])) return content;
      throw new BackupDamage('its content belongs to another segment');
    } catch (error) {
      throw namingSegment(segment, error);
    }
  }

  async #unpack(file: Buffer, { isEncrypted }: Segment): Promise<Buffer> {
    const compressed = isEncrypted ? await this.#decrypt(file) : file;
    if (compressed.length < SMALL_BYTES) return gunzipSync(compressed);
    const chunkSize = Math.min(ROOM.factor * compressed.length, ROOM.bytes);
    noteBufferGarbage(chunkSize);
    return promisify(gunzip)(compressed, { chunkSize });
  }

  async #decrypt(file: Buffer): Promise<Buffer> {
    this.#segmentKeys ??= segmentDecryption(this.#store, this.#manifest, this.#keys);
    const chunks: Uint8Array[] = [];
    for await (const chunk of decrypted(oneByOne([file]), await this.#segmentKeys))
      chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  #headerOf({ backup, firstRevision, end }: Segment): SegmentHeader {
    const { clusterId } = this.#manifest;
    return { clusterId, backup, firstRevision, lastRevision: end.revision };
  }

  /** Returns the changes of a segment from other files; undefined if they do not have them all. */
  async #fromOthers(lost: Segment): Promise<SegmentContent | undefined> {
    const failed = new Set([lost.file]);
    const start = { revision: lost.firstRevision - 1, hash: undefined };
    // Returns consecutive files that together have all revisions of the lost one, or none.
    const coverOf = (all: readonly Segment[]): readonly Segment[] => {
      const usable = all.filter(({ backup, file }) => backup === lost.backup && !failed.has(file));
      const { segments } = longestRun(start, Number.POSITIVE_INFINITY, usable);
      return segments.slice(
        0,
        segments.findIndex((at) => at.end.revision >= lost.end.revision) + 1,
      );
    };
    while (failed.size <= MAX_REPLACEMENTS) {
      const known = coverOf(this.#replacement ? [this.#replacement.segment] : []);
      const cover = known.length > 0 ? known : coverOf(await listSegments(this.#store));
      if (cover.length === 0) break;
      const continuation = new Continuation(start.revision, lost.end.revision);
      const parts: SegmentRecord[][] = [];
      try {
        for (const segment of cover) {
          if (this.#replacement?.segment.file !== segment.file) {
            const content = await this.#decode(segment, this.#fetch(segment));
            this.#replacement = { segment, content };
          }
          parts.push(continuation.take(segment, this.#replacement.content));
        }
        const header = { ...this.#headerOf(lost), previousHash: continuation.startHash };
        return { header, records: () => parts.flat() };
      } catch (error) {
        if (!isLoss(error)) throw error;
        failed.add((cover[parts.length] as Segment).file);
      }
    }
    return undefined;
  }
}

/**
 * The store refuses to hand out a segment, for example an archived one. The file itself may be
 * sound.
 */
export class SegmentRefusal extends StoreError {
  readonly segment: Segment;

  constructor(segment: Segment, cause: StoreError) {
    super(cause.message, cause, cause.refusal);
    this.segment = segment;
  }
}

function isLoss(error: unknown): boolean {
  return error instanceof SegmentDamage || error instanceof SegmentRefusal;
}

/** Adds the segment to an error that concerns only its file. Returns other errors unchanged. */
function namingSegment(segment: Segment, error: unknown): unknown {
  if (error instanceof BackupKeyError) {
    return new BackupKeyError(`the segment ${segment.file} cannot be read: ${error.message}`, {
      cause: error,
    });
  }
  if (isFileRefusal(error)) {
    return error.isMissing ? new SegmentDamage(segment, error) : new SegmentRefusal(segment, error);
  }
  const isDamage = isZlibError(error) || error instanceof BackupDamage;
  return isDamage ? new SegmentDamage(segment, error) : error;
}

/** Returns the segments of a store, sorted by name. */
export async function listSegments(store: BackupStore): Promise<readonly Segment[]> {
  return (await store.list()).flatMap((file) => parseSegment(file) ?? []);
}

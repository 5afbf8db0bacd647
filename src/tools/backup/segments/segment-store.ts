import { BackupDamage } from '../damage.js';
import { BackupKeyError, type DecryptionKeys, type EncryptionKeys } from '../encryption-keys.js';
import type { Manifest } from '../manifest.js';
import { packed } from '../snapshot-stream.js';
import type { BackupStore } from '../store.js';
import { isZlibError, unpacked } from '../unpack.js';
import { parseSegment, type Segment, segmentFile } from './segment.js';
import { decodeSegment, type SegmentContent } from './segment-content.js';
import { segmentDecryption } from './segment-keys.js';

/**
 * Publishes a segment: nobody sees it before it is complete.
 * @param keys see segmentEncryption
 * @throws StoreError
 */
export async function publishSegment(
  store: BackupStore,
  facts: Omit<Segment, 'file' | 'bytes'>,
  content: Iterable<Buffer>,
  keys: EncryptionKeys | undefined,
): Promise<Segment> {
  const name = segmentFile(facts);
  const file = await store.create(name);
  try {
    let bytes = 0;
    for await (const chunk of packed(chunksOf(content), keys)) {
      await file.write(chunk);
      bytes += chunk.length;
    }
    await file.publish();
    return { ...facts, file: name, bytes };
  } finally {
    await file.discard();
  }
}

async function* chunksOf(content: Iterable<Buffer>): AsyncGenerator<Buffer> {
  yield* content;
}

/** Reads the segments of one backup. */
export class SegmentReader {
  readonly #store: BackupStore;
  readonly #manifest: Manifest;
  readonly #keys: DecryptionKeys | undefined;
  #segmentKeys: Promise<DecryptionKeys | undefined> | undefined;

  constructor(store: BackupStore, manifest: Manifest, keys: DecryptionKeys | undefined) {
    this.#store = store;
    this.#manifest = manifest;
    this.#keys = keys;
  }

  /**
   * Reads a segment and checks that its content matches its name and the manifest.
   * @throws BackupDamage, which names the file; BackupKeyError, StoreError
   */
  async read(segment: Segment): Promise<SegmentContent> {
    const { clusterId, name } = this.#manifest;
    if (segment.isEncrypted) {
      this.#segmentKeys ??= segmentDecryption(this.#store, name, this.#keys);
    }
    const keys = await this.#segmentKeys;
    try {
      const chunks: Uint8Array[] = [];
      for await (const chunk of unpacked(this.#chunks(segment), keys)) chunks.push(chunk);
      const content = decodeSegment(Buffer.concat(chunks));
      const { header } = content;
      const isDescribed =
        header.clusterId === clusterId &&
        header.backup === segment.backup &&
        header.firstRevision === segment.firstRevision &&
        header.lastRevision === segment.end.revision;
      if (!isDescribed) throw new BackupDamage('its content belongs to another segment');
      return content;
    } catch (error) {
      throw segmentDamage(segment, error);
    }
  }

  async *#chunks({ file }: Segment): AsyncGenerator<Uint8Array> {
    yield* this.#store.read(file);
  }
}

/** A segment is damaged or does not continue the previous segment. */
export class SegmentDamage extends BackupDamage {
  /** The last revision that can be restored without the segment. */
  readonly soundRevision: number;

  constructor({ file, firstRevision }: Segment, cause: Error) {
    super(`the segment ${file} is damaged: ${cause.message}`, { cause });
    this.soundRevision = firstRevision - 1;
  }
}

/** Adds the segment's name to an error about damaged content. Returns other errors unchanged. */
export function segmentDamage(segment: Segment, error: unknown): unknown {
  if (error instanceof BackupKeyError) {
    return new BackupKeyError(`the segment ${segment.file} cannot be read: ${error.message}`, {
      cause: error,
    });
  }
  const isDamage = isZlibError(error) || error instanceof BackupDamage;
  return isDamage ? new SegmentDamage(segment, error) : error;
}

/** Returns the segments of a store, sorted by name. */
export async function listSegments(store: BackupStore): Promise<readonly Segment[]> {
  return (await store.list()).flatMap((file) => parseSegment(file) ?? []);
}

import { isDeepStrictEqual } from 'node:util';
import type { Secret } from '../../../base/secret.js';
import { BackupDamage } from '../../archives/damage.js';
import { checkFileKey } from '../../encryption/encryption.js';
import {
  BackupKeyError,
  type DecryptionKeys,
  type EncryptionKeys,
  recipientOf,
} from '../../encryption/encryption-keys.js';
import { type BackupStore, readStored, type StoredFile } from '../../stores/store.js';
import type { Manifest } from '../manifest.js';
import { isIndexLoss, readExtract, readIndex } from './index-reader.js';
import { type IndexedSegment, type IndexLimits, publishIndex } from './index-writer.js';
import type { Segment } from './segment.js';
import { SegmentCensus } from './segment-census.js';
import { recordsSha256, type SegmentContent } from './segment-content.js';
import { indexFile } from './segment-index.js';
import { segmentDecryption } from './segment-keys.js';
import { SegmentReader } from './segment-store.js';

/** This much of an encrypted file is read to get its header. */
const HEAD_BYTES = 128 * 1024;

export interface IndexCheckOptions {
  readonly keys?: DecryptionKeys | undefined;
  /** Whether the indexes that are missing or cannot be used are written. */
  readonly reindexes?: boolean | undefined;
  /** The size limits of new indexes. Default: the same limits that the backup follower uses. */
  readonly indexLimits?: IndexLimits | undefined;
  readonly onNotice?: ((line: string) => void) | undefined;
}

/**
 * The part of `backup verify` that checks the indexes and extracts of one backup: it computes each
 * again from its segment, and compares. No restore needs them, so a fault is only a warning. With
 * `--reindex` it writes those that are missing or wrong.
 */
export class IndexCheck {
  readonly #store: BackupStore;
  readonly #manifest: Manifest;
  readonly #files: ReadonlySet<string>;
  readonly #options: IndexCheckOptions;
  readonly #reader: SegmentReader;
  readonly #problems: string[] = [];
  #identities: Promise<readonly Secret[]> | undefined;
  #written = 0;

  /** @param files all files of the store */
  constructor(
    store: BackupStore,
    manifest: Manifest,
    files: readonly StoredFile[],
    options: IndexCheckOptions,
  ) {
    this.#store = store;
    this.#manifest = manifest;
    this.#files = new Set(files.map(({ name }) => name));
    this.#options = options;
    this.#reader = new SegmentReader(store, manifest, options.keys);
  }

  /**
   * Checks the index of a segment. Call it only for a segment that has itself passed its check.
   * @throws StoreError
   */
  readonly see = async (segment: Segment, { header, body }: SegmentContent): Promise<void> => {
    // Without a body, there is nothing to compute an index from. The segment is either empty, or
    // its own file is lost and its changes were taken from other segments that overlap it.
    if (body === undefined) return;
    const { clusterId, backup, firstRevision, lastRevision, previousHash } = header;
    const facts = { clusterId, backup, firstRevision, lastRevision, previousHash };
    const content = { segment, header: facts, parts: [body] };
    const isListed = this.#files.has(indexFile(segment));
    const problem = isListed ? await this.#problemOf(content) : undefined;
    if (isListed && problem === undefined) return;
    if (this.#options.reindexes) await this.#write(content, isListed);
    else if (problem !== undefined) this.#problems.push(problem);
  };

  /** Says what was found and done. */
  report(): void {
    const { onNotice } = this.#options;
    const [first, ...others] = this.#problems;
    if (this.#written > 0) onNotice?.(`${this.#manifest.name}: indexes written: ${this.#written}`);
    if (first === undefined) return;
    const more = others.length > 0 ? ` (and ${others.length} more)` : '';
    onNotice?.(
      `Warning: ${first}${more}; no restore needs an index, and --reindex writes it again`,
    );
  }

  async #problemOf({ segment, header, parts }: IndexedSegment): Promise<string | undefined> {
    let what = 'index';
    try {
      const index = await readIndex(this.#reader, segment);
      const entries = [...index.entriesFrom('')];
      const extracted = new Set(
        entries.flatMap(({ key, isExtracted }) => (isExtracted ? [key] : [])),
      );
      const census = new SegmentCensus(parts);
      const sha256 = extracted.size > 0 ? recordsSha256(census.extract(extracted)) : undefined;
      const isRight =
        isDeepStrictEqual(entries, census.entries(extracted)) &&
        index.header.extract_sha256 === sha256 &&
        index.header.previousHash === header.previousHash;
      if (!isRight) throw new BackupDamage('it does not describe these changes');
      what = 'extract';
      if (extracted.size > 0) await readExtract(this.#reader, segment, index);
      return undefined;
    } catch (error) {
      if (!isIndexLoss(error)) throw error;
      return `the ${what} of ${segment.file} cannot be used: ${error.message}`;
    }
  }

  async #write(content: IndexedSegment, replacesOne: boolean): Promise<void> {
    const { segment } = content;
    const keys = segment.isEncrypted ? await this.#keysLike(segment) : undefined;
    if (await publishIndex(this.#store, content, keys, this.#options.indexLimits)) this.#written++;
    else if (replacesOne) await this.#store.remove(indexFile(segment));
  }

  /**
   * Returns the encryption keys for a new index. Nobody should be able to read an index who cannot
   * read its segment, but an encrypted file does not name its recipients. So each of the user's
   * identities is tried on the segment, and the index is encrypted for the ones that open it.
   */
  async #keysLike(segment: Segment): Promise<EncryptionKeys> {
    this.#identities ??= segmentDecryption(this.#store, this.#manifest, this.#options.keys).then(
      (keys) => keys?.identities ?? [],
    );
    const identities = await this.#identities;
    // A single identity needs no trial, because the segment has just been read with it.
    const head = identities.length > 1 && (await readStored(this.#store, segment.file, HEAD_BYTES));
    const recipients: string[] = [];
    for (const identity of identities)
      if (!head || (await opens(identity, head))) recipients.push(await recipientOf(identity));
    return { recipients };
  }
}

async function opens(identity: Secret, head: Buffer): Promise<boolean> {
  try {
    await checkFileKey(head, { identities: [identity], passphrase: undefined });
    return true;
  } catch (error) {
    if (error instanceof BackupKeyError) return false;
    throw error;
  }
}

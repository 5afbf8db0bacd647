import { type KeyText, keyBytes } from '../../../base/bytes.js';
import { oneByOne } from '../../../base/chunks.js';
import { routineOfKey } from '../../decoding/routine-changes.js';
import type { EncryptionKeys } from '../../encryption/encryption-keys.js';
import { type BackupStore, writeStored } from '../../stores/store.js';
import { packed } from '../snapshot-stream.js';
import type { Segment } from './segment.js';
import { type KeyCount, SegmentCensus } from './segment-census.js';
import { recordsSha256, type SegmentHeader } from './segment-content.js';
import { encodeExtract, encodeIndex, extractFile, indexFile } from './segment-index.js';

/*
 * Makes the index and the extract of a segment (see `segment-index.ts`). The backup follower calls
 * it when a segment will not be merged again, and `backup verify --reindex` for existing stores.
 * The work is to choose which keys go into the extract, so that both files stay within a fixed
 * share of the segment's size.
 */

/** How much room an index and its extract may take. */
export interface IndexLimits {
  /**
   * A segment with fewer bytes of records gets no index, because it is read as fast as an index
   * would be.
   */
  readonly minBytes: number;
  /** The fraction of the segment's stored size that both files may take together. */
  readonly share: number;
  /**
   * The fraction of the segment's uncompressed records that the extract may copy. It limits the
   * time spent on compressing them again.
   */
  readonly extractShare: number;
}

const LIMITS: IndexLimits = { minBytes: 128 * 1024, share: 0.12, extractShare: 0.12 };
/** How often an extract that is too large is made again with fewer keys. */
const MAX_EXTRACT_ATTEMPTS = 3;
/**
 * How much larger an index is estimated to be with an extract than without: it gets the extract's
 * hash, and compresses worse when some keys are marked as extracted.
 */
const MARKED_INDEX = { bytes: 128, factor: 1.1 };

/** A published segment with its content. */
export interface IndexedSegment {
  readonly segment: Segment;
  readonly header: SegmentHeader;
  /** Its encoded records. */
  readonly parts: readonly Buffer[];
}

interface Extract {
  readonly keys: ReadonlySet<KeyText>;
  readonly sha256: string;
  readonly file: Buffer;
}

/**
 * Publishes the index of a segment, and its extract. Writes nothing and returns false if the
 * segment is too small to need an index, or if the index would be too large (see
 * {@link IndexLimits}).
 * @param keys the encryption keys with which the segment was written
 * @throws StoreError
 */
export async function publishIndex(
  store: BackupStore,
  { segment, header, parts }: IndexedSegment,
  keys: EncryptionKeys | undefined,
  { minBytes, share, extractShare }: IndexLimits = LIMITS,
): Promise<boolean> {
  const recordBytes = parts.reduce((sum, { length }) => sum + length, 0);
  if (recordBytes < minBytes) return false;
  const census = new SegmentCensus(parts);
  const packIndex = (extract?: Extract): Promise<Buffer> =>
    pack(
      encodeIndex(segment, header, census.entries(extract?.keys ?? new Set()), extract?.sha256),
      keys,
    );
  const withoutExtract = await packIndex();
  const room = share * segment.bytes;
  if (withoutExtract.length > room) return false;
  const limits = {
    recordBytes: extractShare * recordBytes,
    storedBytes: room - MARKED_INDEX.factor * withoutExtract.length - MARKED_INDEX.bytes,
  };
  const extract = await fittingExtract(census, limits, (records) =>
    pack(encodeExtract(header, records), keys),
  );
  // The extract is written first, so that no index refers to an extract that does not exist yet.
  if (extract !== undefined) await writeStored(store, extractFile(segment), extract.file);
  await writeStored(store, indexFile(segment), extract ? await packIndex(extract) : withoutExtract);
  return true;
}

/**
 * Returns an extract with the most wanted keys that fit into the limits, or undefined. Its stored
 * size is known only after compression, so an extract that is too large is made again with
 * proportionally fewer bytes.
 */
async function fittingExtract(
  census: SegmentCensus,
  limits: { readonly recordBytes: number; readonly storedBytes: number },
  packRecords: (records: readonly Buffer[]) => Promise<Buffer>,
): Promise<Extract | undefined> {
  const candidates = mostWantedFirst(census.keys);
  let allowed = limits.recordBytes;
  for (let attempt = 0; attempt < MAX_EXTRACT_ATTEMPTS && limits.storedBytes > 0; attempt++) {
    const keys = new Set<KeyText>();
    let taken = 0;
    for (const { key, bytes } of candidates) {
      if (taken + bytes > allowed) continue;
      keys.add(key);
      taken += bytes;
    }
    if (keys.size === 0) break;
    const records = census.extract(keys);
    const file = await packRecords(records);
    if (file.length <= limits.storedBytes) return { keys, sha256: recordsSha256(records), file };
    allowed = (0.9 * taken * limits.storedBytes) / file.length;
  }
  return undefined;
}

/**
 * Orders the keys by how likely somebody asks for their history. People ask about what people have
 * changed, and such keys change seldom, so the keys with the fewest changes come first. Kubernetes'
 * events come after all others. Its Leases, the heartbeats, are left out.
 */
function mostWantedFirst(keys: readonly KeyCount[]): KeyCount[] {
  const ranked = keys.flatMap((count) => {
    const routine = routineOfKey(keyBytes(count.key));
    return routine === 'leases' ? [] : { count, rank: Number(routine === 'events') };
  });
  ranked.sort((a, b) => a.rank - b.rank || a.count.changes - b.count.changes);
  return ranked.map(({ count }) => count);
}

async function pack(content: Iterable<Buffer>, keys: EncryptionKeys | undefined): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of packed(oneByOne(content), keys, 'gzip')) chunks.push(chunk);
  return Buffer.concat(chunks);
}

import { type KeyText, keyBytes } from '../../../base/bytes.js';
import { routineOfKey } from '../../decoding/routine-changes.js';
import { oneByOne } from '../chunks.js';
import type { EncryptionKeys } from '../encryption-keys.js';
import { packed } from '../snapshot-stream.js';
import { type BackupStore, writeStored } from '../store.js';
import type { Segment } from './segment.js';
import { type KeyCount, SegmentCensus } from './segment-census.js';
import { recordsSha256, type SegmentHeader } from './segment-content.js';
import { encodeExtract, encodeIndex, extractFile, indexFile } from './segment-index.js';

/** How much room an index and its extract may take. */
export interface IndexLimits {
  /** A segment with fewer bytes of records is read as fast as its index would be. */
  readonly minBytes: number;
  /** Of the segment's size in the store, for both files together. */
  readonly share: number;
  /** Of the segment's records, for the extract. It limits the time that compression takes. */
  readonly extractShare: number;
}

const LIMITS: IndexLimits = { minBytes: 128 * 1024, share: 0.12, extractShare: 0.12 };
/** How often an extract that is too large is made again with fewer keys. */
const MAX_EXTRACT_ATTEMPTS = 3;
/** An index grows by its extract's hash, and compresses worse with marked keys. */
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
 * Publishes the index of a segment, and its extract. Returns false if they are not worth their room.
 * @param keys those of the segment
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
  const bare = await packIndex();
  const room = share * segment.bytes;
  if (bare.length > room) return false;
  const limits = {
    recordBytes: extractShare * recordBytes,
    storedBytes: room - MARKED_INDEX.factor * bare.length - MARKED_INDEX.bytes,
  };
  const extract = await fittingExtract(census, limits, (records) =>
    pack(encodeExtract(header, records), keys),
  );
  // The extract comes first, so that no index names one that is not there yet.
  if (extract !== undefined) await writeStored(store, extractFile(segment), extract.file);
  await writeStored(store, indexFile(segment), extract ? await packIndex(extract) : bare);
  return true;
}

/** Only compression tells how large an extract is, so it may take several attempts. */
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
 * People ask about what people have changed, and such keys change seldom. Kubernetes' events come
 * after them, and its heartbeats are never copied.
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
  for await (const chunk of packed(oneByOne(content), keys)) chunks.push(chunk);
  return Buffer.concat(chunks);
}

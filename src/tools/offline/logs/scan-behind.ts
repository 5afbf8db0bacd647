import { crc32c } from '../../../base/crc32c.js';
import type { FileHandle } from '../../../base/platform/files/fs.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { decodeEntry } from '../../../protocol/proto/hot/entry.js';
import { decodeRecord, type RecordFields } from '../../../protocol/proto/hot/record.js';
import {
  LENGTH_FIELD_BYTES,
  padBytesAt,
  paddingOf,
  recordBytesAt,
} from '../../../storage/wal/frame.js';
import { RecordType } from '../../../storage/wal/record-types.js';
import { SegmentDecoder } from '../../../storage/wal/segment-decoder.js';
import { WalError } from '../../../storage/wal/wal-error.js';

const CHUNK_BYTES = 1024 * 1024;
/** Records start at offsets that are multiples of this number. */
const FRAME_ALIGNMENT = 8;
/** Records are accepted only if at least this many consecutive records have matching CRCs. */
const MIN_CHAIN = 2;

/** Readable records that follow a damaged region. */
export interface RecordsBehind {
  /** Offset of the first of these records in the file. */
  readonly offset: number;
  readonly records: number;
  /** Indexes of the first and last entry in these records; 0 if they contain no entries. */
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/**
 * Searches for records that follow a damaged region. Each record contains the running CRC, so each
 * record can be verified with the CRC of the record before it.
 * @param from offset of the damaged record
 * @returns undefined if no records are found
 */
export async function scanBehind(
  file: FileHandle,
  name: string,
  from: number,
): Promise<RecordsBehind | undefined> {
  const size = await file.size();
  let found: RecordsBehind | undefined;
  let at = alignUp(from + 1);
  while (at < size) {
    const chunk = await file.read(at, Math.min(CHUNK_BYTES, size - at));
    if (chunk.length < LENGTH_FIELD_BYTES) break;
    const candidate = findFrame(chunk, size - at);
    if (candidate < 0) {
      at += chunk.length - (chunk.length % FRAME_ALIGNMENT);
      continue;
    }
    const chain = await readChain(file, name, at + candidate, size);
    if (chain.records < MIN_CHAIN) {
      at += candidate + FRAME_ALIGNMENT;
      continue;
    }
    found = found === undefined ? chain : joined(found, chain);
    at = chain.end;
  }
  if (found === undefined) return undefined;
  const { offset, records, firstIndex, lastIndex } = found;
  return { offset, records, firstIndex, lastIndex };
}

function alignUp(offset: number): number {
  return offset + (-offset & (FRAME_ALIGNMENT - 1));
}

/** Returns the offset in `chunk` of the first possible record, or -1. */
function findFrame(chunk: Buffer, left: number): number {
  for (let at = 0; at + LENGTH_FIELD_BYTES <= chunk.length; at += FRAME_ALIGNMENT) {
    const recordBytes = recordBytesAt(chunk, at);
    if (recordBytes === 0 || recordBytes > left - at - LENGTH_FIELD_BYTES) continue;
    if (padBytesAt(chunk, at) === paddingOf(recordBytes)) return at;
  }
  return -1;
}

interface Chain extends RecordsBehind {
  readonly end: number;
}

async function readChain(
  file: FileHandle,
  name: string,
  offset: number,
  size: number,
): Promise<Chain> {
  const decoder = new SegmentDecoder(file, name, size, offset);
  let crc: number | undefined;
  let records = 0;
  let firstIndex = 0;
  let lastIndex = 0;
  for (;;) {
    const record = await nextRecord(decoder);
    if (record === undefined || (crc !== undefined && !follows(record, crc))) break;
    crc = record.crc;
    records += 1;
    const index = record.type === RecordType.Entry ? decodeEntry(record.data).index : 0;
    if (index > 0) lastIndex = index;
    if (firstIndex === 0) firstIndex = index;
    decoder.accept();
  }
  return { offset, records, firstIndex, lastIndex, end: decoder.offset };
}

/** Reads the next record. Returns undefined if the bytes do not form a record. */
async function nextRecord(decoder: SegmentDecoder): Promise<RecordFields | undefined> {
  try {
    let status = decoder.next();
    for (; status === 'more'; status = decoder.next()) await decoder.fill();
    if (status === 'end') return undefined;
    const record = decodeRecord(decoder.record());
    if (record.type === RecordType.Entry) decodeEntry(record.data);
    return record;
  } catch (error) {
    if (error instanceof WalError || error instanceof DecodeError) return undefined;
    throw error;
  }
}

function follows({ type, crc, data }: RecordFields, earlier: number): boolean {
  return type === RecordType.Crc ? crc === earlier : crc === crc32c(data, earlier);
}

function joined(left: RecordsBehind, right: RecordsBehind): RecordsBehind {
  return {
    offset: left.offset,
    records: left.records + right.records,
    firstIndex: left.firstIndex === 0 ? right.firstIndex : left.firstIndex,
    lastIndex: right.lastIndex === 0 ? left.lastIndex : right.lastIndex,
  };
}

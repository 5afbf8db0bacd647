import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeEntry } from '../../../src/protocol/proto/hot/entry.js';
import { decodeRecord } from '../../../src/protocol/proto/hot/record.js';
import {
  isEndMark,
  LENGTH_FIELD_BYTES,
  padBytesAt,
  recordBytesAt,
} from '../../../src/storage/wal/frame.js';
import { RecordEncoder } from '../../../src/storage/wal/record-encoder.js';
import { decodeSnapshotRecord, RecordType } from '../../../src/storage/wal/record-types.js';
import { parseSegmentName, segmentName } from '../../../src/storage/wal/segment-name.js';

const SEGMENT_BYTES = 8 * 1024;

/**
 * Splits the last segment of a stopped member as the member would have if segments had 8 kB instead
 * of 64 MB, which no flag sets. Each record keeps the data that the member wrote. At its next start
 * the member reads these files, goes on in the last one, and purges the old ones by itself.
 */
export async function recutLog(directory: string): Promise<void> {
  const names = (await readdir(directory)).sort();
  for (const name of names) if (name.endsWith('.tmp')) await rm(join(directory, name));
  let segment = names.flatMap((name) => parseSegmentName(name) ?? []).at(-1);
  if (segment === undefined) throw new Error(`no log in ${directory}`);
  const [first, metadata, ...records] = recordsOf(await readFile(join(directory, segment.name)));
  if (first === undefined || metadata === undefined) throw new Error('a segment without a head');
  const encoder = new RecordEncoder(first.crc);
  let state: Buffer | undefined;
  let lastIndex = segment.index - 1;
  const begin = (): void => {
    encoder.clear();
    encoder.crcRecord();
    encoder.record(RecordType.Metadata, metadata.data);
    if (state !== undefined) encoder.record(RecordType.State, state);
  };
  begin();
  for (const { type, data } of records) {
    const index = type === RecordType.Entry ? decodeEntry(data).index : undefined;
    if (index === lastIndex + 1 && encoder.length >= SEGMENT_BYTES) {
      await writeFile(join(directory, segment.name), encoder.parts(), { mode: 0o600 });
      segment = segmentName(segment.sequence + 1, index);
      begin();
    }
    encoder.record(type, data);
    lastIndex = index ?? lastIndex;
    if (type === RecordType.State) state = data;
    if (type === RecordType.Snapshot) {
      lastIndex = Math.max(lastIndex, decodeSnapshotRecord(data).index);
    }
  }
  const unused = Buffer.alloc(SEGMENT_BYTES);
  await writeFile(join(directory, segment.name), [...encoder.parts(), unused], { mode: 0o600 });
}

function* recordsOf(bytes: Buffer): Generator<ReturnType<typeof decodeRecord>> {
  for (let at = 0; at < bytes.length && !isEndMark(bytes, at);) {
    const start = at + LENGTH_FIELD_BYTES;
    const end = start + recordBytesAt(bytes, at);
    yield decodeRecord(bytes.subarray(start, end));
    at = end + padBytesAt(bytes, at);
  }
}

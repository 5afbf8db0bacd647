import { join } from 'node:path';
import { crc32c } from '../../base/crc32c.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { decodeRecord, type RecordFields } from '../../protocol/proto/hot/record.js';
import { LENGTH_FIELD_BYTES, padBytesAt, paddingOf, recordBytesAt } from './frame.js';
import type { WalContents } from './reader.js';
import {
  decodeHardState,
  decodeLogEntry,
  EMPTY_HARD_STATE,
  type HardState,
  RecordType,
} from './record-types.js';
import { SegmentDecoder } from './segment-decoder.js';
import { WalError } from './wal-error.js';

const CHUNK_BYTES = 256 * 1024;
/** Length of the record with which a segment begins. The metadata follow it. */
const CRC_FRAME_BYTES = 16;
/** Every record begins with the tag of its type, the type, and the tag of its CRC. */
const TYPE_TAG = 0x08;
const CRC_TAG = 0x10;
/** Length of the length field and those three bytes, rounded up to the alignment of frames. */
const HEAD_BYTES = 2 * LENGTH_FIELD_BYTES;
/**
 * Maximum number of places that look like a record but begin no chain of records. Values can be
 * made to look so, and each place may cost a long read.
 */
const MAX_FALSE_STARTS = 1000;

/**
 * Refuses a log whose end is not the end of what was acknowledged. A crash can tear only the last
 * write, because a write begins when the one before it is durable. Damage that lies entirely within
 * the last write looks the same, and is not found here.
 *
 * @throws {WalError} lost-entries
 */
export async function requireNoLostEntries(
  fs: Pick<Fs, 'open'>,
  directory: string,
  contents: WalContents,
): Promise<void> {
  const { tail, torn, hardState } = contents;
  const last = tail.segments.at(-1)?.name ?? '';
  const file = torn?.file ?? last;
  const refuse = (evidence: string): never => {
    throw new WalError(
      'lost-entries',
      `wal: the log ends with entry ${tail.lastIndex} in file '${file}' at position ${tail.offset}, but ${evidence}`,
      { file, offset: tail.offset },
    );
  };
  if (file !== last) refuse('later files exist');
  // A segment gets its name only when its first records are durable.
  if (tail.offset <= CRC_FRAME_BYTES) refuse('the file lacks its first records');
  const commit = hardState?.commit ?? 0;
  if (commit > tail.lastIndex) refuse(`entry ${commit} was committed`);
  const handle = await fs.open(join(directory, file), { read: true });
  try {
    const write = new LastWrite(tail.lastIndex, hardState ?? EMPTY_HARD_STATE);
    for await (const record of recordsBehind(handle, file, tail.offset)) {
      const evidence = record === undefined ? 'unreadable records follow' : write.add(record);
      if (evidence !== undefined) refuse(evidence);
    }
  } finally {
    await handle.close();
  }
}

/** What a record says about the write that contained it. */
type LoggedRecord =
  | { readonly kind: 'entry'; readonly index: number }
  | { readonly kind: 'state'; readonly state: HardState }
  | { readonly kind: 'other' };

/**
 * Checks whether the records behind the end of a log can all belong to one write. A write, also one
 * of etcd, has hard states that needed no sync, and then either entries with an optional hard state,
 * or a hard state with a new term or vote, or a snapshot record.
 */
class LastWrite {
  readonly #lastIndex: number;
  readonly #saved: HardState;
  #hasEntry = false;
  #hasState = false;
  #isComplete = false;

  constructor(lastIndex: number, saved: HardState) {
    this.#lastIndex = lastIndex;
    this.#saved = saved;
  }

  /** Returns the evidence of lost entries that the next record gives, if any. */
  add(record: LoggedRecord): string | undefined {
    const later = 'records of later writes follow';
    if (this.#isComplete) return later;
    if (record.kind === 'entry') {
      // The missing entries must have come before the hard state.
      if (this.#hasState && !this.#hasEntry && record.index > this.#lastIndex + 1) return later;
      this.#hasEntry = true;
    } else if (record.kind === 'state') {
      const { term, vote, commit } = record.state;
      // The first write of a cluster, in term 1, commits its own entries.
      if (commit > this.#lastIndex && term > 1) return `entry ${commit} was committed`;
      this.#hasState = true;
      this.#isComplete = this.#hasEntry || term !== this.#saved.term || vote !== this.#saved.vote;
    } else {
      if (this.#hasEntry) return later;
      this.#isComplete = true;
    }
    return undefined;
  }
}

/**
 * Yields the records behind the frame at `end`. A record counts if the CRC of its successor continues
 * its own CRC, or if it is such a successor. Yields undefined if the search is given up.
 */
async function* recordsBehind(
  file: FileHandle,
  name: string,
  end: number,
): AsyncGenerator<LoggedRecord | undefined> {
  const size = await file.size();
  const memory = Buffer.allocUnsafe(CHUNK_BYTES + HEAD_BYTES);
  const zeros = Buffer.alloc(memory.length);
  let falseStarts = 0;
  for (let at = end + LENGTH_FIELD_BYTES; at < size; ) {
    const start = at;
    const chunk = await file.read(start, memory.length, memory);
    if (chunk.equals(zeros.subarray(0, chunk.length))) at += CHUNK_BYTES;
    while (at < start + CHUNK_BYTES && at < size) {
      if (!isFrame(chunk, at - start, size - at)) {
        at += LENGTH_FIELD_BYTES;
        continue;
      }
      const decoder = new SegmentDecoder(file, name, size, at);
      let isChain = false;
      for await (const record of chainOf(decoder)) {
        isChain = true;
        yield record;
      }
      at = isChain ? decoder.offset : at + LENGTH_FIELD_BYTES;
      if (!isChain && ++falseStarts > MAX_FALSE_STARTS) yield undefined;
    }
  }
}

/** @param left number of bytes in the file from `at` on */
function isFrame(chunk: Buffer, at: number, left: number): boolean {
  const record = at + LENGTH_FIELD_BYTES;
  if (chunk[record] !== TYPE_TAG || chunk[record + 2] !== CRC_TAG) return false;
  const bytes = recordBytesAt(chunk, at);
  return bytes > 0 && bytes < left && padBytesAt(chunk, at) === paddingOf(bytes);
}

/** Yields the records of a decoder as long as their CRCs fit together, if there are two or more. */
async function* chainOf(decoder: SegmentDecoder): AsyncGenerator<LoggedRecord> {
  let first: LoggedRecord | undefined;
  let crc: number | undefined;
  try {
    for (let status = decoder.next(); status !== 'end'; status = decoder.next()) {
      if (status === 'more') {
        await decoder.fill();
        continue;
      }
      const record = decodeRecord(decoder.record());
      if (crc !== undefined && crc32c(record.data, crc) !== record.crc) return;
      const logged = loggedRecord(record);
      decoder.accept();
      if (first !== undefined) yield first;
      if (crc !== undefined) yield logged;
      first = crc === undefined ? logged : undefined;
      crc = record.crc;
    }
  } catch (error) {
    // The chain ends at the next damage.
    if (!(error instanceof WalError || error instanceof DecodeError)) throw error;
  }
}

/** @throws DecodeError */
function loggedRecord({ type, data }: RecordFields): LoggedRecord {
  if (type === RecordType.Entry) return { kind: 'entry', index: decodeLogEntry(data).index };
  if (type === RecordType.State) return { kind: 'state', state: decodeHardState(data) };
  return { kind: 'other' };
}

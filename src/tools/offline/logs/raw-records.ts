import { join } from 'node:path';
import { crc32c } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { decodeRecord, type RecordFields } from '../../../protocol/proto/hot/record.js';
import { isTorn, LENGTH_FIELD_BYTES } from '../../../storage/wal/frame.js';
import { RecordType } from '../../../storage/wal/record-types.js';
import { SegmentDecoder } from '../../../storage/wal/segment-decoder.js';
import { WalError } from '../../../storage/wal/wal-error.js';

/** The types of records that etcd writes. */
export type RawKind = 'metadata' | 'entry' | 'state' | 'crc' | 'snapshot';

const KINDS: ReadonlyMap<number, RawKind> = new Map([
  [RecordType.Metadata, 'metadata'],
  [RecordType.Entry, 'entry'],
  [RecordType.State, 'state'],
  [RecordType.Crc, 'crc'],
  [RecordType.Snapshot, 'snapshot'],
]);

/** A record as stored in the file. It may be invalid. */
export interface RawRecord extends RecordFields {
  /** Undefined if the type is unknown. */
  readonly kind: RawKind | undefined;
  readonly file: string;
  /** Offset of the record's length field in the file. */
  readonly offset: number;
  /** The correct CRC; set only if the stored CRC is wrong. */
  readonly computedCrc: number | undefined;
}

/**
 * How reading ended: after the last record, within an incomplete record, or at damage that cannot
 * be skipped.
 */
export type RawEnd =
  | { readonly kind: 'end' }
  | { readonly kind: 'torn' | 'damaged'; readonly fault: WalError };

/**
 * Lists a directory. Returns the names of the segments and the names of all other files.
 * @throws ErrnoException
 */
export async function rawSegments(fs: Fs, directory: string): Promise<[string[], string[]]> {
  const names = await fs.readDirectory(directory);
  const isSegment = (name: string) => name.endsWith('.wal');
  return [names.filter(isSegment), names.filter((name) => !isSegment(name))];
}

/**
 * Reads all records of several files, including records with a wrong CRC. Each record contains the
 * CRC of all records up to it. A `crc` record sets the initial CRC for the records that follow it.
 * @throws ErrnoException, and any error from `take`
 */
export async function readRawRecords(
  fs: Fs,
  directory: string,
  names: readonly string[],
  take: (record: RawRecord) => void | Promise<void>,
): Promise<RawEnd> {
  const chain = { crc: 0 };
  try {
    for (const name of names) {
      await readFile(fs, directory, { name, isLast: name === names.at(-1) }, chain, take);
    }
  } catch (error) {
    if (!(error instanceof WalError)) throw error;
    return { kind: error.fault === 'unexpected-eof' ? 'torn' : 'damaged', fault: error };
  }
  return { kind: 'end' };
}

interface RawFile {
  readonly name: string;
  readonly isLast: boolean;
}

/** The running CRC over all records so far. */
interface Chain {
  crc: number;
}

async function readFile(
  fs: Fs,
  directory: string,
  file: RawFile,
  chain: Chain,
  take: (record: RawRecord) => void | Promise<void>,
): Promise<void> {
  const handle = await fs.open(join(directory, file.name), { read: true });
  try {
    const decoder = new SegmentDecoder(handle, file.name, await handle.size());
    for (let status = decoder.next(); status !== 'end'; status = decoder.next()) {
      if (status === 'more') {
        await decoder.fill();
        continue;
      }
      const record = checkRecord(decoder, file, chain);
      decoder.accept();
      const waiting = take(record);
      if (waiting !== undefined) await waiting;
    }
  } finally {
    await handle.close();
  }
}

function checkRecord(decoder: SegmentDecoder, file: RawFile, chain: Chain): RawRecord {
  const { offset } = decoder;
  const place = { file: file.name, offset };
  let record: RecordFields;
  try {
    record = decodeRecord(decoder.record());
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throwIfTorn(decoder, file);
    throw new WalError('undecodable', error.reason, place);
  }
  if (record.type === RecordType.Crc) {
    chain.crc = record.crc;
    return { ...record, ...place, kind: 'crc', computedCrc: undefined };
  }
  const kind = KINDS.get(record.type);
  chain.crc = crc32c(record.data, chain.crc);
  if (chain.crc === record.crc) return { ...record, ...place, kind, computedCrc: undefined };
  throwIfTorn(decoder, file);
  return { ...record, ...place, kind, computedCrc: chain.crc };
}

function throwIfTorn(decoder: SegmentDecoder, { name, isLast }: RawFile): void {
  const { offset } = decoder;
  if (isLast && isTorn(decoder.recordAndPadding(), offset + LENGTH_FIELD_BYTES)) {
    throw new WalError('unexpected-eof', 'unexpected EOF', { file: name, offset });
  }
}

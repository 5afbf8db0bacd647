import { crc32c } from '../../base/crc32c.js';
import { BackendOpenError, BUCKETS, mapBuckets } from './backend.js';
import { type LmdbLeafNode, type LmdbPage, type LmdbTree, lmdbError } from './lmdb-page.js';
import {
  CHECKSUM_BYTES,
  Digest,
  type Digests,
  endsWithChecksum,
  withChecksum,
} from './row-checksum.js';
import { wrongDigest } from './row-damage.js';

/*
 * In format 1, the list of tables contains only the buckets. Format 2 adds two entries, so that no
 * single fault can make a file look like one without checksums:
 * - The record: a row with the digest of each bucket. Every transaction rewrites it.
 * - The guard: an empty table with flags.
 * Releases that know only format 1 refuse both: their tools quote the record's key, and their
 * servers refuse the guard before they write anything.
 *
 * A later format must keep the record, with its own number in the key and the CRC-32C of key and
 * value at the end of the value. That tells it from a damaged file.
 */

export const FORMAT = 2;
/** Sorts before the buckets, so that it is the first entry that a reader meets. */
export const RECORD_KEY = Buffer.from(
  `Data directory format ${FORMAT}, which needs a newer etcdkit`,
);
const ANY_RECORD_KEY = /^Data directory format (\d+),/;
export const GUARD_TABLE = 'format';
/** LMDB's flag for a table whose keys are compared from their ends. */
const GUARD_FLAGS = 2;
/** For each bucket, in the order of their names: rows (8 bytes) and sum (4), little-endian. */
const DIGEST_BYTES = 12;

/** The list of tables of one commit. */
export interface TableList {
  /** The tables by name, without the guard. */
  readonly trees: ReadonlyMap<string, LmdbTree>;
  /** Undefined in format 1, which has no checksums. */
  readonly digests: Digests | undefined;
}

export function encodeRecord(digests: Digests): Buffer {
  const value = Buffer.alloc(BUCKETS.length * DIGEST_BYTES);
  for (const [index, bucket] of BUCKETS.entries()) {
    value.writeBigInt64LE(BigInt(digests[bucket].rows), index * DIGEST_BYTES);
    value.writeInt32LE(digests[bucket].sum, index * DIGEST_BYTES + 8);
  }
  return withChecksum(value, crc32c(RECORD_KEY));
}

/**
 * Decodes the leaf that lists the tables.
 *
 * @throws LmdbFileError if it is damaged
 * @throws BackendOpenError if the file has a later format
 */
export function decodeTableList(page: LmdbPage, nodes: readonly LmdbLeafNode[]): TableList {
  const trees = new Map<string, LmdbTree>();
  let digests: Digests | undefined;
  for (const node of nodes) {
    // lmdb-js includes the zero byte that terminates a C string in the name of a table.
    const name = node.key.toString('latin1');
    if (node.kind === 'table') trees.set(name.replace(/\0$/, ''), node.value as LmdbTree);
    else digests = decodeRecord(page, node);
  }
  const guard = trees.get(GUARD_TABLE);
  trees.delete(GUARD_TABLE);
  if (digests === undefined && guard === undefined) return { trees, digests };
  const isWhole = guard?.flags === GUARD_FLAGS && trees.size === BUCKETS.length;
  if (digests === undefined || !isWhole || !nodes.every(isTerminated)) {
    throw lmdbError(page, 0, `the list of tables is not that of format ${FORMAT}`);
  }
  for (const bucket of BUCKETS) {
    if (trees.get(bucket)?.entries !== digests[bucket].rows) {
      throw lmdbError(page, 0, wrongDigest(bucket));
    }
  }
  return { trees, digests };
}

function isTerminated({ kind, key }: LmdbLeafNode): boolean {
  return kind !== 'table' || key.at(-1) === 0;
}

function decodeRecord(page: LmdbPage, { key, kind, value, offset }: LmdbLeafNode): Digests {
  const name = key.toString('latin1');
  const format = ANY_RECORD_KEY.exec(name)?.[1];
  if (format === undefined || kind !== 'value') {
    throw lmdbError(page, offset, `${JSON.stringify(name)} is not a table`);
  }
  const bytes = value as Buffer;
  const isSound = endsWithChecksum(bytes, 0, bytes.length, crc32c(key));
  if (isSound && Number(format) > FORMAT) {
    throw new BackendOpenError(page.file, `it has format ${format}, which needs a newer etcdkit`);
  }
  if (!isSound || bytes.length !== BUCKETS.length * DIGEST_BYTES + CHECKSUM_BYTES) {
    throw lmdbError(page, offset, 'the record of the format does not match its checksum');
  }
  return mapBuckets((bucket) => {
    const at = BUCKETS.indexOf(bucket) * DIGEST_BYTES;
    const digest = new Digest();
    digest.rows = Number(bytes.readBigInt64LE(at));
    digest.sum = bytes.readInt32LE(at + 8);
    return digest;
  });
}

import { quoteGo } from '../../base/go-format.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { keyOf } from '../../protocol/proto/hot/key-value.js';
import type { Bucket } from './backend.js';

/** Longer keys are truncated in messages: a damaged length can make a key very long. */
const MAX_SHOWN_KEY_BYTES = 256;
const REVISION_KEY_BYTES = 17;

/** Names a row that does not match its checksum. The name itself may be the damaged part. */
export function wrongChecksum(bucket: Bucket, key: Uint8Array, value: Uint8Array): string {
  return `${rowName(bucket, Buffer.from(key), value)} does not match its checksum`;
}

/**
 * Returns the revision of a put that does not match its checksum, if that is not the damaged part. A
 * put has its revision in both its key and its value, so the two confirm each other.
 */
export function repeatedRevision(bucket: Bucket, key: Buffer, value: Buffer): number | undefined {
  if (bucket !== 'key' || key.length !== REVISION_KEY_BYTES) return undefined;
  const revision = Number(key.readBigUInt64BE(0));
  try {
    return revision > 0 && KeyValue.decode(value).modRevision === revision ? revision : undefined;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

/** Describes a bucket whose rows are sound, but are not those that were written. */
export function wrongDigest(bucket: Bucket): string {
  return `rows of the bucket ${bucket} are missing or outdated`;
}

function rowName(bucket: Bucket, key: Buffer, value: Uint8Array): string {
  if (bucket !== 'key' || key.length < REVISION_KEY_BYTES) {
    return `the row ${shown(key)} of the bucket ${bucket}`;
  }
  const revision = `revision ${key.readBigUInt64BE(0)}`;
  try {
    return `the key ${shown(keyOf(value))} at ${revision}`;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return `an unreadable key at ${revision}`;
  }
}

function shown(key: Uint8Array): string {
  const isLong = key.length > MAX_SHOWN_KEY_BYTES;
  return quoteGo(key.subarray(0, MAX_SHOWN_KEY_BYTES)) + (isLong ? '...' : '');
}

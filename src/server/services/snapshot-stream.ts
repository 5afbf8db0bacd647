import { EMPTY_BYTES } from '../../base/bytes.js';
import { formatGoMillis, humanizeBytes } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import {
  type DatabaseImage,
  type DatabaseImageParts,
  openDatabaseImage,
} from '../../member/snapshots/database-image.js';
import type { ServerStream } from '../../protocol/grpc/transport.js';
import { SnapshotResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { fieldOf } from '../../protocol/proto/message-table.js';
import { writeLengthPrefix } from '../../protocol/proto/wire/fields.js';
import { META, readMeta } from '../../storage/mvcc/meta-rows.js';
import { gainsFromThread, openSha256, type Sha256 } from '../../storage/snap/sha256.js';
import { drained } from './methods.js';

/** Field number of the blob in a SnapshotResponse, and the maximum size of its tag and length. */
const BLOB = fieldOf('etcdserverpb.SnapshotResponse', 'blob').number;
const BLOB_HEAD_BYTES = 6;
/** This many blocks are sent together, so that they take one system call. */
const BLOCKS_PER_WRITE = 8;

/**
 * Handles Maintenance.Snapshot: sends the database as a bbolt file in blocks of 28 KiB, followed by
 * a message with its SHA-256 hash.
 * @param hashProgram the program of a thread for that hash, see {@link openSha256}
 */
export async function sendSnapshot(
  parts: DatabaseImageParts,
  stream: ServerStream,
  logger: Logger,
  hashProgram?: URL,
): Promise<void> {
  if (stream.context.signal.aborted) return;
  const closed = new AbortController();
  stream.onClose(() => closed.abort());
  stream.context.signal.addEventListener('abort', () => closed.abort(), { once: true });
  const image = await openDatabaseImage(parts, () => !closed.signal.aborted);
  if (image === undefined) return;
  const started = parts.clock.monotonicMillis();
  let hash: Sha256 | undefined;
  try {
    const facts = { 'total-bytes': image.bytes, size: humanizeBytes(image.bytes) };
    const version = { 'storage-version': storageVersion(image) };
    logger.info('sending database snapshot to client', { ...facts, ...version });
    hash = await openSha256(image.bytes, gainsFromThread() ? hashProgram : undefined, logger);
    if (!(await sendImage(image, hash, stream, closed.signal))) return;
    const took = formatGoMillis(parts.clock.monotonicMillis() - started);
    logger.info('successfully sent database snapshot to client', { ...facts, took, ...version });
  } finally {
    image.close();
    await hash?.close();
  }
}

function storageVersion({ view }: DatabaseImage): string {
  return readMeta(view, META.storageVersion) ?? '';
}

/**
 * Returns whether everything was sent.
 * @param signal aborted when the stream is closed
 */
async function sendImage(
  image: DatabaseImage,
  hash: Sha256,
  stream: ServerStream,
  signal: AbortSignal,
): Promise<boolean> {
  const version = storageVersion(image);
  let remainingBytes = image.bytes;
  const waiting: [head: Buffer, blob: Buffer][] = [];
  for await (const blob of image.blocks()) {
    await hash.update(blob);
    if (signal.aborted) return false;
    remainingBytes -= blob.length;
    waiting.push([beforeBlob(remainingBytes, version, blob.length), blob]);
    if (waiting.length < BLOCKS_PER_WRITE && remainingBytes > 0) continue;
    let isFull = false;
    for (const message of waiting.splice(0)) isFull = !stream.send(...message);
    if (isFull) await drained(stream, signal);
    if (signal.aborted) return false;
  }
  const digest = await hash.digest();
  if (signal.aborted) return false;
  // The last data message has 0 remaining bytes, too. Clients must read until the stream ends.
  const last = { header: undefined, remainingBytes: 0, blob: digest, version };
  stream.send(SnapshotResponse.encode(last).finish());
  stream.end();
  return true;
}

/**
 * Encodes the part of a message that precedes the blob's bytes. The blob is the last field, so it
 * can be sent without a copy.
 */
function beforeBlob(remainingBytes: number, version: string, blobBytes: number): Buffer {
  const message = { header: undefined, remainingBytes, blob: EMPTY_BYTES, version };
  const fields = SnapshotResponse.encode(message).finish();
  const head = Buffer.allocUnsafe(fields.length + BLOB_HEAD_BYTES);
  head.set(fields);
  return head.subarray(0, writeLengthPrefix(head, fields.length, BLOB, blobBytes));
}

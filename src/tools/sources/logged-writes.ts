import { join } from 'node:path';
import { keyText } from '../../base/bytes.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import {
  type Compare,
  Compare_CompareResult as CompareResult,
  DeleteRangeRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import {
  decodeInternalRaftRequest,
  type InternalRequest,
} from '../../protocol/proto/hot/internal-request.js';
import { WalError } from '../../storage/wal/wal-error.js';
import {
  DatabaseNotFoundError,
  findBucket,
  isDatabaseDamage,
  openDatabase,
} from '../offline/database/database.js';
import { hashOf } from '../offline/keys/key-row.js';
import { readEntries } from '../offline/logs/dump-outline.js';
import { KeptSegments } from '../offline/logs/log-directory.js';
import { openWholeLog } from '../offline/logs/open-log.js';
import { boundsOf, isWithin } from './range-bounds.js';

export { WalError };

const CONSISTENT_INDEX = Buffer.from('consistent_index');
/** Maximum number of writes that are kept for one key. The latest writes are kept. */
const MAX_WRITES = 10_000;

/** Who sent a request, and when, as far as the log tells. */
export interface RequestOrigin {
  /** Index of the log entry. */
  readonly index: number;
  /** Empty if authentication was disabled. */
  readonly user: string;
  /**
   * The request was sent at this time or later, in ms since 1970. etcd's log contains no times, but
   * a request id contains the start time of the member that received the request.
   */
  readonly notBefore: number | undefined;
}

/** A put. A field is undefined if the put keeps the key's existing value or lease. */
interface LoggedPut {
  readonly valueHash: string | undefined;
  readonly lease: bigint | undefined;
}

/** A request that may have changed a key. Whether it did depends on the state at that time. */
export interface LoggedWrite extends RequestOrigin {
  /** The puts of the key; a transaction may have one in each branch. */
  readonly puts: readonly LoggedPut[];
  readonly deletes: boolean;
  /** The lease that was revoked, which deletes its keys. */
  readonly revokedLease: bigint | undefined;
  /** The mod_revision that the key must have had, if the request specifies one. */
  readonly expectedRevision: number | undefined;
}

/**
 * Returns the latest 10,000 logged requests that may have changed a key, in log order. Leaves out
 * requests that the member's database has not applied yet. The log may belong to a running member.
 * @param path a data directory or WAL directory
 * @throws WalError, ErrnoException
 */
export async function loggedWrites(fs: Fs, path: string, key: Buffer): Promise<LoggedWrite[]> {
  const files = new KeptSegments(fs);
  try {
    const { directory, outline } = await openWholeLog(fs, files, path, 0);
    const last = await appliedIndex(fs, directory);
    let found: LoggedWrite[] = [];
    await readEntries(files, directory, outline, (entry) => {
      if (entry.type !== 0 || entry.index > last) return;
      const write = writeOf(entry, key);
      if (write === undefined) return;
      found.push(write);
      if (found.length >= 2 * MAX_WRITES) found = found.slice(-MAX_WRITES);
    });
    return found.slice(-MAX_WRITES);
  } finally {
    await files.close();
  }
}

/**
 * Returns the applied index of the database that belongs to a log. Returns infinity if the database
 * is missing or damaged, or does not record the index.
 */
export async function appliedIndex(fs: Fs, walDirectory: string): Promise<number> {
  try {
    const database = await openDatabase(fs, join(walDirectory, '..', '..'));
    try {
      const value = await (await findBucket(database, 'meta'))?.get(CONSISTENT_INDEX);
      return value?.length === 8 ? Number(value.readBigUInt64BE()) : Number.POSITIVE_INFINITY;
    } finally {
      await database.close();
    }
  } catch (error) {
    const isMissing = error instanceof DatabaseNotFoundError || isDatabaseDamage(error);
    if (isMissing) return Number.POSITIVE_INFINITY;
    throw error;
  }
}

function writeOf({ index, data }: EntryFields, key: Buffer): LoggedWrite | undefined {
  try {
    const request = decodeInternalRaftRequest(data);
    const effect = effectOf(request, key);
    if (effect === undefined) return undefined;
    const user = request.header?.username ?? '';
    return { index, user, notBefore: timeOf(request.id), ...NO_EFFECT, ...effect };
  } catch (error) {
    // A request to etcd's old v2 store, which cannot change this key.
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

type Effect = Omit<LoggedWrite, keyof RequestOrigin>;

const NO_EFFECT: Effect = {
  puts: [],
  deletes: false,
  revokedLease: undefined,
  expectedRevision: undefined,
};

/** Returns undefined for a request that cannot have changed the key. */
function effectOf({ kind, request }: InternalRequest, key: Buffer): Partial<Effect> | undefined {
  switch (kind) {
    case 'put': {
      // Most puts are for other keys, so check the bytes before decoding.
      if (!request.includes(key)) return undefined;
      const put = PutRequest.decode(request);
      return put.key.equals(key) ? { puts: [putOf(put)] } : undefined;
    }
    case 'deleteRange':
      return deletes(DeleteRangeRequest.decode(request), key) ? { deletes: true } : undefined;
    case 'leaseRevoke':
      return { revokedLease: LeaseRevokeRequest.decode(request).ID };
    case 'txn':
      return txnEffect(TxnRequest.decode(request), key);
    default:
      return undefined;
  }
}

function txnEffect(txn: TxnRequest, key: Buffer): Partial<Effect> | undefined {
  const { success, failure, compare } = txn;
  const [yes, no] = [success, failure].map((operations) => {
    const puts: LoggedPut[] = [];
    let isDeleted = false;
    for (const { request } of operations) {
      if (request?.$case === 'requestPut' && request.value.key.equals(key)) {
        puts.push(putOf(request.value));
      } else if (request?.$case === 'requestDeleteRange') {
        isDeleted ||= deletes(request.value, key);
      } else if (request?.$case === 'requestTxn') {
        const inner = txnEffect(request.value, key);
        puts.push(...(inner?.puts ?? []));
        isDeleted ||= inner?.deletes === true;
      }
    }
    return { puts, deletes: isDeleted, writes: puts.length > 0 || isDeleted };
  });
  if (yes?.writes !== true && no?.writes !== true) return undefined;
  return {
    puts: [...(yes?.puts ?? []), ...(no?.puts ?? [])],
    deletes: yes?.deletes === true || no?.deletes === true,
    expectedRevision: no?.writes === true ? undefined : expectedRevision(compare, key),
  };
}

function putOf({ value, lease, ignoreValue, ignoreLease }: PutRequest): LoggedPut {
  return {
    valueHash: ignoreValue ? undefined : hashOf(value),
    lease: ignoreLease ? undefined : lease,
  };
}

function deletes({ key, rangeEnd }: DeleteRangeRequest, deleted: Buffer): boolean {
  return isWithin(keyText(deleted), boundsOf({ key, rangeEnd }));
}

function expectedRevision(compares: readonly Compare[], key: Buffer): number | undefined {
  for (const { targetUnion, result, key: compared, rangeEnd } of compares) {
    const isOfKey = compared.equals(key) && rangeEnd.length === 0;
    if (isOfKey && result === CompareResult.EQUAL && targetUnion?.$case === 'modRevision') {
      return targetUnion.value;
    }
  }
  return undefined;
}

/** Request ids contain the lowest 40 bits of a time in ms, above a counter of 8 bits. */
const COUNTER_BITS = 8n;
const TIME_BITS = 40;

/**
 * Returns the time in the id of a request, or undefined if the request has no id. The id contains
 * only the lowest bits of the time, which repeat after 35 years. The result is the latest time with
 * these bits that is at most a day in the future.
 */
export function timeOf(id: bigint): number | undefined {
  if (id === 0n) return undefined;
  const low = Number(BigInt.asUintN(TIME_BITS, id >> COUNTER_BITS));
  const span = 2 ** TIME_BITS;
  const times = Math.floor((nodeClock.wallMillis() + MAX_CLOCK_ERROR_MILLIS - low) / span);
  return times < 0 ? undefined : low + times * span;
}

/** Maximum amount by which a member's clock is assumed to have been ahead. */
const MAX_CLOCK_ERROR_MILLIS = 24 * 60 * 60 * 1000;

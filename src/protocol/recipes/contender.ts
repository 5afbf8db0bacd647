import { prefixEnd } from '../../base/key-range.js';
import { etcdError, isEtcdError } from '../proto/errors.js';
import {
  Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  PutRequest,
  RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RangeResponse,
  type RequestOp,
} from '../proto/gen/etcdserverpb/rpc.js';
import { Event_EventType } from '../proto/gen/mvccpb/kv.js';
import type { RecipeOptions, RecipeStore, WatchedRange } from './store.js';

/** Default TTL of a session's lease, in seconds. */
export const DEFAULT_SESSION_TTL_SECONDS = 60;

/** Returns the prefix of all keys that compete for `name`. */
export function contenderPrefix(name: Buffer): Buffer {
  return Buffer.concat([name, Buffer.from('/')]);
}

/**
 * Returns the key that represents a lease in a lock or an election: the prefix, followed by the
 * lease id in hexadecimal without padding.
 */
export function contenderKey(prefix: Buffer, lease: bigint): Buffer {
  return Buffer.concat([prefix, Buffer.from(lease.toString(16))]);
}

/**
 * Returns a comparison that is true if the key was created at `revision`. With revision 0 it is
 * true if the key does not exist.
 */
export function createRevisionIs(key: Buffer, revision: number): Compare {
  return Compare.create({
    result: Compare_CompareResult.EQUAL,
    target: Compare_CompareTarget.CREATE,
    key,
    targetUnion: { $case: 'createRevision', value: revision },
  });
}

export function putOperation(fields: Partial<PutRequest>): RequestOp {
  return { request: { $case: 'requestPut', value: PutRequest.create(fields) } };
}

export function getOperation(fields: Partial<RangeRequest>): RequestOp {
  return { request: { $case: 'requestRange', value: RangeRequest.create(fields) } };
}

/** Returns the request for the oldest key with a prefix. */
export function oldestUnder(prefix: Buffer): Partial<RangeRequest> {
  return {
    key: prefix,
    rangeEnd: prefixEnd(prefix),
    sortOrder: RangeRequest_SortOrder.ASCEND,
    sortTarget: RangeRequest_SortTarget.CREATE,
    limit: 1,
  };
}

/** The key with which a lease waits for a lock or an election. */
export interface Contender {
  readonly prefix: Buffer;
  readonly key: Buffer;
  readonly createRevision: number;
  /** A revision at which the key is known to exist. */
  readonly seenRevision: number;
}

/**
 * Waits until no key with the prefix is older than the contender's key, and returns the response
 * that shows that this key still exists. Returns undefined as soon as the key is deleted, which
 * happens when its lease ends. Of the older keys only the newest is watched, so that each deletion
 * wakes only one waiter.
 * @throws RpcError with the code Canceled when `options.signal` is aborted, or Error if a watch
 *   ends
 */
export async function waitForTurn(
  store: RecipeStore,
  { prefix, key, createRevision, seenRevision }: Contender,
  options: RecipeOptions,
): Promise<RangeResponse | undefined> {
  for (let seen = seenRevision; ;) {
    const { header, kvs } = await store.range(
      {
        key: prefix,
        rangeEnd: prefixEnd(prefix),
        sortOrder: RangeRequest_SortOrder.DESCEND,
        sortTarget: RangeRequest_SortTarget.CREATE,
        maxCreateRevision: createRevision - 1,
        limit: 1,
      },
      options,
    );
    const [predecessor] = kvs;
    if (predecessor !== undefined) {
      const watched = [
        { key: predecessor.key, startRevision: header?.revision ?? 0 },
        { key, startRevision: seen },
      ];
      await waitForAnyDeletion(store, watched, options);
    }
    const own = await store.range({ key }, options);
    // A key that was deleted and created again has lost its place in the queue.
    if (own.kvs[0]?.createRevision !== createRevision) return undefined;
    if (predecessor === undefined) return own;
    seen = own.header?.revision ?? 0;
  }
}

/** Resolves when one of the keys is deleted, or may have been deleted in a compacted revision. */
async function waitForAnyDeletion(
  store: RecipeStore,
  watched: readonly WatchedRange[],
  { signal }: RecipeOptions,
): Promise<void> {
  const watches = new AbortController();
  const stop = (): void => watches.abort();
  signal?.addEventListener('abort', stop);
  if (signal?.aborted) stop();
  try {
    await Promise.race(watched.map((range) => waitForDeletion(store, range, watches.signal)));
  } catch (error) {
    if (!isEtcdError(error, 'Compacted')) throw error;
  } finally {
    signal?.removeEventListener('abort', stop);
    stop();
  }
}

async function waitForDeletion(
  store: RecipeStore,
  range: WatchedRange,
  signal: AbortSignal,
): Promise<void> {
  for await (const { events } of store.watch(range, { signal })) {
    if (events.some(({ type }) => type === Event_EventType.DELETE)) return;
  }
  if (signal.aborted) throw etcdError('ContextCanceled');
  throw new Error('lost watcher waiting for delete');
}

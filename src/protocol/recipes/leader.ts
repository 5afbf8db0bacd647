import { prefixEnd } from '../../base/key-range.js';
import { GrpcCode, RpcError } from '../proto/errors.js';
import type { RangeResponse, ResponseHeader } from '../proto/gen/etcdserverpb/rpc.js';
import { Event_EventType, type KeyValue } from '../proto/gen/mvccpb/kv.js';
import { contenderPrefix, oldestUnder } from './contender.js';
import type { RecipeOptions, RecipeStore, WatchedEvents } from './store.js';

/**
 * The message is `election: not leader`, `election: no leader` or `election: session is expired`.
 */
export class ElectionError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'ElectionError';
  }
}

/** The key of a leader, and the header of the response that contained it. */
export interface ObservedLeader {
  readonly header: ResponseHeader | undefined;
  readonly kv: KeyValue;
}

/**
 * Returns the key of the current leader.
 * @throws ElectionError `election: no leader`
 */
export async function currentLeader(
  store: RecipeStore,
  name: Buffer,
  options: RecipeOptions = {},
): Promise<ObservedLeader> {
  const { header, kvs } = await oldest(store, contenderPrefix(name), options);
  const [kv] = kvs;
  if (kv === undefined) throw new ElectionError('election: no leader');
  return { header, kv };
}

/**
 * Yields the current leader and each value that it proclaims, then continues with the next leader.
 * Ends when a watch fails or is cancelled by `options.signal`.
 * @throws RpcError if the key of the leader cannot be read, or with the code DataLoss if the cluster
 *   no longer has the history that was observed
 */
export async function* observeLeaders(
  store: RecipeStore,
  name: Buffer,
  options: RecipeOptions = {},
): AsyncGenerator<ObservedLeader> {
  const prefix = contenderPrefix(name);
  for (;;) {
    const { header, kvs } = await oldest(store, prefix, options);
    const [kv] = kvs;
    const leader =
      kv === undefined ? await firstPut(store, prefix, header, options) : { header, kv };
    if (leader === undefined) return;
    yield leader;
    const isGone = yield* proclamations(store, leader, options);
    if (!isGone) return;
  }
}

function oldest(
  store: RecipeStore,
  prefix: Buffer,
  options: RecipeOptions,
): Promise<RangeResponse> {
  return store.range(oldestUnder(prefix), options);
}

/**
 * Yields each new value that a leader proclaims. Returns true when the leader's key is deleted,
 * false if the watch fails.
 */
async function* proclamations(
  store: RecipeStore,
  { header, kv }: ObservedLeader,
  options: RecipeOptions,
): AsyncGenerator<ObservedLeader, boolean> {
  const range = { key: kv.key, startRevision: (header?.revision ?? 0) + 1 };
  for await (const update of untilLost(store.watch(range, options))) {
    for (const event of update.events) {
      if (event.type === Event_EventType.DELETE) return true;
      if (event.kv !== undefined) yield { header: update.header, kv: event.kv };
    }
  }
  return false;
}

/** Waits for the first put of a key with the given prefix. Returns undefined if the watch fails. */
async function firstPut(
  store: RecipeStore,
  prefix: Buffer,
  header: ResponseHeader | undefined,
  options: RecipeOptions,
): Promise<ObservedLeader | undefined> {
  const startRevision = header?.revision ?? 0;
  const range = { key: prefix, rangeEnd: prefixEnd(prefix), startRevision };
  for await (const update of untilLost(store.watch(range, options))) {
    // Ignore deletions: there is still no leader, and reading again each time would be a busy loop.
    const put = update.events.find(({ type }) => type === Event_EventType.PUT);
    if (put?.kv === undefined) continue;
    return { header: at(update.header, put.kv.modRevision), kv: put.kv };
  }
  return undefined;
}

/**
 * Returns a copy of the header whose revision is set to the revision of one event. A response may
 * contain several revisions, and the caller must continue after that event, not after the response.
 */
function at(header: ResponseHeader | undefined, revision: number): ResponseHeader | undefined {
  return header === undefined ? undefined : { ...header, revision };
}

/**
 * Yields updates until the watch ends or fails. An error is dropped, because {@link observeLeaders}
 * ends without an error if its watch fails. Lost history is the exception: the leader that the
 * caller knows may never have been elected.
 */
async function* untilLost(updates: AsyncIterable<WatchedEvents>): AsyncGenerator<WatchedEvents> {
  const iterator = updates[Symbol.asyncIterator]();
  try {
    for (;;) {
      const next = await iterator.next().catch((error: unknown) => {
        if (error instanceof RpcError && error.code === GrpcCode.DataLoss) throw error;
      });
      if (next === undefined || next.done) return;
      yield next.value;
    }
  } finally {
    await iterator.return?.();
  }
}

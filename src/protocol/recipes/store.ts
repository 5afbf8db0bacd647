import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  RangeRequest,
  RangeResponse,
  ResponseHeader,
  TxnRequest,
  TxnResponse,
} from '../proto/gen/etcdserverpb/rpc.js';
import type { Event } from '../proto/gen/mvccpb/kv.js';

/** Options of an operation on a lock or an election. */
export interface RecipeOptions {
  /** Cancels the call when aborted. */
  readonly signal?: AbortSignal | undefined;
}

/** A key or a range of keys to watch, and the first revision. */
export interface WatchedRange {
  readonly key: Buffer;
  readonly rangeEnd?: Buffer;
  readonly startRevision: number;
}

/** The events of one watch response. */
export interface WatchedEvents {
  readonly header: ResponseHeader | undefined;
  readonly events: readonly Event[];
}

/**
 * The operations that locks and elections need. The client implements them over the network, and
 * the server implements them with its own services.
 */
export interface RecipeStore {
  range(request: Partial<RangeRequest>, options?: RecipeOptions): Promise<RangeResponse>;
  deleteRange(
    request: Partial<DeleteRangeRequest>,
    options?: RecipeOptions,
  ): Promise<DeleteRangeResponse>;
  txn(request: Partial<TxnRequest>, options?: RecipeOptions): Promise<TxnResponse>;
  /**
   * Watches a range until the caller stops iterating. Ends when `options.signal` is aborted or the
   * store is closed, and throws if the watch is cancelled.
   */
  watch(range: WatchedRange, options: RecipeOptions): AsyncIterable<WatchedEvents>;
}

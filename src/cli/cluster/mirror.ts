import { doublingMillis } from '../../base/backoff.js';
import { type KeyText, keyText } from '../../base/bytes.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { Client } from '../../client/client.js';
import { newestOf, type RangeRead } from '../../client/seen-history.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import type { RequestOp } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { DeleteRangeRequest, PutRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type Event, Event_EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { KeyMap } from '../../tools/mirror/key-map.js';
import {
  keyPages,
  type PageRequest,
  pageOfResponse,
  rangeRequestOf,
} from '../../tools/sources/source.js';

/** Number of puts that may wait for the destination at the same time. */
const OPEN_PUTS = 32;
/** Initial pause before a write is retried. The pause doubles until it reaches the maximum. */
const MIN_PAUSE_MILLIS = 50;
const MAX_PAUSE_MILLIS = 2000;

/** What a mirror copies, and how it writes. */
export interface MirrorOptions {
  readonly source: Pick<Client, 'kv' | 'watch'>;
  readonly destination: Pick<Client, 'kv'>;
  /** The prefix of the keys to copy; empty for all keys. */
  readonly prefix: Buffer;
  /** Replaces the prefix in the destination. */
  readonly destinationPrefix: Buffer;
  /** Maximum number of operations in a transaction; 0 for no limit. */
  readonly maxTxnOps: number;
  readonly clock: Pick<Clock, 'setTimer'>;
}

/**
 * Copies keys to another cluster, then copies every later change in order. All changes of one
 * revision are written in one transaction, unless their number exceeds `maxTxnOps` (etcd:
 * client/v3/mirror).
 */
export class Mirror {
  readonly #options: MirrorOptions;
  readonly #keys: KeyMap;
  #copied = 0;
  /** What {@link copyKeys} has read. Of the keys, only the one changed last is kept. */
  #read: RangeRead | undefined;

  constructor(options: MirrorOptions) {
    this.#options = options;
    this.#keys = new KeyMap(options.prefix, options.destinationPrefix);
  }

  /** Number of keys and changes written so far. */
  get copied(): number {
    return this.#copied;
  }

  /** Copies the current keys. Returns the revision at which they were read. */
  async copyKeys(): Promise<number> {
    const { source } = this.#options;
    const page = async (request: PageRequest) => {
      const response = await source.kv.range(rangeRequestOf(request));
      const { header, count, kvs } = response;
      const read = this.#read ?? { header, count, kvs: [] };
      const newest = newestOf([...read.kvs, ...kvs]);
      this.#read = { ...read, kvs: newest === undefined ? [] : [newest] };
      return pageOfResponse(request, response);
    };
    let revision = 0;
    for await (const found of keyPages({ page }, { range: this.#keys.range })) {
      ({ revision } = found);
      await this.#putAll(found.keyValues);
    }
    return revision;
  }

  /**
   * Copies every change, starting at `startRevision`.
   * @throws RollbackError if the source was restored or replaced; Error if the watch or a write
   *   fails; otherwise the method runs forever
   */
  async copyChanges(startRevision: number): Promise<never> {
    const { source } = this.#options;
    const watcher = source.watch.watch({ ...this.#keys.range, startRevision, after: this.#read });
    for await (const { events, error } of watcher) {
      if (error !== undefined) throw error;
      await this.#apply(events);
    }
    throw new Error('the watch of the source has ended');
  }

  /** Writes keys in any order, several at a time. */
  async #putAll(kvs: readonly KeyValue[]): Promise<void> {
    const rest = kvs.values();
    const putRest = async (): Promise<void> => {
      for (const { key, value } of rest) {
        const request = { key: this.#keys.destinationKey(key), value };
        await this.#repeated(() => this.#options.destination.kv.put(request));
        this.#copied++;
      }
    };
    await Promise.all(Array.from({ length: OPEN_PUTS }, putRest));
  }

  async #apply(events: readonly Event[]): Promise<void> {
    const { maxTxnOps } = this.#options;
    // A revision may delete a key and put it again, but the destination would refuse both at once.
    const operations = new Map<KeyText, RequestOp>();
    let revision = 0;
    const commit = async (): Promise<void> => {
      if (operations.size === 0) return;
      const success = [...operations.values()];
      await this.#repeated(() => this.#options.destination.kv.txn({ success }));
      this.#copied += operations.size;
      operations.clear();
    };
    for (const { type, kv } of events) {
      if (kv === undefined) continue;
      if (kv.modRevision !== revision || operations.size === maxTxnOps) await commit();
      revision = kv.modRevision;
      operations.set(keyText(kv.key), this.#operation(type, kv));
    }
    await commit();
  }

  /**
   * Retries a write as long as the destination is unavailable. An attempt that failed may still
   * have been applied. Retrying is harmless, because later writes to the same keys wait until this
   * write has succeeded.
   */
  async #repeated(write: () => Promise<unknown>): Promise<void> {
    for (let failures = 0; ; failures++) {
      try {
        await write();
        return;
      } catch (error) {
        if (!(error instanceof RpcError && error.code === GrpcCode.Unavailable)) throw error;
      }
      await new Promise<void>((resolve) => {
        this.#options.clock.setTimer(
          doublingMillis(MIN_PAUSE_MILLIS, MAX_PAUSE_MILLIS, failures),
          resolve,
        );
      });
    }
  }

  #operation(type: Event_EventType, kv: KeyValue): RequestOp {
    const key = this.#keys.destinationKey(kv.key);
    if (type === Event_EventType.DELETE) {
      const value = DeleteRangeRequest.create({ key });
      return { request: { $case: 'requestDeleteRange', value } };
    }
    return { request: { $case: 'requestPut', value: PutRequest.create({ key, value: kv.value }) } };
  }
}

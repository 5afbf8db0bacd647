import { doublingMillis } from '../../../base/backoff.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { Client } from '../../../client/client.js';
import { RevisionFeed } from '../../../client/feed/revision-feed.js';
import { Packer } from '../../../client/packer.js';
import { newestOf, type RangeRead } from '../../../client/seen-history.js';
import { operation } from '../../../client/transactions.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
import type { Event, KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { backlogOf } from '../../past/backlog.js';
import {
  changesOf,
  keyPages,
  type PageRequest,
  pageOfResponse,
  rangeRequestOf,
} from '../../sources/source.js';
import { KeyMap } from './key-map.js';
import { lastWrites, sizeOf } from './step-writer.js';

/*
 * `make-mirror` as etcdctl has it. It cannot resume, and does not copy leases. Any of etcdkit's own
 * flags, such as `--checkpoint`, selects `resumable-mirror.ts` instead.
 */

/** Number of puts that may wait for the destination at the same time. */
const OPEN_PUTS = 32;
/** Initial pause before a write is retried. The pause doubles until it reaches the maximum. */
const MIN_PAUSE_MILLIS = 50;
const MAX_PAUSE_MILLIS = 2000;

/** What a mirror copies, and how it writes. */
export interface MirrorOptions {
  readonly source: Pick<Client, 'kv' | 'caller'>;
  readonly destination: Pick<Client, 'kv'>;
  /** The prefix of the keys to copy; empty for all keys. */
  readonly prefix: Buffer;
  /** Replaces the prefix in the destination. */
  readonly destinationPrefix: Buffer;
  /** Maximum number of operations in a transaction; 0 for no limit. */
  readonly maxTxnOps: number;
  readonly clock: Pick<Clock, 'setTimer'>;
  /** Is told how the mirror catches up if it is far behind. */
  readonly notify?: (line: string) => void;
}

/**
 * Copies keys to another cluster, then copies every later change in order. All changes of one
 * revision are written in one transaction, unless they exceed `maxTxnOps` or a limit of the
 * destination (etcd: client/v3/mirror).
 */
export class Mirror {
  readonly #options: MirrorOptions;
  readonly #keys: KeyMap;
  #copied = 0;
  /**
   * What {@link copyKeys} has read: the revision, the number of keys, and the key that was changed
   * last. The watch uses this to notice if the source is restored or replaced.
   */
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
    const { source, notify = () => {} } = this.#options;
    const backlog = backlogOf(source.caller, notify);
    const options = { range: this.#keys.range, after: startRevision - 1, read: this.#read };
    for await (const revisions of new RevisionFeed(source.caller, { ...options, backlog })) {
      for (const { events } of revisions) await this.#apply(events);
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

  #apply(events: readonly Event[]): Promise<void> {
    const { destination, maxTxnOps } = this.#options;
    const writes = changesOf(events).map(({ isDelete, keyValue: { key, value } }) => ({
      key: this.#keys.destinationKey(key),
      content: isDelete ? undefined : { value, lease: 0n },
    }));
    // Each revision gets a new packer. A packer lowers its limits after the destination refuses a
    // transaction, and those lower limits would split later revisions that fit into one.
    const packer = new Packer({ operations: maxTxnOps || Infinity, bytes: Infinity });
    return packer.write(lastWrites(writes), {
      sizeOf: (write) => ({ operations: 1, bytes: sizeOf([write]) }),
      send: async (some) => {
        const success = some.map(({ key, content }) =>
          content ? operation.put({ key, ...content }) : operation.deleteRange({ key }),
        );
        await this.#repeated(() => destination.kv.txn({ success }));
        this.#copied += some.length;
      },
    });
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
}

import { type KeyText, keyText } from '../../../../base/bytes.js';
import type { Clock } from '../../../../base/platform/time/clock.js';
import { nodeClock } from '../../../../base/platform/time/node-clock.js';
import {
  boundsOf,
  isOneKey,
  isWithin,
  overlap,
  type RangeBounds,
} from '../../../../base/range-bounds.js';
import { etcdError } from '../../../../protocol/proto/errors.js';
import { RangeRequest } from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { WireRange } from '../../cluster/namespace.js';

/** Maximum number of cached responses, as in etcd. */
const MAX_ENTRIES = 2048;
/** Maximum size of all cached responses together. */
const MAX_TOTAL_BYTES = 128 * 1024 * 1024;
/** Larger responses are not cached, so that a single response cannot evict all others. */
const MAX_ENTRY_BYTES = MAX_TOTAL_BYTES / 16;

interface Entry {
  readonly response: Buffer;
  readonly expiresMillis: number;
  /**
   * The keys on which the response depends: a write to any of them makes the response outdated.
   * Undefined if the request names a revision.
   */
  readonly keys: RangeBounds | undefined;
}

/** A read whose response may be cached when it arrives. */
export interface PendingRead {
  readonly id: string;
  /** The age counts from the request, because the cluster may have answered at once. */
  readonly expiresMillis: number;
  readonly keys: RangeBounds | undefined;
  /**
   * Whether one of the keys was written, or the cache was cleared, while the read was under way.
   */
  isOutdated: boolean;
}

/**
 * Caches the responses to range requests for later serializable reads. The least recently used
 * response is evicted first. Writes through this proxy remove outdated responses at once. All else
 * that changes an answer is invisible to the proxy: other writes, expired leases and tokens,
 * compactions, changed permissions, a restored cluster. So everything here has a maximum age.
 */
export class RangeCache {
  readonly #maxAgeMillis: number;
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  /** Keyed by the client's token and the request. The least recently used entry comes first. */
  readonly #entries = new Map<string, Entry>();
  /** Maps a key to the ids of the entries that cover only this key. */
  readonly #byKey = new Map<KeyText, Set<string>>();
  /** Maps the id of each entry that covers several keys to its range. */
  readonly #ranges = new Map<string, RangeBounds>();
  readonly #pending = new Set<PendingRead>();
  #bytes = 0;
  /** The last compaction through this proxy. It outlives all responses cached before it. */
  #compaction = { revision: 0, expiresMillis: 0 };

  constructor(
    maxAgeMillis: number = Number.POSITIVE_INFINITY,
    clock: Pick<Clock, 'monotonicMillis'> = nodeClock,
  ) {
    this.#maxAgeMillis = maxAgeMillis;
    this.#clock = clock;
  }

  get size(): number {
    return this.#entries.size;
  }

  /**
   * Returns the response to a read; undefined if it is not cached.
   * @param token the identity of the client, because other clients may not be allowed to read the
   *   keys
   * @throws EtcdError Compacted
   */
  find(request: RangeRequest, token: string): Buffer | undefined {
    if (request.revision > 0 && request.revision < this.#compactedRevision()) {
      throw etcdError('Compacted');
    }
    const id = idOf(request, token);
    const entry = this.#entries.get(id);
    if (entry === undefined) return undefined;
    if (this.#hasExpired(entry)) {
      this.#remove(id);
      return undefined;
    }
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    return entry.response;
  }

  /** Must be called before a read is sent. {@link finish} must follow. */
  begin(request: RangeRequest, token: string): PendingRead {
    const keys = request.revision > 0 ? undefined : boundsOf(request);
    const read = {
      id: idOf(request, token),
      keys,
      expiresMillis: this.#expiry(),
      isOutdated: false,
    };
    this.#pending.add(read);
    return read;
  }

  /** @param response undefined if the read has failed */
  finish(read: PendingRead, response: Buffer | undefined): void {
    this.#pending.delete(read);
    // Whatever the cluster has said, even an error, is newer than the cached response.
    this.#remove(read.id);
    if (response === undefined || read.isOutdated || response.length > MAX_ENTRY_BYTES) return;
    if (this.#hasExpired(read)) return;
    const { keys, expiresMillis } = read;
    this.#entries.set(read.id, { response: detached(response), keys, expiresMillis });
    this.#bytes += response.length;
    this.#index(read);
    for (const id of this.#entries.keys()) {
      if (this.#entries.size <= MAX_ENTRIES && this.#bytes <= MAX_TOTAL_BYTES) break;
      this.#remove(id);
    }
  }

  /** Must be called after a write, even if the write may have failed. */
  written(range: WireRange): void {
    const written = boundsOf(range);
    for (const read of this.#pending) {
      if (read.keys !== undefined && overlap(read.keys, written)) read.isOutdated = true;
    }
    if (isOneKey(written)) {
      for (const id of this.#byKey.get(written.start) ?? []) this.#remove(id);
    } else {
      for (const [key, ids] of this.#byKey) {
        if (!isWithin(key, written)) continue;
        for (const id of ids) this.#remove(id);
      }
    }
    for (const [id, keys] of this.#ranges) if (overlap(keys, written)) this.#remove(id);
  }

  /**
   * Removes all cached responses. Responses to reads that are still in flight will not be cached.
   */
  clear(): void {
    for (const read of this.#pending) read.isOutdated = true;
    for (const id of [...this.#entries.keys()]) this.#remove(id);
  }

  compacted(revision: number): void {
    this.#compaction = { revision, expiresMillis: this.#expiry() };
  }

  #compactedRevision(): number {
    return this.#hasExpired(this.#compaction) ? 0 : this.#compaction.revision;
  }

  #expiry(): number {
    return this.#clock.monotonicMillis() + this.#maxAgeMillis;
  }

  #hasExpired({ expiresMillis }: Pick<Entry, 'expiresMillis'>): boolean {
    return this.#clock.monotonicMillis() >= expiresMillis;
  }

  #index({ id, keys }: PendingRead): void {
    if (keys === undefined) return;
    if (!isOneKey(keys)) {
      this.#ranges.set(id, keys);
      return;
    }
    const ids = this.#byKey.get(keys.start);
    if (ids === undefined) this.#byKey.set(keys.start, new Set([id]));
    else ids.add(id);
  }

  #remove(id: string): void {
    const entry = this.#entries.get(id);
    if (entry === undefined) return;
    this.#entries.delete(id);
    this.#bytes -= entry.response.length;
    this.#ranges.delete(id);
    if (entry.keys === undefined) return;
    const ids = this.#byKey.get(entry.keys.start);
    ids?.delete(id);
    if (ids?.size === 0) this.#byKey.delete(entry.keys.start);
  }
}

/** Copies a response that is only a part of a larger buffer, so that the rest can be freed. */
function detached(response: Buffer): Buffer {
  return response.buffer.byteLength === response.length ? response : Buffer.from(response);
}

/**
 * Returns the id of a cache entry. Linearizable and serializable reads of the same keys share an
 * entry.
 */
function idOf(request: RangeRequest, token: string): string {
  const bytes = RangeRequest.encode({ ...request, serializable: true }).finish();
  return `${token}\0${keyText(bytes)}`;
}

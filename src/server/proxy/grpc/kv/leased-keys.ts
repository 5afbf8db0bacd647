import type { KeyText } from '../../../../base/bytes.js';
import type { Clock } from '../../../../base/platform/time/clock.js';
import { boundsOf, isWithin } from '../../../../base/range-bounds.js';
import {
  type RangeRequest,
  RangeResponse,
} from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { answerRange } from '../../../../protocol/proto/requests/range-answer.js';
import type { WireRange } from '../../cluster/namespace.js';

/** Maximum number of keys that the proxy owns at a time. Further keys are not cached. */
const MAX_KEYS = 10_000;
/** A response is not cached if the total size of its keys and values exceeds this. */
const MAX_RESPONSE_BYTES = 16 * 1024;
/**
 * After another client has taken a key, the proxy waits this long before it tries to own the key
 * again.
 */
const REVOKED_MILLIS = 2000;

/**
 * A key that this proxy owns: all other clients must ask the proxy to release the key before they
 * write it. See `Leasing` for the protocol.
 */
export interface LeasedKey {
  readonly key: KeyText;
  /** Revision at which its leasing key was created. */
  readonly revision: number;
  /** The response to a read of the key; undefined after a write. */
  response: RangeResponse | undefined;
  /** The read that `response` answers. */
  origin?: ReadOrigin | undefined;
  /** Number of writes in flight. */
  writers: number;
  /**
   * Increases with each write, so that the result of a read that began before the write is not
   * cached.
   */
  version: number;
}

/** Who has read a key from the cluster, and when. */
export interface ReadOrigin {
  readonly token: string;
  readonly atMillis: number;
}

interface Revocation {
  readonly revision: number;
  readonly atMillis: number;
}

/** A write that may change keys that the proxy owns. */
export interface LeasedWrite {
  /** Whether the proxy owned one of the written keys when the write began. */
  readonly ownedKey: boolean;
  /** Must be called when the write has ended. */
  end(): void;
}

/** The keys that the proxy owns, with their cached values. */
export class LeasedKeys {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  readonly #keys = new Map<KeyText, LeasedKey>();
  /** Recently revoked keys, oldest first. */
  readonly #revoked = new Map<KeyText, Revocation>();

  constructor(clock: Pick<Clock, 'monotonicMillis'>) {
    this.#clock = clock;
  }

  get(key: KeyText): LeasedKey | undefined {
    return this.#keys.get(key);
  }

  /** Whether the proxy should try to own a key. */
  mayLease(key: KeyText): boolean {
    this.#forgetRevocations();
    return !this.#revoked.has(key) && (this.#keys.has(key) || this.#keys.size < MAX_KEYS);
  }

  /** Adds a key. Returns undefined if the key was revoked or added again after `revision`. */
  add(key: KeyText, revision: number): LeasedKey | undefined {
    const known = this.#keys.get(key);
    if (known?.revision === revision) return known;
    // The leasing key was deleted by a user and created again.
    if (known !== undefined && known.revision > revision) return undefined;
    if ((this.#revoked.get(key)?.revision ?? 0) > revision) return undefined;
    const added = { key, revision, response: undefined, writers: 0, version: 0 };
    this.#keys.set(key, added);
    return added;
  }

  /**
   * Caches the response to a read, unless it is too large or the key was written since the read
   * began. `version` is the key's {@link LeasedKey.version} when the read began.
   */
  cache(leased: LeasedKey, version: number, response: RangeResponse, origin?: ReadOrigin): void {
    const bytes = response.kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    if (leased.version !== version || leased.writers > 0 || bytes > MAX_RESPONSE_BYTES) return;
    leased.response = response;
    leased.origin = origin;
  }

  /** Removes a key that another proxy or client wants to write. */
  revoke(key: KeyText, revision: number): void {
    this.#forgetRevocations();
    this.#keys.delete(key);
    this.#revoked.delete(key);
    this.#revoked.set(key, { revision, atMillis: this.#clock.monotonicMillis() });
  }

  clear(): void {
    this.#keys.clear();
  }

  /**
   * Must be called before a write. Until the write ends, reads of the written keys go to the
   * cluster.
   */
  beginWrite(ranges: readonly WireRange[]): LeasedWrite {
    const written = ranges.map(boundsOf);
    const keys = [...this.#candidates(ranges)].filter(({ key }) =>
      written.some((bounds) => isWithin(key, bounds)),
    );
    for (const key of keys) {
      key.writers++;
      key.version++;
      key.response = undefined;
    }
    return {
      ownedKey: keys.length > 0,
      end: () => {
        for (const key of keys) key.writers--;
      },
    };
  }

  /**
   * Returns the owned keys that the ranges may contain. Single keys are looked up directly. If
   * there is a range with an end, all owned keys are returned.
   */
  #candidates(ranges: readonly WireRange[]): Iterable<LeasedKey> {
    if (ranges.some(({ rangeEnd }) => rangeEnd.length > 0)) return this.#keys.values();
    const names = new Set(ranges.map(({ key }) => key.toString('latin1')));
    return [...names].flatMap((name) => this.#keys.get(name) ?? []);
  }

  #forgetRevocations(): void {
    const end = this.#clock.monotonicMillis() - REVOKED_MILLIS;
    for (const [key, { atMillis }] of this.#revoked) {
      if (atMillis > end) return;
      this.#revoked.delete(key);
    }
  }
}

/** Encodes the response to a read of a single key from the key's cached response. */
export async function answerCached(
  { header, kvs }: RangeResponse,
  request: RangeRequest,
): Promise<Buffer> {
  const answer = await answerRange(kvs, request);
  return Buffer.from(RangeResponse.encode({ header, ...answer }).finish());
}

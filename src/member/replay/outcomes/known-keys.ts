import { EMPTY_BYTES, type KeyText, keyText } from '../../../base/bytes.js';
import { boundsOf, isOneKey, type RangeBounds } from '../../../base/range-bounds.js';
import { hashOf } from '../../../base/value-hash.js';
import {
  type Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Put } from '../../../protocol/proto/requests/writes.js';
import { compareAbsent, isSatisfied, orderOf } from '../../apply/kv/compare.js';
import { KeyMap } from './key-map.js';
import type { Bounds, Maybe } from './outcome.js';

/** Maximum number of keys, and of leases, in memory. When there are more, all are forgotten. */
export const MAX_KEYS = 250_000;
/**
 * Values are kept to decide conditions on them. A value of more bytes than this is shortened to
 * this many bytes and a hash.
 */
const MAX_VALUE_BYTES = 32;
/**
 * For a key whose state is unknown, this many of the mod revisions that it cannot have are kept.
 */
const MAX_EXCLUDED = 4;

const ONE: Bounds = { low: 1, high: 1 };

interface PresentKey {
  readonly exists: true;
  readonly mod: Bounds;
  readonly create: Bounds;
  readonly version: Bounds;
  readonly value: string | undefined;
  readonly lease: bigint;
  /** The position in the log of the request that wrote it. */
  readonly writer: number;
}

interface UnknownKey {
  readonly exists: undefined;
  /** Mod revisions that the key cannot have. */
  readonly excluded: readonly number[];
}

type KeyState = PresentKey | UnknownKey | { readonly exists: false };

const ABSENT: KeyState = { exists: false };
const UNKNOWN_KEY: KeyState = { exists: undefined, excluded: [] };

interface LeaseState {
  exists: Maybe;
  /** The keys that may be attached. */
  readonly keys: Set<KeyText>;
  /** Whether `keys` has every key that can be attached to the lease. */
  isComplete: boolean;
}

export interface KnownKeysOptions {
  /** Whether the log begins with its cluster, so that there are no keys and leases at first. */
  readonly beginsEmpty: boolean;
  /** The keys to track, besides those with leases; undefined for all keys. */
  readonly askedKeys: ReadonlySet<KeyText> | undefined;
  readonly comparesValues: boolean;
  /** Whether a lease exists that the log has not mentioned since its last gap. */
  readonly hasOldLease: (id: bigint) => Maybe;
}

/**
 * What is known about keys and leases at one entry of a log, while a pass applies its requests. A
 * key is present, absent or unknown, and of its revisions only bounds may be known. That suffices
 * to answer "did this condition hold?" with yes, no or unknown. Values are kept only to compare
 * them.
 */
export class KnownKeys {
  readonly #options: KnownKeysOptions;
  #keys = new KeyMap<KeyState>();
  readonly #leases = new Map<bigint, LeaseState>();
  /**
   * Whether the log is known from its beginning, so that a tracked key or lease that is not in
   * memory does not exist.
   */
  #isComplete: boolean;
  #hasForgotten: boolean;

  constructor(options: KnownKeysOptions) {
    this.#options = options;
    this.#isComplete = options.beginsEmpty;
    this.#hasForgotten = !options.beginsEmpty;
  }

  /** Call this where entries are missing. */
  forget(): void {
    this.#keys = new KeyMap();
    this.#leases.clear();
    this.#isComplete = false;
    this.#hasForgotten = true;
  }

  /**
   * Whether all keys were forgotten since the last call, at a gap or because there were too many.
   */
  takeForgotten(): boolean {
    const hasForgotten = this.#hasForgotten;
    this.#hasForgotten = false;
    return hasForgotten;
  }

  stateOf(key: KeyText): KeyState {
    const isAbsent = this.#isComplete && this.#options.askedKeys?.has(key) !== false;
    return this.#keys.get(key) ?? (isAbsent ? ABSENT : UNKNOWN_KEY);
  }

  hasKeyIn(range: RangeBounds): Maybe {
    let answer: Maybe = false;
    for (const [, { exists }] of this.#statesIn(range)) {
      if (exists === true) return true;
      if (exists === undefined) answer = undefined;
    }
    return answer;
  }

  /** Whether a comparison holds. */
  holds(compare: Compare): Maybe {
    if (compare.rangeEnd.length === 0) return holdsFor(compare, this.stateOf(keyText(compare.key)));
    let answer: Maybe = true;
    let isEmpty = true;
    for (const [, state] of this.#statesIn(boundsOf(compare))) {
      if (state.exists === false) continue;
      isEmpty = false;
      const holds = holdsFor(compare, state);
      if (holds === false && state.exists) return false;
      if (holds !== true) answer = undefined;
    }
    return isEmpty ? holdsFor(compare, ABSENT) : answer;
  }

  hasLease(id: bigint): Maybe {
    const lease = this.#leases.get(id);
    if (lease !== undefined) return lease.exists;
    return this.#isComplete ? false : this.#options.hasOldLease(id);
  }

  /** Returns the keys that are attached to a lease for certain. */
  keysOfLease(id: bigint): { readonly keys: readonly KeyText[]; readonly isComplete: boolean } {
    const lease = this.#leases.get(id);
    const keys: KeyText[] = [];
    let isComplete = lease?.isComplete ?? this.hasLease(id) === false;
    for (const key of lease?.keys ?? []) {
      const state = this.stateOf(key);
      if (state.exists === undefined) isComplete = false;
      else if (state.exists && state.lease === id) keys.push(key);
    }
    return { keys, isComplete };
  }

  /**
   * Applies a put.
   * @param revision the revision that it made; undefined if the put may not have been made
   * @param writer the position of its request in the log
   */
  put(request: Put, revision: Bounds | undefined, writer: number): void {
    const { askedKeys, comparesValues } = this.#options;
    const { value, lease = 0n } = request;
    const keepsLease = request.lease === undefined;
    if (lease === 0n && askedKeys?.size === 0 && this.#keys.size === 0) return;
    const key = keyText(request.key);
    if (lease === 0n && askedKeys?.has(key) === false && this.#keys.get(key) === undefined) return;
    const before = this.stateOf(key);
    if (lease !== 0n) this.#lease(lease).keys.add(key);
    if (revision === undefined || (keepsLease && before.exists !== true)) {
      this.#set(key, UNKNOWN_KEY);
      return;
    }
    const old = before.exists ? before : undefined;
    if (lease !== 0n) this.#lease(lease).exists = true;
    if (old !== undefined && old.lease !== lease && !keepsLease) {
      this.#leases.get(old.lease)?.keys.delete(key);
    }
    const any = { low: 1, high: revision.high };
    const version = old && { low: old.version.low + 1, high: old.version.high + 1 };
    this.#set(key, {
      exists: true,
      mod: revision,
      create: old?.create ?? (before.exists === false ? revision : any),
      version: version ?? (before.exists === false ? ONE : any),
      value: value === undefined ? old?.value : comparesValues ? valueText(value) : undefined,
      lease: keepsLease ? (old?.lease ?? 0n) : lease,
      writer,
    });
  }

  delete(range: RangeBounds, isCertain: boolean): void {
    const isSingle = isOneKey(range);
    for (const [key, state] of [...this.#statesIn(range)]) {
      if (key === undefined) continue;
      if (!isCertain) {
        if (state.exists !== false) this.#set(key, UNKNOWN_KEY);
        continue;
      }
      if (state.exists) this.#leases.get(state.lease)?.keys.delete(key);
      // If the log is known from its beginning, a key that is not in `#keys` counts as absent, so
      // it is removed. Otherwise it must be recorded as absent. A deletion of a range still removes
      // the keys that were absent before, so that repeated deletions do not visit them each time.
      if (this.#isComplete || (!isSingle && state.exists === false)) this.#keys.delete(key);
      else this.#set(key, ABSENT);
    }
  }

  /** Notes that a key does not have a mod revision now, and will not have it before its next put. */
  exclude(key: KeyText, modRevision: number, earlier: KeyState): void {
    if (this.stateOf(key).exists !== undefined) return;
    const kept = earlier.exists === undefined ? earlier.excluded.filter((each) => each > 0) : [];
    this.#set(key, { exists: undefined, excluded: [...kept, modRevision].slice(-MAX_EXCLUDED) });
  }

  /**
   * Applies the grant of a lease.
   * @param isNew whether the lease is known not to have existed before
   * @param exists whether it exists now
   */
  grant(id: bigint, isNew: boolean, exists: Maybe): void {
    const lease = this.#lease(id);
    lease.exists = exists;
    lease.isComplete ||= isNew;
  }

  revoke(id: bigint, isCertain: boolean): void {
    const lease = this.#lease(id);
    for (const key of [...lease.keys]) {
      const state = this.stateOf(key);
      if (state.exists && state.lease !== id) continue;
      this.delete({ start: key, end: `${key}\0` }, isCertain && state.exists === true);
    }
    lease.exists = isCertain ? false : undefined;
    if (!isCertain) return;
    lease.keys.clear();
    lease.isComplete = true;
    if (this.#isComplete) this.#leases.delete(id);
  }

  #lease(id: bigint): LeaseState {
    let lease = this.#leases.get(id);
    if (lease !== undefined) return lease;
    if (this.#leases.size >= MAX_KEYS) this.forget();
    const exists = this.hasLease(id);
    lease = { exists, keys: new Set(), isComplete: exists === false };
    this.#leases.set(id, lease);
    return lease;
  }

  #set(key: KeyText, state: KeyState): void {
    if (this.#keys.size >= MAX_KEYS) this.forget();
    else this.#keys.set(key, state);
  }

  /**
   * Yields the keys of a range with their states. A last state without a key stands for any keys
   * that are not in memory.
   */
  *#statesIn(range: RangeBounds): Generator<readonly [KeyText | undefined, KeyState]> {
    if (isOneKey(range)) {
      yield [range.start, this.stateOf(range.start)];
      return;
    }
    for (const key of this.#keys.keysIn(range)) yield [key, this.stateOf(key)];
    if (!this.#isComplete || this.#options.askedKeys !== undefined) yield [undefined, UNKNOWN_KEY];
  }
}

function valueText(value: Buffer): string {
  if (value.length <= MAX_VALUE_BYTES) return keyText(value);
  return keyText(value.subarray(0, MAX_VALUE_BYTES)) + hashOf(value);
}

/**
 * For a comparison "the mod revision of this key equals N", returns N, and undefined for any other.
 * Kubernetes sends one with each write. N is 0 if the key must not exist.
 */
export function demandedRevision(compare: Compare): number | undefined {
  const { target, result, rangeEnd, targetUnion } = compare;
  const isOfKind = target === CompareTarget.MOD && result === CompareResult.EQUAL;
  if (!isOfKind || rangeEnd.length > 0) return undefined;
  return targetUnion?.$case === 'modRevision' ? targetUnion.value : 0;
}

function holdsFor(compare: Compare, state: KeyState): Maybe {
  if (state.exists === undefined) {
    return state.excluded.includes(demandedRevision(compare) ?? -1) ? false : undefined;
  }
  if (!state.exists) return compareAbsent(compare);
  const orders = ordersOf(compare, state);
  const satisfying = orders.filter((order) => isSatisfied(compare, order));
  return satisfying.length === 0 ? false : satisfying.length === orders.length || undefined;
}

/** Returns the signs that the stored value minus the given one can have. */
function ordersOf(compare: Compare, key: PresentKey): number[] {
  const { target, targetUnion: given } = compare;
  if (target === CompareTarget.LEASE) {
    return [order(key.lease, given?.$case === 'lease' ? given.value : 0n)];
  }
  if (target === CompareTarget.VALUE) {
    const value = valueText(given?.$case === 'value' ? given.value : EMPTY_BYTES);
    if (key.value === undefined) return [-1, 0, 1];
    const isHashed =
      Math.min(value.length, key.value.length) > MAX_VALUE_BYTES &&
      value.startsWith(key.value.slice(0, MAX_VALUE_BYTES));
    return isHashed && value !== key.value ? [-1, 1] : [order(key.value, value)];
  }
  const signOf = (main: number, created: number, version: number): number =>
    Math.sign(orderOf(undefined, compare, { main, created, version }));
  const low = signOf(key.mod.low, key.create.low, key.version.low);
  const high = signOf(key.mod.high, key.create.high, key.version.high);
  return low === high ? [low] : [-1, 0, 1].slice(low + 1, high + 2);
}

function order<T extends string | bigint>(stored: T, given: T): number {
  return stored === given ? 0 : stored < given ? -1 : 1;
}

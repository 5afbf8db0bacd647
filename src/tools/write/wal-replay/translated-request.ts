import { type KeyText, keyText } from '../../../base/bytes.js';
import { boundsOf, type RangeBounds } from '../../../base/range-bounds.js';
import {
  Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type DeleteRangeRequest,
  type PutRequest,
  type RequestOp,
  type TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  forEachOperation,
  keysOf,
  putOf,
  writeOf,
} from '../../../protocol/proto/requests/writes.js';

/** A write request from a log. */
export type LoggedRequest =
  | { readonly kind: 'put'; readonly request: PutRequest }
  | { readonly kind: 'deleteRange'; readonly request: DeleteRangeRequest }
  | { readonly kind: 'txn'; readonly request: TxnRequest };

/** A write as it is sent to another cluster. */
export type TranslatedRequest = LoggedRequest & {
  /** Whether the log shows that a comparison of the transaction did not hold. */
  readonly isOutdated: boolean;
};

/**
 * Translates the writes of a log for `wal replay` into another cluster, where keys have different
 * revisions and leases have different ids. Most transactions compare the revision of a key with the
 * revision that the client has read, and would always fail there. Such a comparison is assumed to
 * be true and is removed, unless the log shows that the key was changed after that read.
 */
export class RequestTranslator {
  readonly #keys = new KnownKeys();

  /**
   * @param leaseOf returns the id of a logged lease in the other cluster
   * @param succeeded whether the comparisons of a transaction held originally, if that is known
   */
  translate(
    logged: LoggedRequest,
    leaseOf: (id: bigint) => bigint,
    succeeded?: boolean,
  ): TranslatedRequest {
    switch (logged.kind) {
      case 'put': {
        const { request } = logged;
        this.#note({ $case: 'requestPut', value: request }, []);
        const lease = leaseOf(request.lease);
        return { kind: 'put', request: { ...request, lease }, isOutdated: false };
      }
      case 'deleteRange':
        this.#keys.delete(logged.request.key, logged.request.rangeEnd);
        return { ...logged, isOutdated: false };
      case 'txn':
        return { kind: 'txn', ...this.#transaction(logged.request, leaseOf, succeeded) };
    }
  }

  /** Notes that a lease of the log was revoked, which deletes its keys. */
  revoke(lease: bigint): void {
    this.#keys.revoke(lease);
  }

  #transaction(
    txn: TxnRequest,
    leaseOf: (id: bigint) => bigint,
    succeeded?: boolean,
  ): { readonly request: TxnRequest; readonly isOutdated: boolean } {
    const refuted = txn.compare.find(
      (compare) => (succeeded ?? this.#keys.resultOf(compare)) === false,
    );
    // Only an equality comparison names a revision that the client has read. Other comparisons may
    // name a future revision.
    for (const { result, targetUnion } of txn.compare) {
      if (result !== CompareResult.EQUAL || targetUnion?.$case !== 'modRevision') continue;
      this.#keys.sawRevision(targetUnion.value);
    }
    // A comparison whose original result the log does not reveal is left for the other cluster to
    // evaluate. That is pointless if it contains a revision, a version or a lease id, because these
    // differ there, so such a comparison is dropped.
    const open = txn.compare.filter(
      (compare) => this.#keys.resultOf(compare) === undefined && !isOfLoggedCluster(compare),
    );
    const compare = refuted === undefined ? open : [neverTrue(refuted.key)];
    const taken = refuted === undefined ? txn.success : txn.failure;
    for (const { request } of taken) this.#note(request, refuted === undefined ? open : []);
    const translated = (operations: readonly RequestOp[]): RequestOp[] =>
      operations.map((operation) => this.#operation(operation, leaseOf));
    const request = {
      compare,
      success: translated(txn.success),
      failure: translated(txn.failure),
    };
    // Nested transactions may or may not take effect. The same is true of the failure branch if
    // some comparisons are undecided. So forget the keys that these operations may change.
    const isNested = ({ request: operation }: RequestOp) => operation?.$case === 'requestTxn';
    this.#forget([...txn.success, ...txn.failure].filter(isNested));
    if (refuted === undefined && open.length > 0) this.#forget(txn.failure);
    return { request, isOutdated: refuted !== undefined };
  }

  /** Forgets the keys that operations may change. */
  #forget(operations: readonly RequestOp[]): void {
    for (const { request } of operations) {
      if (request?.$case === 'requestPut') this.#keys.forget(request.value.key);
      if (request?.$case === 'requestTxn') {
        this.#forget([...request.value.success, ...request.value.failure]);
      }
      if (request?.$case !== 'requestDeleteRange') continue;
      const { key, rangeEnd } = request.value;
      if (rangeEnd.length === 0) this.#keys.forget(key);
      else this.#keys.delete(key, rangeEnd);
    }
  }

  /**
   * Updates what is known about the keys after an operation.
   * @param open the comparisons of unknown result on which the operation depends
   */
  #note(request: RequestOp['request'], open: readonly Compare[]): void {
    if (request?.$case !== 'requestPut' && request?.$case !== 'requestDeleteRange') return;
    const { key } = request.value;
    if (request.$case === 'requestDeleteRange') {
      const { rangeEnd } = request.value;
      // If a deletion of one key depends on an undecided comparison, the key may or may not exist.
      // For a range that makes no difference, because `KnownKeys.delete` then forgets all keys.
      if (open.length === 0 || rangeEnd.length > 0) this.#keys.delete(key, rangeEnd);
      else this.#keys.forget(key);
      return;
    }
    const { lease } = putOf(request.value);
    if (lease === undefined) {
      // A put with `ignore_lease` keeps the key's lease without naming it. A later revocation could
      // then delete the key unnoticed, so it is forgotten.
      this.#keys.forget(key);
    } else if (open.length === 0) {
      this.#keys.put(key, lease);
    } else if (open.every((compare) => asksIfMissing(compare) && compare.key.equals(key))) {
      // The put happens only if the key is missing, so the key exists afterwards either way.
      this.#keys.exists(key, lease);
    } else {
      this.#keys.forget(key);
    }
  }

  #operation({ request }: RequestOp, leaseOf: (id: bigint) => bigint): RequestOp {
    switch (request?.$case) {
      case 'requestPut': {
        const { value } = request;
        return { request: { ...request, value: { ...value, lease: leaseOf(value.lease) } } };
      }
      case 'requestRange':
        return { request: { ...request, value: { ...request.value, revision: 0 } } };
      case 'requestTxn':
        return {
          request: { ...request, value: this.#transaction(request.value, leaseOf).request },
        };
      default:
        return { request };
    }
  }
}

/** Returns a comparison that never holds, because no version is below 0. */
function neverTrue(key: Buffer): Compare {
  return Compare.create({
    key,
    target: CompareTarget.VERSION,
    result: CompareResult.LESS,
    targetUnion: { $case: 'version', value: 0 },
  });
}

/**
 * Whether a comparison contains a revision, a version or a lease, which differ between clusters.
 */
function isOfLoggedCluster({ targetUnion }: Compare): boolean {
  if (targetUnion === undefined || targetUnion.$case === 'value') return false;
  return BigInt(targetUnion.value) !== 0n;
}

/** Returns the leases that a request attaches to keys. */
export function leasesOf({ kind, request }: LoggedRequest): bigint[] {
  if (kind === 'put') {
    const { lease } = putOf(request);
    return lease ? [lease] : [];
  }
  if (kind === 'deleteRange') return [];
  return [...request.success, ...request.failure].flatMap(({ request: operation }) => {
    if (operation?.$case === 'requestPut')
      return leasesOf({ kind: 'put', request: operation.value });
    return operation?.$case === 'requestTxn'
      ? leasesOf({ kind: 'txn', request: operation.value })
      : [];
  });
}

/** Returns the keys that a request depends on or may change. */
export function touchedKeys({ kind, request }: LoggedRequest): RangeBounds[] {
  if (kind === 'put') return [keysOf(putOf(request))];
  return kind === 'deleteRange' ? [boundsOf(request)] : transactionKeys(request);
}

/** Returns the keys that a request may change. */
export function writtenKeys(logged: LoggedRequest): RangeBounds[] {
  if (logged.kind !== 'txn') return touchedKeys(logged);
  const keys: RangeBounds[] = [];
  forEachOperation({ $case: 'requestTxn', value: logged.request }, (operation) => {
    const write = writeOf(operation);
    if (write !== undefined) keys.push(keysOf(write));
  });
  return keys;
}

function transactionKeys(value: TxnRequest): RangeBounds[] {
  const keys: RangeBounds[] = [];
  forEachOperation({ $case: 'requestTxn', value }, (operation) => {
    const write = writeOf(operation);
    if (write !== undefined) keys.push(keysOf(write));
    if (operation.$case === 'requestRange') keys.push(boundsOf(operation.value));
    if (operation.$case === 'requestTxn') keys.push(...operation.value.compare.map(boundsOf));
  });
  return keys;
}

/** What is known about a key from the log. */
interface KnownKey {
  readonly exists: boolean;
  /** A lower bound for the mod_revision of the key. */
  readonly lowest: number;
  readonly lease: bigint;
}

/**
 * Tracks the keys of the cluster that wrote a log, to work out the results of its transactions'
 * comparisons. A log contains no revisions, but most transactions compare with the revision that
 * their client has read.
 */
class KnownKeys {
  readonly #keys = new Map<KeyText, KnownKey>();
  readonly #revokedLeases = new Set<bigint>();
  /** A lower bound for the current revision. */
  #revision = 0;

  put(key: Buffer, lease: bigint): void {
    this.#keys.set(keyText(key), { exists: true, lowest: this.#revision + 1, lease });
  }

  /** Notes that a key exists, without assuming that it was changed just now. */
  exists(key: Buffer, lease: bigint): void {
    const lowest = this.#keys.get(keyText(key))?.lowest ?? 0;
    this.#keys.set(keyText(key), { exists: true, lowest, lease });
  }

  delete(key: Buffer, rangeEnd: Buffer): void {
    if (rangeEnd.length > 0) this.#keys.clear();
    else this.#keys.set(keyText(key), { exists: false, lowest: 0, lease: 0n });
  }

  forget(key: Buffer): void {
    this.#keys.delete(keyText(key));
  }

  revoke(lease: bigint): void {
    this.#revokedLeases.add(lease);
  }

  /** Notes that a client has seen a revision. */
  sawRevision(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /** Returns the result that a comparison had; undefined if the log does not reveal it. */
  resultOf(compare: Compare): boolean | undefined {
    const { key, rangeEnd, result, targetUnion } = compare;
    const known = this.#keys.get(keyText(key));
    if (known === undefined || rangeEnd.length > 0) return undefined;
    const exists = known.exists && !this.#revokedLeases.has(known.lease);
    if (asksIfMissing(compare)) return !exists;
    if (targetUnion?.$case !== 'modRevision' || result !== CompareResult.EQUAL) return undefined;
    return exists && targetUnion.value >= known.lowest ? undefined : false;
  }
}

/** Whether a comparison tests for a missing key. */
function asksIfMissing({ result, targetUnion }: Compare): boolean {
  if (result !== CompareResult.EQUAL || targetUnion === undefined) return false;
  const { $case, value } = targetUnion;
  return $case !== 'value' && $case !== 'lease' && value === 0;
}

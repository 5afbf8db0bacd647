import { type KeyText, keyText } from '../../base/bytes.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type {
  DeleteRangeRequest,
  PutRequest,
  RequestOp,
  TxnRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { ONE_KEY, type RangeEnd } from '../../storage/mvcc/key-range.js';
import type { AuthStore } from './auth-store.js';
import type { Caller } from './caller.js';
import type { Access } from './user-permissions.js';

/** The keys attached to each lease. */
export interface LeaseKeys {
  get(id: bigint): { readonly keys: Iterable<KeyText> } | undefined;
  list(): readonly { readonly keys: Iterable<KeyText> }[];
}

const SINGLE = Buffer.alloc(0);

function endText(rangeEnd: Uint8Array): RangeEnd {
  return rangeEnd.length === 0 ? ONE_KEY : keyText(rangeEnd);
}

/**
 * Checks permissions. Each check throws if the request is refused. If authentication is disabled,
 * all checks except {@link Authorizer.requireUnchanged} pass (etcd: server/auth/store.go).
 */
export class Authorizer {
  readonly #store: AuthStore;
  readonly #leases: LeaseKeys;

  constructor(store: AuthStore, leases: LeaseKeys) {
    this.#store = store;
    this.#leases = leases;
  }

  /** Whether authentication is enabled. If not, callers need not be identified. */
  get enabled(): boolean {
    return this.#store.enabled;
  }

  /** @throws EtcdError UserEmpty */
  requireIdentity(caller: Caller): void {
    if (this.#store.enabled && caller.username === '') throw etcdError('UserEmpty');
  }

  /**
   * Requires the root role. Unlike the key permission checks, this check accepts a caller with an
   * old auth revision.
   * @throws EtcdError UserEmpty, UserNotFound, PermissionDenied
   */
  requireAdmin(caller: Caller): void {
    if (!this.#store.enabled) return;
    if (caller.username === '') throw etcdError('UserEmpty');
    const user = this.#store.user(caller.username);
    if (user === undefined) throw etcdError('UserNotFound');
    if (!user.isAdmin) throw etcdError('PermissionDenied');
  }

  /**
   * Checks after a long read that users and permissions have not changed since the read began.
   * @throws EtcdError AuthOldRevision
   */
  requireUnchanged(caller: Caller): void {
    if (caller.authRevision !== 0 && caller.authRevision !== this.#store.revision) {
      throw etcdError('AuthOldRevision');
    }
  }

  /** @throws EtcdError UserEmpty, AuthOldRevision, PermissionDenied */
  requireRead(caller: Caller, key: Uint8Array, rangeEnd: Uint8Array = SINGLE): void {
    if (this.#store.enabled) this.#require('read', caller, keyText(key), endText(rangeEnd));
  }

  /** @throws EtcdError UserEmpty, AuthOldRevision, PermissionDenied */
  requireKeyRead(caller: Caller, key: KeyText): void {
    if (this.#store.enabled) this.#require('read', caller, key, ONE_KEY);
  }

  /** @throws EtcdError UserEmpty, AuthOldRevision, PermissionDenied */
  requireWrite(caller: Caller, key: Uint8Array, rangeEnd: Uint8Array = SINGLE): void {
    if (this.#store.enabled) this.#require('write', caller, keyText(key), endText(rangeEnd));
  }

  /**
   * Checks a put. To attach a key to a lease, the caller must be allowed to write all keys of the
   * lease: revoking the lease deletes them.
   * @throws EtcdError UserEmpty, AuthOldRevision, PermissionDenied
   */
  requirePut(caller: Caller, { key, lease, prevKv }: PutRequest): void {
    if (!this.#store.enabled) return;
    this.requireWrite(caller, key);
    if (lease !== 0n) this.requireLeaseWrite(caller, lease);
    if (prevKv) this.requireRead(caller, key);
  }

  /** @throws EtcdError UserEmpty, AuthOldRevision, PermissionDenied */
  requireDelete(caller: Caller, { key, rangeEnd, prevKv }: DeleteRangeRequest): void {
    if (!this.#store.enabled) return;
    this.requireWrite(caller, key, rangeEnd);
    if (prevKv) this.requireRead(caller, key, rangeEnd);
  }

  /**
   * Checks all compares and the operations of both branches, no matter which branch will run.
   * @throws EtcdError UserEmpty, AuthOldRevision, PermissionDenied
   */
  requireTxn(caller: Caller, { compare, success, failure }: TxnRequest): void {
    if (!this.#store.enabled) return;
    for (const { key, rangeEnd } of compare) this.requireRead(caller, key, rangeEnd);
    for (const operation of success) this.#requireOperation(caller, operation);
    for (const operation of failure) this.#requireOperation(caller, operation);
  }

  /**
   * Checks whether the caller may revoke or renew a lease, which requires write permission for all
   * its keys. Passes for an unknown lease: the request itself then fails.
   * @throws EtcdError UserEmpty, AuthOldRevision, PermissionDenied
   */
  requireLeaseWrite(caller: Caller, id: bigint): void {
    if (!this.#store.enabled || this.#isAdmin(caller)) return;
    for (const key of this.#leases.get(id)?.keys ?? [])
      this.#require('write', caller, key, ONE_KEY);
  }

  /**
   * Checks whether the caller may see the keys of a lease.
   * @throws the errors of {@link requireRead}
   */
  requireLeaseRead(caller: Caller, id: bigint): void {
    if (!this.#store.enabled) return;
    for (const key of this.#leases.get(id)?.keys ?? []) this.#require('read', caller, key, ONE_KEY);
  }

  /**
   * Checks whether the caller may list the leases, which requires read permission for all their
   * keys.
   * @throws the errors of {@link requireRead}
   */
  requireAllLeasesRead(caller: Caller): void {
    if (!this.#store.enabled) return;
    for (const { keys } of this.#leases.list()) {
      for (const key of keys) this.#require('read', caller, key, ONE_KEY);
    }
  }

  #isAdmin({ username }: Caller): boolean {
    return this.#store.user(username)?.isAdmin === true;
  }

  #requireOperation(caller: Caller, { request }: RequestOp): void {
    switch (request?.$case) {
      case 'requestRange':
        this.requireRead(caller, request.value.key, request.value.rangeEnd);
        return;
      case 'requestPut':
        this.requirePut(caller, request.value);
        return;
      case 'requestDeleteRange':
        this.requireDelete(caller, request.value);
        return;
      case 'requestTxn':
        this.requireTxn(caller, request.value);
        return;
      default:
      // An operation without a request needs no permission. The transaction is refused later.
    }
  }

  #require(access: Access, caller: Caller, key: KeyText, rangeEnd: RangeEnd): void {
    if (caller.authRevision === 0) throw etcdError('UserEmpty');
    if (caller.authRevision < this.#store.revision) throw etcdError('AuthOldRevision');
    const user = this.#store.user(caller.username);
    if (user === undefined) throw etcdError('PermissionDenied');
    if (user.isAdmin || user.permissions[access].covers(key, rangeEnd)) return;
    throw etcdError('PermissionDenied');
  }
}

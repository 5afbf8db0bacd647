import { silentLogger } from '../../../base/logger.js';
import { isAtLeast } from '../../../base/release.js';
import { EtcdError, etcdError } from '../../../protocol/proto/errors.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  type RequestOp,
  type TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { forEachWrite } from '../../../protocol/proto/requests/writes.js';
import { MemoryBackend } from '../../../storage/backend/memory.js';
import { AlarmStore } from '../../alarm/alarm-store.js';
import { authHandlers } from '../../apply/auth-handlers.js';
import { authorizeApplied } from '../../apply/authorize.js';
import { txnCost } from '../../apply/kv/cost.js';
import type { AuthKind } from '../../apply/requests.js';
import { AuthStore } from '../../auth/auth-store.js';
import { Authorizer } from '../../auth/authorizer.js';
import type { Caller } from '../../auth/caller.js';
import { noTokens } from '../../auth/no-tokens.js';
import type { KnownKeys } from './known-keys.js';
import { authChangeOf, changesAlarms, type LogSurvey } from './log-survey.js';
import { type AppliedRequest, operationOf } from './logged-request.js';
import { ADMISSION_BUCKETS, type StoredFacts } from './stored-facts.js';

/*
 * etcd writes a request to its log before it checks permissions and alarms, so a log also has
 * requests that were refused. This file decides for each request whether it was admitted, as far as
 * the users, roles and alarms of that time are known.
 */

/**
 * The error of a refused request, `undefined` if it was admitted, or `MAYBE` if that is not known.
 */
export type Refusal = EtcdError | undefined | typeof MAYBE;
export const MAYBE = 'maybe';

const STOPPED_BY_ALARMS: ReadonlySet<string> = new Set([
  'put',
  'deleteRange',
  'txn',
  'compaction',
  'leaseGrant',
  'leaseRevoke',
]);
/** Requests for which any user has the permission. */
const UNCHECKED: ReadonlySet<string> = new Set(['compaction', 'leaseGrant', 'alarm']);

/**
 * What admitted requests prove about unknown users and alarms. If one put has changed a key, no
 * alarm was active then, and so none was for any request between the same two changes of alarms.
 *
 * The part of the log between two changes is an epoch. Epochs are numbered, separately for alarms
 * and for users and roles. A proof is a string with an epoch's number and a fact:
 * - `3 no alarm`: no alarm was active in epoch 3.
 * - `2 disabled`: authentication was off in epoch 2.
 * - `2 17`: a request with the auth revision 17 was admitted in epoch 2.
 *
 * The set is kept from one pass over the log to the next, so that a proof also decides the earlier
 * requests of its epoch.
 */
export type AdmissionProofs = Set<string>;

interface Auth {
  readonly store: AuthStore;
  readonly authorizer: Authorizer;
}

/**
 * Tracks users, roles and alarms through a log, with the server's own code. They are known exactly
 * in two cases. If the log begins with its cluster, there are none at first, and the log has every
 * change. And after the log's last change of them, they are those in the member's database.
 */
export class Admission {
  readonly #keys: KnownKeys;
  readonly #facts: StoredFacts | undefined;
  readonly #survey: LogSurvey | undefined;
  readonly #proofs: AdmissionProofs;
  /** The database's users and roles, which may be newer than the current entry. */
  readonly #stored: Auth | undefined;
  #auth: Auth | undefined;
  #alarms: AlarmStore | undefined;
  /** The number of entries and gaps so far that may have changed users and roles, or alarms. */
  #authEpoch = 0;
  #alarmEpoch = 0;
  /** The position in the survey's `authChanges` of the next change of a user or role. */
  #nextChange = 0;
  /** The cluster's version; empty if unknown. */
  #version = '';

  constructor(
    keys: KnownKeys,
    beginsEmpty: boolean,
    facts: StoredFacts | undefined,
    survey: LogSurvey | undefined,
    proofs: AdmissionProofs,
  ) {
    this.#keys = keys;
    this.#facts = facts;
    this.#survey = survey;
    this.#proofs = proofs;
    this.#stored = facts && this.#authOf(facts);
    if (!beginsEmpty) return;
    this.#auth = this.#authOf(undefined);
    this.#alarms = alarmsOf(undefined);
  }

  /** Call this where entries are missing. */
  forget(): void {
    this.#auth = undefined;
    this.#alarms = undefined;
    this.#version = '';
    this.#authEpoch += 1;
    this.#alarmEpoch += 1;
  }

  /** Makes the checks that come before a request is applied. Call it for each request in turn. */
  check(index: number, logged: AppliedRequest): Refusal {
    const facts = this.#facts;
    if (logged.kind === 'clusterVersionSet') this.#version = logged.request.ver;
    if (facts !== undefined && this.#survey !== undefined && index <= facts.appliedIndex + 1) {
      const { auth, alarm, version } = this.#survey.lastChange;
      if (index > version) this.#version ||= facts.version;
      if (index > auth) this.#auth ??= this.#authOf(facts);
      if (index > alarm) this.#alarms ??= alarmsOf(facts);
    }
    const alarm = this.#checkAlarms(logged);
    if (alarm instanceof EtcdError) return alarm;
    const refusal = this.#checkPermission(index, logged);
    const mayBeFull =
      this.#alarms?.has(AlarmType.NOSPACE) ?? !this.#proofs.has(`${this.#alarmEpoch} no alarm`);
    const maySkip = mayBeFull && maySkipPermissions(this.#version, logged);
    return refusal !== undefined && maySkip ? MAYBE : (refusal ?? alarm);
  }

  /** Applies a request to users, roles and alarms, after {@link check} has not refused it. */
  apply(logged: AppliedRequest, checked: Refusal): Refusal {
    if (logged.kind === 'alarm' && changesAlarms(logged)) {
      const { action, memberID, alarm } = logged.request;
      this.#alarmEpoch += 1;
      if (action === AlarmAction.DEACTIVATE) this.#alarms?.deactivate(memberID, alarm);
      else if (alarm !== AlarmType.NONE) this.#alarms?.activate(memberID, alarm);
      return undefined;
    }
    if (authChangeOf(logged) === undefined) return checked;
    this.#authEpoch += 1;
    if (checked === MAYBE) this.#auth = undefined;
    if (this.#auth === undefined) return MAYBE;
    const handlers = authHandlers({
      auth: this.#auth.store,
      atRevision: () => ({ revision: 0 }),
      indexBefore: () => 0,
      logger: silentLogger,
    });
    return refusalOf(() => handlers[logged.kind as AuthKind](logged.request as never));
  }

  /** Notes that a request must have been admitted, because it changed keys or made a lease. */
  prove(logged: AppliedRequest): void {
    if (logged.kind === 'leaseRevoke') return;
    const { username, authRevision } = logged.caller;
    if (this.#alarms === undefined && needsSpace(logged)) {
      this.#proofs.add(`${this.#alarmEpoch} no alarm`);
    }
    if (this.#auth !== undefined || UNCHECKED.has(logged.kind)) return;
    this.#proofs.add(`${this.#authEpoch} ${username === '' ? 'disabled' : authRevision}`);
  }

  #checkAlarms(logged: AppliedRequest): Refusal {
    if (!STOPPED_BY_ALARMS.has(logged.kind)) return undefined;
    if (this.#alarms === undefined) {
      return this.#proofs.has(`${this.#alarmEpoch} no alarm`) ? undefined : MAYBE;
    }
    if (this.#alarms.has(AlarmType.CORRUPT)) return etcdError('Corrupt');
    const isFull = this.#alarms.has(AlarmType.NOSPACE) && needsSpace(logged);
    return isFull ? etcdError('NoSpace') : undefined;
  }

  #checkPermission(index: number, logged: AppliedRequest): Refusal {
    if (UNCHECKED.has(logged.kind)) return undefined;
    if (this.#auth !== undefined) return this.#authorize(this.#auth, logged, logged.caller);
    if (this.#proofs.has(`${this.#authEpoch} disabled`)) return undefined;
    const stored = this.#stored;
    if (stored === undefined || index > (this.#facts?.appliedIndex ?? 0)) return MAYBE;
    // Authentication was never on: adding a user would have raised the auth revision, and so would
    // disabling it.
    if (!stored.store.enabled && stored.store.revision <= 1) return undefined;
    const { username, authRevision } = logged.caller;
    if (!this.#hasSamePermissions(index, stored.store, username)) return MAYBE;
    const caller = { username, authRevision: authRevision && stored.store.revision };
    const refusal = this.#authorize(stored, logged, caller);
    if (refusal !== undefined || !stored.store.enabled) return refusal;
    // etcd also refuses a request whose token is older than the last change of any user or role.
    const isProven = this.#proofs.has(`${this.#authEpoch} ${authRevision}`);
    return isProven || authRevision === this.#authRevisionAt(index, stored.store)
      ? undefined
      : MAYBE;
  }

  /**
   * Returns the auth revision, which counts the changes of users and roles, as it was at an entry.
   * There are two ways to find it, and the result is undefined unless both agree. One is the
   * database's auth revision minus the number of changes since the entry. The other is the auth
   * revision that the request of the next change carries. That second way fails with JSON web
   * tokens, which carry the auth revision of their login.
   */
  #authRevisionAt(index: number, store: AuthStore): number | undefined {
    if (this.#survey?.hasLastingTokens !== false) return undefined;
    const { authChanges } = this.#survey;
    while ((authChanges[this.#nextChange]?.index ?? index) < index) this.#nextChange += 1;
    const counted = store.revision - (authChanges.length - this.#nextChange);
    return authChanges[this.#nextChange]?.authRevision === counted ? counted : undefined;
  }

  /** Whether a user had the permissions at an entry that it has in the database. */
  #hasSamePermissions(index: number, store: AuthStore, user: string): boolean {
    const survey = this.#survey;
    if (survey === undefined) return false;
    const roles = store.user(user)?.row.roles ?? [];
    const changes = [survey.users.get(user), ...roles.map((role) => survey.roles.get(role))];
    return [survey.lastChange.everything, ...changes].every((change = 0) => change < index);
  }

  #authorize({ store, authorizer }: Auth, logged: AppliedRequest, caller: Caller): Refusal {
    if (!store.enabled) return undefined;
    const { kind, request } = logged;
    const refusal = refusalOf(() => authorizeApplied(authorizer, store, kind, request, caller));
    if (refusal && dependsOnRelease(this.#version, authorizer, { ...logged, caller })) return MAYBE;
    if (refusal !== undefined || store.user(caller.username)?.isAdmin === true) return refusal;
    // To use a lease, a user must be allowed to write all of its keys.
    const leases = logged.kind === 'leaseRevoke' ? [logged.request.ID] : [];
    forEachWrite(operationOf(logged), (write) => {
      if (write.kind === 'put' && write.lease) leases.push(write.lease);
    });
    return leases.every((id) => this.#keys.keysOfLease(id).isComplete) ? undefined : MAYBE;
  }

  #authOf(facts: StoredFacts | undefined): Auth {
    const backend = backendOf(facts);
    const store = new AuthStore({ backend, tokens: noTokens, hashPlainPassword: () => '' });
    store.restore();
    const leases = { get: (id: bigint) => this.#keys.keysOfLease(id), list: () => [] };
    return { store, authorizer: new Authorizer(store, leases) };
  }
}

/**
 * Whether only some patch releases of a cluster's version refuse a request. Within a transaction,
 * early ones of 3.4 to 3.6 check neither nested transactions, nor a put's lease and `prevKv`.
 */
export function dependsOnRelease(
  version: string,
  authorizer: Authorizer,
  { kind, request, caller }: AppliedRequest,
): boolean {
  if (kind !== 'txn' || !authorizer.enabled || isAtLeast(version, '3.7')) return false;
  const isRefused = (txn: TxnRequest) =>
    refusalOf(() => authorizer.requireTxn(caller, txn)) !== undefined;
  const checked = ({ request }: RequestOp): RequestOp => {
    if (request?.$case === 'requestTxn') return { request: undefined };
    if (request?.$case !== 'requestPut') return { request };
    return { request: { ...request, value: { ...request.value, lease: 0n, prevKv: false } } };
  };
  const { compare, success, failure } = request;
  return (
    isRefused(request) &&
    !isRefused({ compare, success: success.map(checked), failure: failure.map(checked) })
  );
}

/**
 * Whether a request may have been applied without any check of permissions, if the alarm NOSPACE
 * was active. From that alarm to their next start, etcd 3.4 and early releases of 3.5 check none.
 */
export function maySkipPermissions(version: string, logged: AppliedRequest): boolean {
  return !isAtLeast(version, '3.6') && !needsSpace(logged);
}

function alarmsOf(facts: StoredFacts | undefined): AlarmStore {
  const alarms = new AlarmStore(backendOf(facts));
  alarms.restore();
  return alarms;
}

function backendOf(facts: StoredFacts | undefined): MemoryBackend {
  const backend = new MemoryBackend();
  for (const bucket of ADMISSION_BUCKETS) {
    for (const [key, value] of facts?.admissionRows[bucket] ?? []) backend.put(bucket, key, value);
  }
  return backend;
}

function needsSpace(logged: AppliedRequest): boolean {
  if (logged.kind === 'txn') return txnCost(logged.request) > 0;
  return logged.kind === 'put' || logged.kind === 'leaseGrant';
}

function refusalOf(work: () => unknown): EtcdError | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    if (error instanceof EtcdError) return error;
    throw error;
  }
}

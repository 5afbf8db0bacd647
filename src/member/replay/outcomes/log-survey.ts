import { type KeyText, keyText } from '../../../base/bytes.js';
import { isOneKey } from '../../../base/range-bounds.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  Compare_CompareTarget as CompareTarget,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  forEachOperation,
  type Operation,
  writeOf,
} from '../../../protocol/proto/requests/writes.js';
import { MAX_KEYS } from './known-keys.js';
import { type AppliedRequest, type LoggedRequest, operationOf } from './logged-request.js';
import type { StoredFacts } from './stored-facts.js';

/**
 * At most this many changes of users and roles are recorded. Each further one is treated like a gap
 * in the log, in which anything may have changed.
 */
const MAX_AUTH_CHANGES = 100_000;

/** What a request changes of users and roles. */
type AuthChange = { readonly user: string } | { readonly role: string } | 'everything';

/** Returns undefined if a request cannot change users, roles or authentication. */
export function authChangeOf(logged: AppliedRequest): AuthChange | undefined {
  switch (logged.kind) {
    case 'authEnable':
    case 'authDisable':
      return 'everything';
    case 'authUserAdd':
    case 'authUserDelete':
    case 'authUserChangePassword':
    case 'authUserRevokeRole':
      return { user: logged.request.name };
    case 'authUserGrantRole':
      return { user: logged.request.user };
    case 'authRoleAdd':
    case 'authRoleGrantPermission':
      return { role: logged.request.name };
    case 'authRoleRevokePermission':
      return { role: logged.request.role };
    // Deleting a role also takes it from all its users, and nothing shows afterwards who they were.
    // So any user's permissions may have changed.
    case 'authRoleDelete':
      return 'everything';
    default:
      return undefined;
  }
}

export function changesAlarms(logged: AppliedRequest): boolean {
  return logged.kind === 'alarm' && logged.request.action !== AlarmAction.GET;
}

/**
 * `LogOutcomes` reads a log several times to work out what became of its requests. This is what the
 * first pass collects for the later ones:
 * - Which keys the requests compare or delete. Only the state of these keys needs to be tracked.
 * - Where the log last changes users, alarms and each lease. After that entry, they are as the
 *   member's database has them.
 */
export class LogSurvey {
  /** The keys that are compared or deleted; undefined if any key may be. */
  askedKeys: Set<KeyText> | undefined = new Set();
  comparesValues = false;
  /**
   * For each part of the state, the index of the last entry that the database has and that may have
   * changed it. A gap may have changed anything. `auth` is any change of users or roles,
   * `everything` one that may affect all users, and `version` one of the cluster's version.
   */
  readonly lastChange: Record<'auth' | 'alarm' | 'everything' | 'gap' | 'version', number> = {
    version: 0,
    auth: 0,
    alarm: 0,
    everything: 0,
    gap: 0,
  };
  /** Index of the last entry that names a user, a role or a lease. */
  readonly users = new Map<string, number>();
  readonly roles = new Map<string, number>();
  readonly leases = new Map<bigint, number>();
  /** The changes of users and roles, each with the auth revision that its sender had. */
  readonly authChanges: { readonly index: number; readonly authRevision: number }[] = [];
  /** Whether users log in with JSON web tokens, which keep the auth revision of the login. */
  hasLastingTokens = false;
  /** Index of the last entry whose changes the database may have. */
  readonly #lastStored: number;
  readonly #storedAuthRevision: number | undefined;
  #lastLogin = 0;
  /** Whether a request has shown that users and roles are already those of the database. */
  #isAuthFinal = false;

  constructor(facts: StoredFacts | undefined) {
    this.#lastStored =
      facts?.isIndexExact === false ? Number.POSITIVE_INFINITY : (facts?.appliedIndex ?? 0);
    this.#storedAuthRevision = facts?.authRevision || undefined;
  }

  /** Notes that anything may have happened up to an entry. */
  gap(index: number): void {
    const auth = this.#isAuthFinal ? [] : (['auth', 'everything'] as const);
    for (const name of [...auth, 'alarm', 'gap', 'version'] as const) {
      this.lastChange[name] = Math.max(this.lastChange[name], index);
    }
  }

  take(index: number, logged: LoggedRequest): void {
    if (!('caller' in logged)) return;
    forEachOperation(operationOf(logged), (operation) => this.#takeOperation(operation));
    if (logged.kind === 'authenticate') {
      this.hasLastingTokens ||= logged.request.simpleToken === '';
      this.#lastLogin = index;
    }
    if (index > this.#lastStored) return;
    // Each change of a user or role raises the auth revision, and a request carries the one of its
    // time. If that equals the database's, users and roles have not changed since, even in a later
    // gap of the log. Enabling authentication does not raise the auth revision, so a login must
    // also show that authentication was already on.
    this.#isAuthFinal ||=
      logged.caller.authRevision === this.#storedAuthRevision &&
      this.#lastLogin > this.lastChange.everything &&
      !this.hasLastingTokens;
    if (logged.kind === 'leaseGrant' || logged.kind === 'leaseRevoke') {
      if (this.leases.size < MAX_KEYS) this.leases.set(logged.request.ID, index);
      else this.lastChange.gap = Math.max(this.lastChange.gap, index);
    }
    if (logged.kind === 'clusterVersionSet')
      this.lastChange.version = Math.max(this.lastChange.version, index);
    if (changesAlarms(logged)) this.lastChange.alarm = Math.max(this.lastChange.alarm, index);
    const change = authChangeOf(logged);
    if (change === undefined) return;
    this.#isAuthFinal = false;
    this.lastChange.auth = Math.max(this.lastChange.auth, index);
    if (this.authChanges.length >= MAX_AUTH_CHANGES) {
      this.gap(index);
      return;
    }
    this.authChanges.push({ index, authRevision: logged.caller.authRevision });
    if (change === 'everything') {
      this.lastChange.everything = Math.max(this.lastChange.everything, index);
    } else if ('user' in change) this.users.set(change.user, index);
    else this.roles.set(change.role, index);
  }

  #takeOperation(operation: Operation): void {
    const write = writeOf(operation);
    if (write?.kind === 'delete') this.#ask(write.range.start, !isOneKey(write.range));
    else if (write?.needsKey) this.#ask(keyText(write.key));
    if (operation.$case !== 'requestTxn') return;
    for (const { key, rangeEnd, target } of operation.value.compare) {
      this.#ask(keyText(key), rangeEnd.length > 0);
      this.comparesValues ||= target === CompareTarget.VALUE;
    }
  }

  #ask(key: KeyText, isRange = false): void {
    if (isRange || (this.askedKeys?.size ?? 0) >= MAX_KEYS) this.askedKeys = undefined;
    this.askedKeys?.add(key);
  }
}

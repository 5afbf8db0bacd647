import { type ServiceError, status } from '@grpc/grpc-js';
import { expect } from 'vitest';
import { Permission_Type } from '../../../src/protocol/proto/gen/authpb/auth.js';
import {
  METHODS_BY_PATH,
  type RpcDefinition,
  type RpcKind,
  SERVICES,
} from '../../../src/protocol/proto/services.js';
import { type AuthCalls, errorName, hasOwnCode, signedToken } from '../../support/auth-calls.js';

/** The secret with which the server signs its tokens. */
export const SECRET = 'known to the cluster';
const bytes = (text: string) => Buffer.from(text);
const { kv, watch, lease, cluster, maintenance, auth, lock, election, health } = SERVICES;

/** A key that the limited user may read and write, and a key that only root may use. */
const OWN = bytes('k1');
const FOREIGN = bytes('x1');
const OWN_LEASE = 8n;
const FOREIGN_LEASE = 7n;
const FUTURE = 1_000_000;
/** The default advertised peer URL. */
const OWN_PEER_URL = 'http://localhost:2380';

/**
 * An RPC and its result for each caller: no user, the limited user, root, root with a token from
 * before a change of the auth store, and a client whose certificate names an unknown user. The
 * result is `ok`, or the name or text of the error. If the result for root is empty, root does not
 * make the call.
 */
export type Row = readonly [
  definition: RpcDefinition<never, unknown, RpcKind>,
  request: Readonly<Record<string, unknown>>,
  nobody: string,
  limited: string,
  root: string,
  old: string,
  stranger: string,
];

const row = <Request>(
  definition: RpcDefinition<Request, unknown, RpcKind>,
  request: Partial<Request>,
  ...cells: [nobody: string, limited: string, root: string, old: string, stranger: string]
): Row => [definition as never, request, ...cells];

const forKeysBut = (outcome: string) =>
  ['UserEmpty', 'PermissionDenied', outcome, 'AuthOldRevision', 'PermissionDenied'] as const;
const forKeys = forKeysBut('ok');
const forOwnKeys = ['UserEmpty', 'ok', 'ok', 'AuthOldRevision', 'PermissionDenied'] as const;
/** Administrators may renew any lease, so the revision of their token is not checked. */
const forLeases = ['UserEmpty', 'PermissionDenied', 'ok', 'ok', 'PermissionDenied'] as const;
const forOwnLeases = ['UserEmpty', 'ok', 'ok', 'ok', 'PermissionDenied'] as const;
/** The name in a certificate counts as an identity even if there is no such user. */
const forAnyUserBut = (outcome: string) =>
  ['UserEmpty', outcome, outcome, outcome, outcome] as const;
const forAnyUser = forAnyUserBut('ok');
const forAdmins = (outcome = 'ok') =>
  ['UserEmpty', 'PermissionDenied', outcome, outcome, 'UserNotFound'] as const;
/** Results of requests about the caller's own user or role. */
const forOneself = ['UserEmpty', 'ok', 'ok', 'ok', 'UserNotFound'] as const;
const forAll = (outcome = 'ok') => [outcome, outcome, outcome, outcome, outcome] as const;

const compare = { result: 0, target: 0, rangeEnd: bytes(''), targetUnion: undefined } as const;
const put = (key: Buffer): { request: { $case: 'requestPut'; value: never } } => ({
  request: {
    $case: 'requestPut',
    value: kv.put.request.create({ key }) as never,
  },
});
const nested = (key: Buffer) => ({
  request: {
    $case: 'requestTxn' as const,
    value: kv.txn.request.create({ failure: [put(key)] }),
  },
});
const watchOf = (key: Buffer, rangeEnd = bytes('')) => ({
  requestUnion: {
    $case: 'createRequest' as const,
    value: { ...WATCH_DEFAULTS, key, rangeEnd },
  },
});
const WATCH_DEFAULTS = {
  startRevision: 0,
  progressNotify: false,
  filters: [],
  prevKv: false,
  watchId: 0n,
  fragment: false,
};
const permission = { permType: Permission_Type.READ, key: bytes('a'), rangeEnd: bytes('') };
const leader = { name: bytes('x-election'), key: bytes('x-election/1'), rev: 1, lease: 1n };

const ROWS: readonly Row[] = [
  row(kv.range, { key: FOREIGN }, ...forKeys),
  row(kv.range, { key: OWN }, ...forOwnKeys),
  row(kv.range, { key: OWN, serializable: true }, ...forOwnKeys),
  row(kv.range, { key: FOREIGN, serializable: true }, ...forKeys),
  row(kv.range, { key: bytes('k-absent') }, ...forOwnKeys),
  row(kv.range, { key: bytes('x-absent') }, ...forKeys),
  row(kv.range, { key: OWN, rangeEnd: bytes('\0') }, ...forKeys),
  row(kv.rangeStream, { key: FOREIGN }, ...forKeys),
  row(kv.rangeStream, { key: OWN }, ...forOwnKeys),
  row(kv.put, { key: FOREIGN }, ...forKeys),
  row(kv.put, { key: OWN }, ...forOwnKeys),
  row(kv.put, { key: OWN, lease: FOREIGN_LEASE }, ...forKeys),
  row(kv.put, { key: OWN, lease: OWN_LEASE }, ...forOwnKeys),
  row(kv.put, { key: bytes('w'), prevKv: true }, ...forKeys),
  row(kv.put, { key: bytes('w') }, ...forOwnKeys),
  row(kv.deleteRange, { key: bytes('x2') }, ...forKeys),
  row(kv.deleteRange, { key: bytes('k2'), prevKv: true }, ...forOwnKeys),
  row(kv.deleteRange, { key: bytes('w'), prevKv: true }, ...forKeys),
  row(kv.txn, { compare: [{ ...compare, key: FOREIGN }] }, ...forKeys),
  row(kv.txn, { compare: [{ ...compare, key: OWN }] }, ...forOwnKeys),
  row(kv.txn, { success: [put(OWN)], failure: [put(FOREIGN)] }, ...forKeys),
  row(kv.txn, { success: [nested(FOREIGN)] }, ...forKeys),
  row(kv.txn, { success: [nested(OWN)] }, ...forOwnKeys),
  row(kv.compact, { revision: FUTURE }, ...forAdmins('FutureRev')),
  row(watch.watch, watchOf(FOREIGN), ...forKeys),
  row(watch.watch, watchOf(OWN), ...forOwnKeys),
  row(watch.watch, watchOf(OWN, bytes('\0')), ...forKeys),
  row(lease.leaseGrant, { TTL: 100 }, ...forAnyUser),
  row(lease.leaseRevoke, { ID: 99n }, ...forAnyUserBut('LeaseNotFound')),
  // Root does not make this call, because it would revoke the lease that other rows need.
  // vectors.slow.test.ts covers that case.
  row(lease.leaseRevoke, { ID: FOREIGN_LEASE }, ...forKeysBut('')),
  row(lease.leaseTimeToLive, { ID: FOREIGN_LEASE }, ...forAnyUser),
  row(lease.leaseTimeToLive, { ID: FOREIGN_LEASE, keys: true }, ...forKeys),
  row(lease.leaseTimeToLive, { ID: OWN_LEASE, keys: true }, ...forOwnKeys),
  row(lease.leaseLeases, {}, ...forKeys),
  row(lease.leaseKeepAlive, { ID: FOREIGN_LEASE }, ...forLeases),
  row(lease.leaseKeepAlive, { ID: OWN_LEASE }, ...forOwnLeases),
  row(lease.leaseKeepAlive, { ID: 99n }, ...forAnyUser),
  row(cluster.memberList, {}, ...forAnyUser),
  row(cluster.memberAdd, { peerURLs: [OWN_PEER_URL] }, ...forAdmins('PeerURLExist')),
  row(cluster.memberRemove, { ID: 99n }, ...forAdmins('MemberNotFound')),
  row(cluster.memberUpdate, { ID: 99n }, ...forAdmins('MemberNotFound')),
  row(cluster.memberPromote, { ID: 99n }, ...forAdmins('MemberNotFound')),
  row(maintenance.alarm, {}, ...forAnyUser),
  row(maintenance.alarm, { action: 2, alarm: 1 }, ...forAdmins()),
  row(maintenance.status, {}, ...forAnyUser),
  row(maintenance.defragment, {}, ...forAdmins()),
  row(maintenance.hash, {}, ...forAdmins()),
  row(maintenance.hashKV, {}, ...forAdmins()),
  row(maintenance.snapshot, {}, ...forAdmins()),
  row(maintenance.moveLeader, { targetID: 1n }, ...forAdmins('BadLeaderTransferee')),
  row(maintenance.downgrade, { version: '3.6' }, ...forAdmins()),
  row(auth.authEnable, {}, ...forAdmins()),
  row(auth.authDisable, {}, ...forAdmins('')),
  row(auth.authStatus, {}, ...forAll()),
  row(auth.authenticate, { name: 'root', password: 'wrong' }, ...forAll('AuthFailed')),
  row(auth.userAdd, { name: 'root', password: 'x' }, ...forAdmins('UserAlreadyExist')),
  row(auth.userGet, { name: 'root' }, ...forAdmins()),
  row(auth.userGet, { name: 'limited' }, ...forOneself),
  row(auth.userList, {}, ...forAdmins()),
  row(auth.userDelete, { name: 'root' }, ...forAdmins('InvalidAuthMgmt')),
  row(auth.userChangePassword, { name: 'x', password: 'x' }, ...forAdmins('UserNotFound')),
  row(auth.userGrantRole, { user: 'x', role: 'x' }, ...forAdmins('UserNotFound')),
  row(auth.userRevokeRole, { name: 'x', role: 'x' }, ...forAdmins('UserNotFound')),
  row(auth.roleAdd, { name: 'own' }, ...forAdmins('RoleAlreadyExist')),
  row(auth.roleGet, { role: 'own' }, ...forOneself),
  row(auth.roleGet, { role: 'other' }, ...forAdmins()),
  row(auth.roleList, {}, ...forAdmins()),
  row(auth.roleDelete, { role: 'root' }, ...forAdmins('InvalidAuthMgmt')),
  row(auth.roleGrantPermission, { name: 'x', perm: permission }, ...forAdmins('RoleNotFound')),
  row(auth.roleRevokePermission, { role: 'x' }, ...forAdmins('RoleNotFound')),
  row(lock.lock, { name: bytes('x-lock'), lease: FOREIGN_LEASE }, ...forKeys),
  row(lock.unlock, { key: bytes('x-lock/1') }, ...forKeys),
  row(election.campaign, { name: leader.name, lease: FOREIGN_LEASE }, ...forKeys),
  row(election.proclaim, { leader }, ...forKeysBut('election: not leader')),
  row(election.leader, { name: leader.name }, ...forKeys),
  row(election.observe, { name: leader.name }, ...forKeys),
  row(election.resign, { leader }, ...forKeys),
  row(health.check, {}, ...forAll()),
  row(health.list, {}, ...forAll()),
  row(health.watch, {}, ...forAll()),
];

/** The health service does not check users, and logging in needs no token. */
const NO_TOKEN_READ = /^\/grpc\.health\.|\/Authenticate$/;
/** The lock and election services return the code Unknown for all errors. */
const UNKNOWN_CODES = /^\/(v3lockpb|v3electionpb)\./;

/** Returns the methods of all services that are missing from the table. */
export function methodsWithoutRow(): string[] {
  const paths = new Set(ROWS.map(([{ path }]) => path));
  return [...METHODS_BY_PATH.keys()].filter((path) => !paths.has(path));
}

/** The rows with an index and a path for the title of each test. */
export const NAMED_ROWS = ROWS.map((cells, index) => [index, cells[0].path, cells] as const);

/** Returns the result of an RPC with an invalid token, which is the same for all callers. */
export function refusalOf(row: Row): string {
  const [{ path }, , , , root] = row;
  return NO_TOKEN_READ.test(path) ? root : 'InvalidAuthToken';
}

/** Creates a token for a user. By default it is like a token that the server would issue now. */
export async function tokenOf(
  calls: AuthCalls,
  username: string,
  { age = 0, secret = SECRET, lifeSeconds = 60 } = {},
): Promise<string> {
  const { authRevision = 0 } = (await calls.call(auth.authStatus)) ?? {};
  const exp = Math.floor(Date.now() / 1000) + lifeSeconds;
  return signedToken(secret, { exp, revision: authRevision - age, username });
}

/** Makes the call of a row. Returns `ok`, or the name or text of the error. */
export async function outcomeOf(
  calls: AuthCalls,
  [definition, request]: Row,
  token?: string,
): Promise<string> {
  try {
    const answer = await calls.call(definition, request as never, token);
    return watchRefusal(answer) ?? 'ok';
  } catch (thrown) {
    const error = thrown as ServiceError;
    if (UNKNOWN_CODES.test(definition.path)) expect(error.code).toBe(status.UNKNOWN);
    else expect(hasOwnCode(error), `${error.code} ${error.details}`).toBe(true);
    return error.code === status.UNIMPLEMENTED ? 'Unimplemented' : errorName(error);
  }
}

/** Creates root and a limited user, with keys and leases for both. */
export async function setUp(calls: AuthCalls): Promise<void> {
  await calls.call(lease.leaseGrant, { ID: FOREIGN_LEASE, TTL: 1000 });
  await calls.call(lease.leaseGrant, { ID: OWN_LEASE, TTL: 1000 });
  await calls.call(kv.put, { key: bytes('x0'), lease: FOREIGN_LEASE });
  await calls.call(kv.put, { key: bytes('k0'), lease: OWN_LEASE });
  for (const key of [FOREIGN, OWN]) await calls.call(kv.put, { key });
  await calls.call(kv.put, { key: bytes('w') });
  await calls.call(auth.userAdd, { name: 'root', password: 'root password' });
  await calls.call(auth.userGrantRole, { user: 'root', role: 'root' });
  await calls.call(auth.userAdd, { name: 'limited', password: 'limited password' });
  await calls.call(auth.roleAdd, { name: 'own' });
  await calls.call(auth.roleAdd, { name: 'other' });
  const { READWRITE, WRITE } = Permission_Type;
  for (const [permType, key, rangeEnd] of [
    [READWRITE, 'k', 'l'],
    [WRITE, 'w', ''],
  ] as const) {
    const perm = { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) };
    await calls.call(auth.roleGrantPermission, { name: 'own', perm });
  }
  await calls.call(auth.userGrantRole, { user: 'limited', role: 'own' });
  await calls.call(auth.authEnable);
}

/** Returns the name of the error with which a watcher was refused. */
function watchRefusal(answer: unknown): string | undefined {
  const { canceled, cancelReason } = (answer ?? {}) as {
    canceled?: boolean;
    cancelReason?: string;
  };
  if (canceled !== true) return undefined;
  const details = /desc = (.*)$/.exec(cancelReason ?? '')?.[1] ?? '';
  return errorName({ details } as ServiceError);
}

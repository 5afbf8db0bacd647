import { type MessageTable, messageTable } from '../../protocol/proto/message-table.js';
import { type RpcDefinition, type RpcKind, SERVICES } from '../../protocol/proto/services.js';

/** The RPC behind a path of the gateway. */
export interface Route {
  /** Full name of the method, for example `/etcdserverpb.KV/Range`. */
  readonly method: string;
  readonly kind: RpcKind;
  readonly request: MessageTable;
  readonly response: MessageTable;
}

/**
 * A row of the route table: the path below `/v3/`, the method, and the common prefix of the
 * method's request and response type names.
 */
type RouteRow = readonly [string, Pick<RpcDefinition<unknown, unknown>, 'path' | 'kind'>, string];

const { kv, watch, lease, cluster, maintenance, auth, lock, election } = SERVICES;

const ROWS: readonly RouteRow[] = [
  ['kv/range', kv.range, 'Range'],
  ['kv/put', kv.put, 'Put'],
  ['kv/deleterange', kv.deleteRange, 'DeleteRange'],
  ['kv/txn', kv.txn, 'Txn'],
  ['kv/compaction', kv.compact, 'Compaction'],
  ['watch', watch.watch, 'Watch'],
  ['lease/grant', lease.leaseGrant, 'LeaseGrant'],
  ['lease/revoke', lease.leaseRevoke, 'LeaseRevoke'],
  ['kv/lease/revoke', lease.leaseRevoke, 'LeaseRevoke'],
  ['lease/keepalive', lease.leaseKeepAlive, 'LeaseKeepAlive'],
  ['lease/timetolive', lease.leaseTimeToLive, 'LeaseTimeToLive'],
  ['kv/lease/timetolive', lease.leaseTimeToLive, 'LeaseTimeToLive'],
  ['lease/leases', lease.leaseLeases, 'LeaseLeases'],
  ['kv/lease/leases', lease.leaseLeases, 'LeaseLeases'],
  ['cluster/member/add', cluster.memberAdd, 'MemberAdd'],
  ['cluster/member/remove', cluster.memberRemove, 'MemberRemove'],
  ['cluster/member/update', cluster.memberUpdate, 'MemberUpdate'],
  ['cluster/member/list', cluster.memberList, 'MemberList'],
  ['cluster/member/promote', cluster.memberPromote, 'MemberPromote'],
  ['maintenance/alarm', maintenance.alarm, 'Alarm'],
  ['maintenance/status', maintenance.status, 'Status'],
  ['maintenance/defragment', maintenance.defragment, 'Defragment'],
  ['maintenance/hash', maintenance.hash, 'Hash'],
  ['maintenance/hashkv', maintenance.hashKV, 'HashKV'],
  ['maintenance/snapshot', maintenance.snapshot, 'Snapshot'],
  ['maintenance/transfer-leadership', maintenance.moveLeader, 'MoveLeader'],
  ['maintenance/downgrade', maintenance.downgrade, 'Downgrade'],
  ['auth/enable', auth.authEnable, 'AuthEnable'],
  ['auth/disable', auth.authDisable, 'AuthDisable'],
  ['auth/status', auth.authStatus, 'AuthStatus'],
  ['auth/authenticate', auth.authenticate, 'Authenticate'],
  ['auth/user/add', auth.userAdd, 'AuthUserAdd'],
  ['auth/user/get', auth.userGet, 'AuthUserGet'],
  ['auth/user/list', auth.userList, 'AuthUserList'],
  ['auth/user/delete', auth.userDelete, 'AuthUserDelete'],
  ['auth/user/changepw', auth.userChangePassword, 'AuthUserChangePassword'],
  ['auth/user/grant', auth.userGrantRole, 'AuthUserGrantRole'],
  ['auth/user/revoke', auth.userRevokeRole, 'AuthUserRevokeRole'],
  ['auth/role/add', auth.roleAdd, 'AuthRoleAdd'],
  ['auth/role/get', auth.roleGet, 'AuthRoleGet'],
  ['auth/role/list', auth.roleList, 'AuthRoleList'],
  ['auth/role/delete', auth.roleDelete, 'AuthRoleDelete'],
  ['auth/role/grant', auth.roleGrantPermission, 'AuthRoleGrantPermission'],
  ['auth/role/revoke', auth.roleRevokePermission, 'AuthRoleRevokePermission'],
  ['lock/lock', lock.lock, 'Lock'],
  ['lock/unlock', lock.unlock, 'Unlock'],
  ['election/campaign', election.campaign, 'Campaign'],
  ['election/proclaim', election.proclaim, 'Proclaim'],
  ['election/leader', election.leader, 'Leader'],
  ['election/observe', election.observe, 'Leader'],
  ['election/resign', election.resign, 'Resign'],
];

/** All paths of the gateway. Each accepts only POST. */
export const ROUTES: ReadonlyMap<string, Route> = new Map(
  ROWS.map(([path, { path: method, kind }, name]) => {
    const messages = `${method.slice(1, method.indexOf('.'))}.${name}`;
    const route: Route = {
      method,
      kind,
      request: messageTable(`${messages}Request`),
      response: messageTable(`${messages}Response`),
    };
    return [`/v3/${path}`, route];
  }),
);

import { CLIENTS_METHODS } from '../../protocol/proto/clients-methods.js';
import { FOLLOW_METHODS } from '../../protocol/proto/follow-methods.js';
import { METHODS_BY_PATH, SERVICES } from '../../protocol/proto/services.js';
import { TIMES_METHODS } from '../../protocol/proto/times-methods.js';
import {
  type AuditField,
  auditFields,
  bytesField,
  choiceField,
  countField,
  type FieldFormat,
  flagField,
  idField,
  messageField,
  numberField,
  responseMembers,
  textField,
  textListField,
} from './field-scan.js';
import { revisionMember } from './response-revision.js';

const { kv, lease, cluster, maintenance, auth, lock, election, health } = SERVICES;

const KEY = bytesField('key');
const KEY_RANGE = { key: KEY, range_end: bytesField('range_end') };
const LEASE = idField('lease');
const MEMBER = idField('member');
const USER = textField('target_user');
const ROLE = textField('target_role');
const ELECTION = bytesField('election');
const PEER_URLS = textListField('peer_urls');

const RANGE = auditFields('etcdserverpb.RangeRequest', {
  ...KEY_RANGE,
  revision: numberField('at_revision'),
});
const USER_OPTIONS = auditFields('authpb.UserAddOptions', {
  no_password: flagField('no_password'),
});
const PERMISSION = auditFields('authpb.Permission', {
  permType: choiceField('permission'),
  ...KEY_RANGE,
});
const LEADER_KEY = messageField(
  auditFields('v3electionpb.LeaderKey', { name: ELECTION, key: KEY, lease: LEASE }),
);
const LEADER = auditFields('v3electionpb.LeaderRequest', { name: ELECTION });
const HEALTH = auditFields('grpc.health.v1.HealthCheckRequest', { service: textField('service') });

/**
 * The logged request fields of each method. Nothing else reaches the log, so values, passwords and
 * tokens never do. Transactions, watches and keep-alives are handled by separate code. Other
 * methods that are missing here have no logged fields.
 */
export const REQUEST_FIELDS: ReadonlyMap<string, readonly AuditField[]> = new Map<
  string,
  readonly AuditField[]
>([
  [kv.range.path, RANGE],
  [kv.rangeStream.path, RANGE],
  [kv.put.path, auditFields('etcdserverpb.PutRequest', { key: KEY, lease: LEASE })],
  [kv.deleteRange.path, auditFields('etcdserverpb.DeleteRangeRequest', KEY_RANGE)],
  [
    kv.compact.path,
    auditFields('etcdserverpb.CompactionRequest', { revision: countField('compact_revision') }),
  ],
  [
    lease.leaseGrant.path,
    auditFields('etcdserverpb.LeaseGrantRequest', { ID: LEASE, TTL: countField('ttl_seconds') }),
  ],
  [lease.leaseRevoke.path, auditFields('etcdserverpb.LeaseRevokeRequest', { ID: LEASE })],
  [lease.leaseTimeToLive.path, auditFields('etcdserverpb.LeaseTimeToLiveRequest', { ID: LEASE })],
  [
    cluster.memberAdd.path,
    auditFields('etcdserverpb.MemberAddRequest', {
      peerURLs: PEER_URLS,
      isLearner: flagField('is_learner'),
    }),
  ],
  [cluster.memberRemove.path, auditFields('etcdserverpb.MemberRemoveRequest', { ID: MEMBER })],
  [cluster.memberPromote.path, auditFields('etcdserverpb.MemberPromoteRequest', { ID: MEMBER })],
  [
    cluster.memberUpdate.path,
    auditFields('etcdserverpb.MemberUpdateRequest', { ID: MEMBER, peerURLs: PEER_URLS }),
  ],
  [
    maintenance.alarm.path,
    auditFields('etcdserverpb.AlarmRequest', {
      action: choiceField('action'),
      memberID: MEMBER,
      alarm: choiceField('alarm'),
    }),
  ],
  [
    maintenance.hashKV.path,
    auditFields('etcdserverpb.HashKVRequest', { revision: numberField('at_revision') }),
  ],
  [
    maintenance.moveLeader.path,
    auditFields('etcdserverpb.MoveLeaderRequest', { targetID: MEMBER }),
  ],
  [
    maintenance.downgrade.path,
    auditFields('etcdserverpb.DowngradeRequest', {
      action: choiceField('action'),
      version: textField('version'),
    }),
  ],
  [auth.authenticate.path, auditFields('etcdserverpb.AuthenticateRequest', { name: USER })],
  [
    auth.userAdd.path,
    auditFields('etcdserverpb.AuthUserAddRequest', {
      name: USER,
      options: messageField(USER_OPTIONS),
    }),
  ],
  [auth.userGet.path, auditFields('etcdserverpb.AuthUserGetRequest', { name: USER })],
  [auth.userDelete.path, auditFields('etcdserverpb.AuthUserDeleteRequest', { name: USER })],
  [
    auth.userChangePassword.path,
    auditFields('etcdserverpb.AuthUserChangePasswordRequest', { name: USER }),
  ],
  [
    auth.userGrantRole.path,
    auditFields('etcdserverpb.AuthUserGrantRoleRequest', { user: USER, role: ROLE }),
  ],
  [
    auth.userRevokeRole.path,
    auditFields('etcdserverpb.AuthUserRevokeRoleRequest', { name: USER, role: ROLE }),
  ],
  [auth.roleAdd.path, auditFields('etcdserverpb.AuthRoleAddRequest', { name: ROLE })],
  [auth.roleGet.path, auditFields('etcdserverpb.AuthRoleGetRequest', { role: ROLE })],
  [auth.roleDelete.path, auditFields('etcdserverpb.AuthRoleDeleteRequest', { role: ROLE })],
  [
    auth.roleGrantPermission.path,
    auditFields('etcdserverpb.AuthRoleGrantPermissionRequest', {
      name: ROLE,
      perm: messageField(PERMISSION),
    }),
  ],
  [
    auth.roleRevokePermission.path,
    auditFields('etcdserverpb.AuthRoleRevokePermissionRequest', { role: ROLE, ...KEY_RANGE }),
  ],
  [lock.lock.path, auditFields('v3lockpb.LockRequest', { name: bytesField('lock'), lease: LEASE })],
  [lock.unlock.path, auditFields('v3lockpb.UnlockRequest', { key: KEY })],
  [
    election.campaign.path,
    auditFields('v3electionpb.CampaignRequest', { name: ELECTION, lease: LEASE }),
  ],
  [election.proclaim.path, auditFields('v3electionpb.ProclaimRequest', { leader: LEADER_KEY })],
  [election.leader.path, LEADER],
  [election.observe.path, LEADER],
  [election.resign.path, auditFields('v3electionpb.ResignRequest', { leader: LEADER_KEY })],
  [
    FOLLOW_METHODS.promote.path,
    auditFields('etcdkitpb.PromoteRequest', { source_is_lost: flagField('source_is_lost') }),
  ],
  [
    FOLLOW_METHODS.deleteAtSource.path,
    auditFields('etcdkitpb.DeleteAtSourceRequest', { dry_run: flagField('dry_run'), start: KEY }),
  ],
  [health.check.path, HEALTH],
  [health.watch.path, HEALTH],
]);

/** The response header: the first field of most responses. */
export const HEADER: FieldFormat = messageField(
  auditFields('etcdserverpb.ResponseHeader', { revision: numberField('revision') }),
);
const RANGE_PIECE = messageField(auditFields('etcdserverpb.RangeResponse', { header: HEADER }));

/**
 * The logged response fields of some methods. For all other methods, only the revision in the
 * header is logged.
 */
const RESPONSE_FIELDS: ReadonlyMap<string, readonly AuditField[]> = new Map<
  string,
  readonly AuditField[]
>([
  [
    kv.rangeStream.path,
    auditFields('etcdserverpb.RangeStreamResponse', { range_response: RANGE_PIECE }),
  ],
  [
    kv.deleteRange.path,
    auditFields('etcdserverpb.DeleteRangeResponse', {
      header: HEADER,
      deleted: countField('deleted'),
    }),
  ],
  [
    kv.txn.path,
    auditFields('etcdserverpb.TxnResponse', { header: HEADER, succeeded: flagField('succeeded') }),
  ],
  [
    lease.leaseGrant.path,
    auditFields('etcdserverpb.LeaseGrantResponse', {
      header: HEADER,
      ID: idField('granted_lease'),
    }),
  ],
  [lock.lock.path, auditFields('v3lockpb.LockResponse', { header: HEADER, key: KEY })],
  [health.check.path, []],
  [health.list.path, []],
  [health.watch.path, []],
]);

/** Returns the function that reads the JSON members from responses of a method. */
export function responseReader(path: string): (response: Uint8Array) => string {
  const fields = RESPONSE_FIELDS.get(path);
  if (fields === undefined) return revisionMember;
  return (response) => responseMembers(response, fields);
}

/**
 * Methods that count as reads. `Snapshot`, which returns all data, and the methods that read users
 * and roles are not in this set, so they are always logged.
 */
const READS: ReadonlySet<string> = new Set([
  kv.range.path,
  kv.rangeStream.path,
  SERVICES.watch.watch.path,
  lease.leaseTimeToLive.path,
  lease.leaseLeases.path,
  cluster.memberList.path,
  maintenance.status.path,
  maintenance.hash.path,
  maintenance.hashKV.path,
  auth.authStatus.path,
  election.leader.path,
  election.observe.path,
  health.check.path,
  health.list.path,
  health.watch.path,
  CLIENTS_METHODS.list.path,
  TIMES_METHODS.list.path,
]);

/**
 * Whether the method is left out of the log with `--audit-log-reads=false`. For transactions, this
 * is decided per request.
 */
export function isReadMethod(path: string): boolean {
  return READS.has(path);
}

/** Method paths. A record identifies its method by an index into this list. */
export const METHOD_PATHS: readonly string[] = [
  ...METHODS_BY_PATH.keys(),
  ...Object.values({ ...CLIENTS_METHODS, ...FOLLOW_METHODS }).map(({ path }) => path),
  TIMES_METHODS.list.path,
];

/** Returns the number that represents a method in records. */
export function methodNumber(path: string): number {
  const number = METHOD_PATHS.indexOf(path);
  if (number < 0) throw new Error(`no method ${path}`);
  return number;
}

/** Shortens `/etcdserverpb.KV/Put` to `KV/Put`. */
export function shortMethod(path: string): string {
  return path.slice(path.lastIndexOf('.') + 1);
}

import * as rpc from './gen/etcdserverpb/rpc.js';
import * as healthpb from './gen/health/v1/health.js';
import * as electionpb from './gen/v3electionpb/election.js';
import * as lockpb from './gen/v3lockpb/lock.js';
import { KV_METHODS } from './kv-methods.js';
import { bidiStream, type RpcKind, serverStream, unary } from './rpc-definition.js';

export type { RpcDefinition, RpcKind } from './rpc-definition.js';

/** All methods of all services that clients can call. */
export const SERVICES = {
  kv: KV_METHODS,
  watch: {
    watch: bidiStream('/etcdserverpb.Watch/Watch', rpc.WatchRequest, rpc.WatchResponse),
  },
  lease: {
    leaseGrant: unary(
      '/etcdserverpb.Lease/LeaseGrant',
      rpc.LeaseGrantRequest,
      rpc.LeaseGrantResponse,
    ),
    leaseRevoke: unary(
      '/etcdserverpb.Lease/LeaseRevoke',
      rpc.LeaseRevokeRequest,
      rpc.LeaseRevokeResponse,
    ),
    leaseKeepAlive: bidiStream(
      '/etcdserverpb.Lease/LeaseKeepAlive',
      rpc.LeaseKeepAliveRequest,
      rpc.LeaseKeepAliveResponse,
    ),
    leaseTimeToLive: unary(
      '/etcdserverpb.Lease/LeaseTimeToLive',
      rpc.LeaseTimeToLiveRequest,
      rpc.LeaseTimeToLiveResponse,
    ),
    leaseLeases: unary(
      '/etcdserverpb.Lease/LeaseLeases',
      rpc.LeaseLeasesRequest,
      rpc.LeaseLeasesResponse,
    ),
  },
  cluster: {
    memberAdd: unary(
      '/etcdserverpb.Cluster/MemberAdd',
      rpc.MemberAddRequest,
      rpc.MemberAddResponse,
    ),
    memberRemove: unary(
      '/etcdserverpb.Cluster/MemberRemove',
      rpc.MemberRemoveRequest,
      rpc.MemberRemoveResponse,
    ),
    memberUpdate: unary(
      '/etcdserverpb.Cluster/MemberUpdate',
      rpc.MemberUpdateRequest,
      rpc.MemberUpdateResponse,
    ),
    memberList: unary(
      '/etcdserverpb.Cluster/MemberList',
      rpc.MemberListRequest,
      rpc.MemberListResponse,
    ),
    memberPromote: unary(
      '/etcdserverpb.Cluster/MemberPromote',
      rpc.MemberPromoteRequest,
      rpc.MemberPromoteResponse,
    ),
  },
  maintenance: {
    alarm: unary('/etcdserverpb.Maintenance/Alarm', rpc.AlarmRequest, rpc.AlarmResponse),
    status: unary('/etcdserverpb.Maintenance/Status', rpc.StatusRequest, rpc.StatusResponse),
    defragment: unary(
      '/etcdserverpb.Maintenance/Defragment',
      rpc.DefragmentRequest,
      rpc.DefragmentResponse,
    ),
    hash: unary('/etcdserverpb.Maintenance/Hash', rpc.HashRequest, rpc.HashResponse),
    hashKV: unary('/etcdserverpb.Maintenance/HashKV', rpc.HashKVRequest, rpc.HashKVResponse),
    snapshot: serverStream(
      '/etcdserverpb.Maintenance/Snapshot',
      rpc.SnapshotRequest,
      rpc.SnapshotResponse,
    ),
    moveLeader: unary(
      '/etcdserverpb.Maintenance/MoveLeader',
      rpc.MoveLeaderRequest,
      rpc.MoveLeaderResponse,
    ),
    downgrade: unary(
      '/etcdserverpb.Maintenance/Downgrade',
      rpc.DowngradeRequest,
      rpc.DowngradeResponse,
    ),
  },
  auth: {
    authEnable: unary(
      '/etcdserverpb.Auth/AuthEnable',
      rpc.AuthEnableRequest,
      rpc.AuthEnableResponse,
    ),
    authDisable: unary(
      '/etcdserverpb.Auth/AuthDisable',
      rpc.AuthDisableRequest,
      rpc.AuthDisableResponse,
    ),
    authStatus: unary(
      '/etcdserverpb.Auth/AuthStatus',
      rpc.AuthStatusRequest,
      rpc.AuthStatusResponse,
    ),
    authenticate: unary(
      '/etcdserverpb.Auth/Authenticate',
      rpc.AuthenticateRequest,
      rpc.AuthenticateResponse,
    ),
    userAdd: unary('/etcdserverpb.Auth/UserAdd', rpc.AuthUserAddRequest, rpc.AuthUserAddResponse),
    userGet: unary('/etcdserverpb.Auth/UserGet', rpc.AuthUserGetRequest, rpc.AuthUserGetResponse),
    userList: unary(
      '/etcdserverpb.Auth/UserList',
      rpc.AuthUserListRequest,
      rpc.AuthUserListResponse,
    ),
    userDelete: unary(
      '/etcdserverpb.Auth/UserDelete',
      rpc.AuthUserDeleteRequest,
      rpc.AuthUserDeleteResponse,
    ),
    userChangePassword: unary(
      '/etcdserverpb.Auth/UserChangePassword',
      rpc.AuthUserChangePasswordRequest,
      rpc.AuthUserChangePasswordResponse,
    ),
    userGrantRole: unary(
      '/etcdserverpb.Auth/UserGrantRole',
      rpc.AuthUserGrantRoleRequest,
      rpc.AuthUserGrantRoleResponse,
    ),
    userRevokeRole: unary(
      '/etcdserverpb.Auth/UserRevokeRole',
      rpc.AuthUserRevokeRoleRequest,
      rpc.AuthUserRevokeRoleResponse,
    ),
    roleAdd: unary('/etcdserverpb.Auth/RoleAdd', rpc.AuthRoleAddRequest, rpc.AuthRoleAddResponse),
    roleGet: unary('/etcdserverpb.Auth/RoleGet', rpc.AuthRoleGetRequest, rpc.AuthRoleGetResponse),
    roleList: unary(
      '/etcdserverpb.Auth/RoleList',
      rpc.AuthRoleListRequest,
      rpc.AuthRoleListResponse,
    ),
    roleDelete: unary(
      '/etcdserverpb.Auth/RoleDelete',
      rpc.AuthRoleDeleteRequest,
      rpc.AuthRoleDeleteResponse,
    ),
    roleGrantPermission: unary(
      '/etcdserverpb.Auth/RoleGrantPermission',
      rpc.AuthRoleGrantPermissionRequest,
      rpc.AuthRoleGrantPermissionResponse,
    ),
    roleRevokePermission: unary(
      '/etcdserverpb.Auth/RoleRevokePermission',
      rpc.AuthRoleRevokePermissionRequest,
      rpc.AuthRoleRevokePermissionResponse,
    ),
  },
  lock: {
    lock: unary('/v3lockpb.Lock/Lock', lockpb.LockRequest, lockpb.LockResponse),
    unlock: unary('/v3lockpb.Lock/Unlock', lockpb.UnlockRequest, lockpb.UnlockResponse),
  },
  election: {
    campaign: unary(
      '/v3electionpb.Election/Campaign',
      electionpb.CampaignRequest,
      electionpb.CampaignResponse,
    ),
    proclaim: unary(
      '/v3electionpb.Election/Proclaim',
      electionpb.ProclaimRequest,
      electionpb.ProclaimResponse,
    ),
    leader: unary(
      '/v3electionpb.Election/Leader',
      electionpb.LeaderRequest,
      electionpb.LeaderResponse,
    ),
    observe: serverStream(
      '/v3electionpb.Election/Observe',
      electionpb.LeaderRequest,
      electionpb.LeaderResponse,
    ),
    resign: unary(
      '/v3electionpb.Election/Resign',
      electionpb.ResignRequest,
      electionpb.ResignResponse,
    ),
  },
  health: {
    check: unary(
      '/grpc.health.v1.Health/Check',
      healthpb.HealthCheckRequest,
      healthpb.HealthCheckResponse,
    ),
    list: unary(
      '/grpc.health.v1.Health/List',
      healthpb.HealthListRequest,
      healthpb.HealthListResponse,
    ),
    watch: serverStream(
      '/grpc.health.v1.Health/Watch',
      healthpb.HealthCheckRequest,
      healthpb.HealthCheckResponse,
    ),
  },
} as const;

/** Maps each path to its method. */
export const METHODS_BY_PATH: ReadonlyMap<
  string,
  { readonly path: string; readonly kind: RpcKind }
> = new Map(
  Object.values(SERVICES)
    .flatMap((service): { readonly path: string; readonly kind: RpcKind }[] =>
      Object.values(service),
    )
    .map((method) => [method.path, method]),
);

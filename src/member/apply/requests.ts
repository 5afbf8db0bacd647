import type { Permission } from '../../protocol/proto/gen/authpb/auth.js';
import { FollowRequest } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import { InternalAuthenticateRequest } from '../../protocol/proto/gen/etcdserverpb/raft_internal.js';
import {
  type AlarmMember,
  AlarmRequest,
  AuthDisableRequest,
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGetRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleListRequest,
  AuthRoleRevokePermissionRequest,
  AuthStatusRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthUserDeleteRequest,
  AuthUserGetRequest,
  AuthUserGrantRoleRequest,
  AuthUserListRequest,
  AuthUserRevokeRoleRequest,
  CompactionRequest,
  DeleteRangeRequest,
  DowngradeVersionTestRequest,
  LeaseCheckpointRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  ClusterMemberAttrSetRequest,
  ClusterVersionSetRequest,
  DowngradeInfoSetRequest,
} from '../../protocol/proto/gen/membershippb/membership.js';
import type { InternalRequestKind } from '../../protocol/proto/hot/internal-request.js';
import type { Caller } from '../auth/caller.js';
import type { DeleteRangeResult } from './kv/delete-range.js';
import type { PutResult } from './kv/put.js';
import { isSmallTxn, type TxnResult } from './kv/txn.js';

/** A request that this member proposed and that waits until its entry is applied. */
export interface PendingRequest {
  /** The decoded request, so that it need not be decoded again. */
  readonly request: unknown;
  /** The entry that was proposed for the request. */
  readonly entry: Buffer;
  readonly known?: KnownRequest | undefined;
  /** When it was proposed, monotonic ms. */
  readonly startedMillis: number;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/**
 * Data that a member keeps about a request it has proposed, so that it need not decode the entry.
 */
export interface KnownRequest {
  readonly kind: AppliedKind;
  readonly caller: Caller;
  /**
   * Converts a result into the client's response. If undefined, the client gets the result itself.
   */
  readonly respond?: ((result: unknown) => unknown) | undefined;
}

/** The revision of the store after the request, for the response header. */
export interface RevisionResult {
  readonly revision: number;
}

/** The requests to the auth store and their results. */
interface AuthRequests {
  authEnable: { request: AuthEnableRequest; result: RevisionResult };
  authDisable: { request: AuthDisableRequest; result: RevisionResult };
  authStatus: {
    request: AuthStatusRequest;
    result: RevisionResult & { readonly enabled: boolean; readonly authRevision: number };
  };
  authenticate: {
    request: InternalAuthenticateRequest;
    result: RevisionResult & { readonly token: string };
  };
  authUserAdd: { request: AuthUserAddRequest; result: RevisionResult };
  authUserDelete: { request: AuthUserDeleteRequest; result: RevisionResult };
  authUserChangePassword: { request: AuthUserChangePasswordRequest; result: RevisionResult };
  authUserGrantRole: { request: AuthUserGrantRoleRequest; result: RevisionResult };
  authUserRevokeRole: { request: AuthUserRevokeRoleRequest; result: RevisionResult };
  authUserGet: {
    request: AuthUserGetRequest;
    result: RevisionResult & { readonly roles: string[] };
  };
  authUserList: {
    request: AuthUserListRequest;
    result: RevisionResult & { readonly users: string[] };
  };
  authRoleAdd: { request: AuthRoleAddRequest; result: RevisionResult };
  authRoleDelete: { request: AuthRoleDeleteRequest; result: RevisionResult };
  authRoleGrantPermission: { request: AuthRoleGrantPermissionRequest; result: RevisionResult };
  authRoleRevokePermission: { request: AuthRoleRevokePermissionRequest; result: RevisionResult };
  authRoleGet: {
    request: AuthRoleGetRequest;
    result: RevisionResult & { readonly permissions: Permission[] };
  };
  authRoleList: {
    request: AuthRoleListRequest;
    result: RevisionResult & { readonly roles: string[] };
  };
}

/** Every kind of request that goes through the log, and its result. */
interface AppliedRequests extends AuthRequests {
  put: { request: PutRequest; result: PutResult };
  deleteRange: { request: DeleteRangeRequest; result: DeleteRangeResult };
  txn: { request: TxnRequest; result: TxnResult };
  compaction: {
    request: CompactionRequest;
    result: RevisionResult & {
      /** Resolves when the old revisions are deleted and the deletion is committed. */
      readonly finished: Promise<void>;
    };
  };
  leaseGrant: {
    request: Pick<LeaseGrantRequest, 'ID' | 'TTL'>;
    result: RevisionResult & { readonly ttlSeconds: number };
  };
  leaseRevoke: { request: Pick<LeaseRevokeRequest, 'ID'>; result: RevisionResult };
  leaseCheckpoint: { request: LeaseCheckpointRequest; result: RevisionResult };
  alarm: {
    request: AlarmRequest;
    result: RevisionResult & { readonly alarms: readonly AlarmMember[] };
  };
  clusterVersionSet: { request: ClusterVersionSetRequest; result: undefined };
  clusterMemberAttrSet: { request: ClusterMemberAttrSetRequest; result: undefined };
  downgradeInfoSet: { request: DowngradeInfoSetRequest; result: undefined };
  /**
   * Changes nothing. etcd's tests use this request to create logs that older releases must refuse.
   */
  downgradeVersionTest: { request: DowngradeVersionTestRequest; result: undefined };
  /** The result is false if the request no longer fits the state, and has no effect. */
  follow: { request: FollowRequest; result: boolean };
}

export type AppliedKind = keyof AppliedRequests;
export type AuthKind = keyof AuthRequests;
/** Kinds of requests that may change many keys. {@link needsSteps} decides for a given request. */
export type SteppedKind = 'deleteRange' | 'txn' | 'leaseRevoke' | 'follow';
export type SmallKind = Exclude<AppliedKind, 'leaseRevoke' | 'follow'>;
export type RequestOf<Kind extends AppliedKind> = AppliedRequests[Kind]['request'];
export type ResultOf<Kind extends AppliedKind> = AppliedRequests[Kind]['result'];

const DECODERS: { readonly [Kind in AppliedKind]: (bytes: Buffer) => RequestOf<Kind> } = {
  put: (bytes) => PutRequest.decode(bytes),
  deleteRange: (bytes) => DeleteRangeRequest.decode(bytes),
  txn: (bytes) => TxnRequest.decode(bytes),
  compaction: (bytes) => CompactionRequest.decode(bytes),
  leaseGrant: (bytes) => LeaseGrantRequest.decode(bytes),
  leaseRevoke: (bytes) => LeaseRevokeRequest.decode(bytes),
  leaseCheckpoint: (bytes) => LeaseCheckpointRequest.decode(bytes),
  alarm: (bytes) => AlarmRequest.decode(bytes),
  clusterVersionSet: (bytes) => ClusterVersionSetRequest.decode(bytes),
  clusterMemberAttrSet: (bytes) => ClusterMemberAttrSetRequest.decode(bytes),
  downgradeInfoSet: (bytes) => DowngradeInfoSetRequest.decode(bytes),
  downgradeVersionTest: (bytes) => DowngradeVersionTestRequest.decode(bytes),
  follow: (bytes) => FollowRequest.decode(bytes),
  authEnable: (bytes) => AuthEnableRequest.decode(bytes),
  authDisable: (bytes) => AuthDisableRequest.decode(bytes),
  authStatus: (bytes) => AuthStatusRequest.decode(bytes),
  authenticate: (bytes) => InternalAuthenticateRequest.decode(bytes),
  authUserAdd: (bytes) => AuthUserAddRequest.decode(bytes),
  authUserDelete: (bytes) => AuthUserDeleteRequest.decode(bytes),
  authUserChangePassword: (bytes) => AuthUserChangePasswordRequest.decode(bytes),
  authUserGrantRole: (bytes) => AuthUserGrantRoleRequest.decode(bytes),
  authUserRevokeRole: (bytes) => AuthUserRevokeRoleRequest.decode(bytes),
  authUserGet: (bytes) => AuthUserGetRequest.decode(bytes),
  authUserList: (bytes) => AuthUserListRequest.decode(bytes),
  authRoleAdd: (bytes) => AuthRoleAddRequest.decode(bytes),
  authRoleDelete: (bytes) => AuthRoleDeleteRequest.decode(bytes),
  authRoleGrantPermission: (bytes) => AuthRoleGrantPermissionRequest.decode(bytes),
  authRoleRevokePermission: (bytes) => AuthRoleRevokePermissionRequest.decode(bytes),
  authRoleGet: (bytes) => AuthRoleGetRequest.decode(bytes),
  authRoleList: (bytes) => AuthRoleListRequest.decode(bytes),
};

/**
 * Requests that change nothing and are skipped if no client of this member waits for the result.
 * `authUserList` and `authRoleList` change nothing either, but every member applies them. etcd does
 * the same, and counts them in `etcd_server_apply_duration_seconds`.
 */
export const ANSWERS_ONLY: ReadonlySet<AppliedKind> = new Set([
  'authStatus',
  'authUserGet',
  'authRoleGet',
] as const);

/** Whether a request must be applied in steps, because it may change or read many keys. */
export function needsSteps(kind: AppliedKind, request: RequestOf<AppliedKind>): boolean {
  switch (kind) {
    case 'txn':
      return !isSmallTxn(request as TxnRequest);
    case 'deleteRange':
      return (request as DeleteRangeRequest).rangeEnd.length > 0;
    default:
      return kind === 'leaseRevoke' || kind === 'follow';
  }
}

export function isAppliedKind(kind: InternalRequestKind | undefined): kind is AppliedKind {
  return kind !== undefined && kind in DECODERS;
}

/** @throws DecodeError */
export function decodeApplied<Kind extends AppliedKind>(
  kind: Kind,
  bytes: Buffer,
): RequestOf<Kind> {
  return DECODERS[kind](bytes);
}

import type { AppliedKind, RequestOf, ResultOf } from '../member/apply/requests.js';
import type { LocalMember } from '../member/local-member.js';
import {
  AlarmRequest,
  AuthDisableRequest,
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGrantPermissionRequest,
  AuthUserAddRequest,
  AuthUserDeleteRequest,
  AuthUserGrantRoleRequest,
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';

/** The message type of each request that {@link propose} can make. */
const MESSAGES = {
  alarm: AlarmRequest,
  authDisable: AuthDisableRequest,
  authEnable: AuthEnableRequest,
  authRoleAdd: AuthRoleAddRequest,
  authRoleDelete: AuthRoleDeleteRequest,
  authRoleGrantPermission: AuthRoleGrantPermissionRequest,
  authUserAdd: AuthUserAddRequest,
  authUserDelete: AuthUserDeleteRequest,
  authUserGrantRole: AuthUserGrantRoleRequest,
  compaction: CompactionRequest,
  deleteRange: DeleteRangeRequest,
  leaseGrant: LeaseGrantRequest,
  leaseRevoke: LeaseRevokeRequest,
  put: PutRequest,
} satisfies { readonly [Kind in AppliedKind]?: unknown };

/** Makes a request as the user root, without a connection. Resolves when it is applied. */
export function propose<Kind extends keyof typeof MESSAGES>(
  member: LocalMember,
  kind: Kind,
  request: RequestOf<Kind>,
): Promise<ResultOf<Kind>> {
  const message = MESSAGES[kind] as { encode(request: unknown): { finish(): Uint8Array } };
  const payload = message.encode(request).finish();
  return member.propose(kind, request, payload, member.auth.rootCaller());
}

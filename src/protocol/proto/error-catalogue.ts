import { GrpcCode } from './grpc-code.js';

/**
 * Every error that etcd's API defines, and others that etcd's server sends, with gRPC codes and
 * exact texts (etcd: api/v3rpc/rpctypes/error.go). Clients compare the texts, so they must not
 * change.
 *
 * etcd's source defines MemberNotEnoughStarted as FailedPrecondition and RequestTooManyRequests as
 * ResourceExhausted, but all versions from 3.4 to 3.7 send both errors as Unknown.
 */
export const CATALOGUE = {
  EmptyKey: [GrpcCode.InvalidArgument, 'etcdserver: key is not provided'],
  KeyNotFound: [GrpcCode.InvalidArgument, 'etcdserver: key not found'],
  ValueProvided: [GrpcCode.InvalidArgument, 'etcdserver: value is provided'],
  LeaseProvided: [GrpcCode.InvalidArgument, 'etcdserver: lease is provided'],
  TooManyOps: [GrpcCode.InvalidArgument, 'etcdserver: too many operations in txn request'],
  DuplicateKey: [GrpcCode.InvalidArgument, 'etcdserver: duplicate key given in txn request'],
  InvalidClientAPIVersion: [GrpcCode.InvalidArgument, 'etcdserver: invalid client api version'],
  InvalidSortOption: [GrpcCode.InvalidArgument, 'etcdserver: invalid sort option'],
  Compacted: [GrpcCode.OutOfRange, 'etcdserver: mvcc: required revision has been compacted'],
  FutureRev: [GrpcCode.OutOfRange, 'etcdserver: mvcc: required revision is a future revision'],
  NoSpace: [GrpcCode.ResourceExhausted, 'etcdserver: mvcc: database space exceeded'],
  LeaseNotFound: [GrpcCode.NotFound, 'etcdserver: requested lease not found'],
  LeaseExist: [GrpcCode.FailedPrecondition, 'etcdserver: lease already exists'],
  LeaseTTLTooLarge: [GrpcCode.OutOfRange, 'etcdserver: too large lease TTL'],
  WatchCanceled: [GrpcCode.Canceled, 'etcdserver: watch canceled'],
  MemberExist: [GrpcCode.FailedPrecondition, 'etcdserver: member ID already exist'],
  PeerURLExist: [GrpcCode.FailedPrecondition, 'etcdserver: Peer URLs already exists'],
  MemberNotEnoughStarted: [
    GrpcCode.Unknown,
    'etcdserver: re-configuration failed due to not enough started members',
  ],
  MemberBadURLs: [GrpcCode.InvalidArgument, 'etcdserver: given member URLs are invalid'],
  MemberNotFound: [GrpcCode.NotFound, 'etcdserver: member not found'],
  MemberNotLearner: [GrpcCode.FailedPrecondition, 'etcdserver: can only promote a learner member'],
  LearnerNotReady: [
    GrpcCode.FailedPrecondition,
    'etcdserver: can only promote a learner member which is in sync with leader',
  ],
  TooManyLearners: [GrpcCode.FailedPrecondition, 'etcdserver: too many learner members in cluster'],
  ClusterIDMismatch: [GrpcCode.FailedPrecondition, 'etcdserver: cluster ID mismatch'],
  RequestTooLarge: [GrpcCode.InvalidArgument, 'etcdserver: request is too large'],
  RequestTooManyRequests: [GrpcCode.Unknown, 'etcdserver: too many requests'],
  RootUserNotExist: [GrpcCode.FailedPrecondition, 'etcdserver: root user does not exist'],
  RootRoleNotExist: [GrpcCode.FailedPrecondition, 'etcdserver: root user does not have root role'],
  UserAlreadyExist: [GrpcCode.FailedPrecondition, 'etcdserver: user name already exists'],
  UserEmpty: [GrpcCode.InvalidArgument, 'etcdserver: user name is empty'],
  UserNotFound: [GrpcCode.FailedPrecondition, 'etcdserver: user name not found'],
  RoleAlreadyExist: [GrpcCode.FailedPrecondition, 'etcdserver: role name already exists'],
  RoleNotFound: [GrpcCode.FailedPrecondition, 'etcdserver: role name not found'],
  RoleEmpty: [GrpcCode.InvalidArgument, 'etcdserver: role name is empty'],
  AuthFailed: [
    GrpcCode.InvalidArgument,
    'etcdserver: authentication failed, invalid user ID or password',
  ],
  PermissionNotGiven: [GrpcCode.InvalidArgument, 'etcdserver: permission not given'],
  PermissionDenied: [GrpcCode.PermissionDenied, 'etcdserver: permission denied'],
  RoleNotGranted: [GrpcCode.FailedPrecondition, 'etcdserver: role is not granted to the user'],
  PermissionNotGranted: [
    GrpcCode.FailedPrecondition,
    'etcdserver: permission is not granted to the role',
  ],
  AuthNotEnabled: [GrpcCode.FailedPrecondition, 'etcdserver: authentication is not enabled'],
  InvalidAuthToken: [GrpcCode.Unauthenticated, 'etcdserver: invalid auth token'],
  InvalidAuthMgmt: [GrpcCode.InvalidArgument, 'etcdserver: invalid auth management'],
  AuthOldRevision: [GrpcCode.InvalidArgument, 'etcdserver: revision of auth store is old'],
  NoLeader: [GrpcCode.Unavailable, 'etcdserver: no leader'],
  NotLeader: [GrpcCode.FailedPrecondition, 'etcdserver: not leader'],
  LeaderChanged: [GrpcCode.Unavailable, 'etcdserver: leader changed'],
  NotCapable: [GrpcCode.FailedPrecondition, 'etcdserver: not capable'],
  Stopped: [GrpcCode.Unavailable, 'etcdserver: server stopped'],
  Timeout: [GrpcCode.Unavailable, 'etcdserver: request timed out'],
  TimeoutDueToLeaderFail: [
    GrpcCode.Unavailable,
    'etcdserver: request timed out, possibly due to previous leader failure',
  ],
  TimeoutDueToConnectionLost: [
    GrpcCode.Unavailable,
    'etcdserver: request timed out, possibly due to connection lost',
  ],
  TimeoutWaitAppliedIndex: [
    GrpcCode.Unavailable,
    'etcdserver: request timed out, waiting for the applied index took too long',
  ],
  Unhealthy: [GrpcCode.Unavailable, 'etcdserver: unhealthy cluster'],
  Corrupt: [GrpcCode.DataLoss, 'etcdserver: corrupt cluster'],
  NotSupportedForLearner: [
    GrpcCode.FailedPrecondition,
    'etcdserver: rpc not supported for learner',
  ],
  BadLeaderTransferee: [GrpcCode.FailedPrecondition, 'etcdserver: bad leader transferee'],
  WrongDowngradeVersionFormat: [
    GrpcCode.InvalidArgument,
    'etcdserver: wrong downgrade target version format',
  ],
  InvalidDowngradeTargetVersion: [
    GrpcCode.InvalidArgument,
    'etcdserver: invalid downgrade target version',
  ],
  ClusterVersionUnavailable: [
    GrpcCode.FailedPrecondition,
    'etcdserver: cluster version not found during downgrade',
  ],
  DowngradeInProcess: [
    GrpcCode.FailedPrecondition,
    'etcdserver: cluster has a downgrade job in progress',
  ],
  NoInflightDowngrade: [GrpcCode.FailedPrecondition, 'etcdserver: no inflight downgrade job'],
  Canceled: [GrpcCode.Canceled, 'etcdserver: request canceled'],
  DeadlineExceeded: [GrpcCode.DeadlineExceeded, 'etcdserver: context deadline exceeded'],

  // Sent if a call is cancelled or times out before etcd has produced an answer.
  ContextCanceled: [GrpcCode.Canceled, 'context canceled'],
  ContextDeadlineExceeded: [GrpcCode.DeadlineExceeded, 'context deadline exceeded'],

  // Errors without a gRPC code in etcd. Clients receive them as Unknown with their text.
  ProposalDropped: [GrpcCode.Unknown, 'raft proposal dropped'],
  RaftStopped: [GrpcCode.Unknown, 'raft: stopped'],
  NotPrimaryLessor: [GrpcCode.Unknown, 'not a primary lessor'],
  TimeoutLeaderTransfer: [
    GrpcCode.Unknown,
    'etcdserver: request timed out, leader transfer took too long',
  ],
  UnknownMethod: [GrpcCode.Unknown, 'etcdserver: unknown method'],
  NoPasswordUser: [
    GrpcCode.Unknown,
    'auth: authentication failed, password was given for no password user',
  ],
  VerifyOnly: [GrpcCode.Unknown, 'auth: token signing attempted with verify-only key'],
  PasswordTooLong: [GrpcCode.Unknown, 'bcrypt: password length exceeds 72 bytes'],
} as const satisfies Record<string, readonly [GrpcCode, string]>;

/**
 * Name of an error in the catalogue. The errors of etcd's API have their Go names without the
 * prefix `ErrGRPC`.
 */
export type EtcdErrorName = keyof typeof CATALOGUE;

/** All names in the order of the catalogue. */
export const ETCD_ERROR_NAMES = Object.keys(CATALOGUE) as readonly EtcdErrorName[];

export const NAME_BY_MESSAGE: ReadonlyMap<string, EtcdErrorName> = new Map(
  ETCD_ERROR_NAMES.map((name) => [CATALOGUE[name][1], name]),
);

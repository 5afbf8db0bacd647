/**
 * The interface between etcdctl's commands and the output formats. {@link Printer} has a method for
 * each kind of result, and each format of `-w` is a subclass that overrides the methods it
 * supports. `create-printer.ts` chooses the subclass.
 */

import type { WatchUpdate } from '../../client/watcher.js';
import type { Permission } from '../../protocol/proto/gen/authpb/auth.js';
import type {
  AlarmResponse,
  AuthRoleAddResponse,
  AuthRoleDeleteResponse,
  AuthRoleGetResponse,
  AuthRoleGrantPermissionResponse,
  AuthRoleListResponse,
  AuthRoleRevokePermissionResponse,
  AuthStatusResponse,
  AuthUserAddResponse,
  AuthUserChangePasswordResponse,
  AuthUserDeleteResponse,
  AuthUserGetResponse,
  AuthUserGrantRoleResponse,
  AuthUserListResponse,
  AuthUserRevokeRoleResponse,
  DeleteRangeResponse,
  DowngradeResponse,
  HashKVResponse,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeResponse,
  MemberAddResponse,
  MemberListResponse,
  MemberPromoteResponse,
  MemberRemoveResponse,
  MemberUpdateResponse,
  MoveLeaderResponse,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  StatusResponse,
  TxnResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { SnapshotSummary } from '../../tools/files/snapshots/snapshot-status.js';
import type { LeaseTimes } from '../../tools/read/cluster-state/cluster-state.js';
import type { KeyRange } from '../args/key-range.js';
import type { Access, AccessDecision } from './access-decision.js';
import { joined, type Output } from './output.js';
import type { OutputFormat } from './output-format.js';

/** The command does not support the requested format. etcdctl exits with 4. */
export class UnsupportedFormatError extends Error {
  constructor(format: string) {
    super(`${format} not supported as output format`);
    this.name = 'UnsupportedFormatError';
  }
}

export type HasHeader = { readonly header: ResponseHeader | undefined };

/** The arguments of `member add` that the response does not repeat. */
export interface NewMember {
  readonly name: string;
  /** The value of `--peer-urls` as given. */
  readonly peerUrls: string;
}

export interface EndpointHealth {
  readonly endpoint: string;
  readonly health: boolean;
  /** Duration in Go's format: `903.138µs`. */
  readonly took: string;
  /** Empty if the endpoint is healthy. */
  readonly error: string;
}

export interface EndpointStatus {
  readonly endpoint: string;
  readonly status: StatusResponse;
}

export interface EndpointHashKv {
  readonly endpoint: string;
  readonly hashKv: HashKVResponse;
}

/** The result of `etcdutl hashkv`. */
export interface FileHashKv {
  readonly hash: number;
  readonly hashRevision: number;
  /** -1 if the file was never compacted. */
  readonly compactRevision: number;
}

/** The question that `auth can-i` answers, and the answer. */
export interface AccessAnswer {
  readonly user: string;
  readonly access: Access;
  readonly range: KeyRange;
  readonly verdict: AccessDecision;
}

/** Which part of a response `get` prints. */
export interface GetOptions {
  readonly valueOnly?: boolean;
  readonly countOnly?: boolean;
  readonly keysOnly?: boolean;
  /** Whether earlier keys of the same response have been printed, with its header. */
  readonly isContinued?: boolean;
  /** Whether further keys follow. The last ones come with `more` and `count`. */
  readonly isUnfinished?: boolean;
}

/** Output for both streams. Only `endpoint health` writes to stderr. */
export interface SplitOutput {
  readonly stdout: Buffer;
  readonly stderr: Buffer;
}

/**
 * Formats results as bytes for stdout. A method throws {@link UnsupportedFormatError} if its
 * command does not support the format. The request has been carried out by then, as in etcdctl.
 */
export abstract class Printer {
  abstract readonly format: OutputFormat;

  /*
   * A result that can contain any number of keys has two methods. `getOutput` formats it in parts,
   * so that its size is not limited, and is the one that subclasses override. `get` joins those
   * parts into one buffer. The same holds for deletions, transactions and watch events.
   */

  get(response: RangeResponse, options?: GetOptions): Buffer {
    return joined(this.getOutput(response, options));
  }

  getOutput(_response: RangeResponse, _options?: GetOptions): Output {
    return this.unsupported();
  }

  put(_response: PutResponse): Buffer {
    return this.unsupported();
  }

  deleteRange(response: DeleteRangeResponse): Buffer {
    return joined(this.deleteRangeOutput(response));
  }

  deleteRangeOutput(_response: DeleteRangeResponse): Output {
    return this.unsupported();
  }

  txn(response: TxnResponse): Buffer {
    return joined(this.txnOutput(response));
  }

  txnOutput(_response: TxnResponse): Output {
    return this.unsupported();
  }

  /** Formats events. The command itself prints the line about cancellation. */
  watch(update: WatchUpdate): Buffer {
    return joined(this.watchOutput(update));
  }

  watchOutput(_update: WatchUpdate): Output {
    return this.unsupported();
  }

  /** Formats a notification that all events up to a revision have been printed. */
  watchProgress(revision: number): Buffer {
    return Buffer.from(`progress notify: ${revision}\n`);
  }

  leaseGrant(_response: LeaseGrantResponse): Buffer {
    return this.unsupported();
  }

  leaseRevoke(_id: bigint, response: LeaseRevokeResponse): Buffer {
    return this.headerOnly(response);
  }

  leaseKeepAlive(_response: LeaseKeepAliveResponse): Buffer {
    return this.unsupported();
  }

  /** @param _keys whether the attached keys were requested */
  leaseTimeToLive(_response: LeaseTimes, _keys: boolean): Buffer {
    return this.unsupported();
  }

  leaseList(_response: LeaseLeasesResponse): Buffer {
    return this.unsupported();
  }

  memberList(_response: MemberListResponse): Buffer {
    return this.unsupported();
  }

  memberAdd(_response: MemberAddResponse, _added: NewMember): Buffer {
    return this.unsupported();
  }

  memberRemove(_id: bigint, _response: MemberRemoveResponse): Buffer {
    return this.unsupported();
  }

  memberUpdate(_id: bigint, _response: MemberUpdateResponse): Buffer {
    return this.unsupported();
  }

  memberPromote(_id: bigint, _response: MemberPromoteResponse): Buffer {
    return this.unsupported();
  }

  endpointHealth(_entries: readonly EndpointHealth[]): SplitOutput {
    return this.unsupported();
  }

  endpointStatus(_entries: readonly EndpointStatus[]): Buffer {
    return this.unsupported();
  }

  endpointHashKv(_entries: readonly EndpointHashKv[]): Buffer {
    return this.unsupported();
  }

  alarm(_response: AlarmResponse): Buffer {
    return this.unsupported();
  }

  moveLeader(_leader: bigint, _target: bigint, _response: MoveLeaderResponse): Buffer {
    return this.unsupported();
  }

  downgradeValidate(_response: DowngradeResponse): Buffer {
    return this.unsupported();
  }

  downgradeEnable(_response: DowngradeResponse): Buffer {
    return this.unsupported();
  }

  downgradeCancel(_response: DowngradeResponse): Buffer {
    return this.unsupported();
  }

  authStatus(_response: AuthStatusResponse): Buffer {
    return this.unsupported();
  }

  userAdd(_user: string, response: AuthUserAddResponse): Buffer {
    return this.headerOnly(response);
  }

  userGet(_user: string, _response: AuthUserGetResponse): Buffer {
    return this.unsupported();
  }

  userList(_response: AuthUserListResponse): Buffer {
    return this.unsupported();
  }

  userDelete(_user: string, response: AuthUserDeleteResponse): Buffer {
    return this.headerOnly(response);
  }

  userChangePassword(response: AuthUserChangePasswordResponse): Buffer {
    return this.headerOnly(response);
  }

  userGrantRole(_user: string, _role: string, response: AuthUserGrantRoleResponse): Buffer {
    return this.headerOnly(response);
  }

  userRevokeRole(_user: string, _role: string, response: AuthUserRevokeRoleResponse): Buffer {
    return this.headerOnly(response);
  }

  roleAdd(_role: string, response: AuthRoleAddResponse): Buffer {
    return this.headerOnly(response);
  }

  roleGet(_role: string, _response: AuthRoleGetResponse): Buffer {
    return this.unsupported();
  }

  roleList(_response: AuthRoleListResponse): Buffer {
    return this.unsupported();
  }

  roleDelete(_role: string, response: AuthRoleDeleteResponse): Buffer {
    return this.headerOnly(response);
  }

  roleGrantPermission(_role: string, response: AuthRoleGrantPermissionResponse): Buffer {
    return this.headerOnly(response);
  }

  /** @param _range the revoked key as typed, and the range end that was sent */
  roleRevokePermission(
    _role: string,
    _range: Pick<Permission, 'key' | 'rangeEnd'>,
    response: AuthRoleRevokePermissionResponse,
  ): Buffer {
    return this.headerOnly(response);
  }

  access(_answer: AccessAnswer): Buffer {
    return this.unsupported();
  }

  snapshotStatus(_status: SnapshotSummary): Buffer {
    return this.unsupported();
  }

  fileHashKv(_hash: FileHashKv): Buffer {
    return this.unsupported();
  }

  /** Formats the responses that have nothing but a header. */
  protected headerOnly(_response: HasHeader): Buffer {
    return this.unsupported();
  }

  protected unsupported(): never {
    throw new UnsupportedFormatError(this.format);
  }
}

import type { WatchUpdate } from '../../client/watcher.js';
import * as rpc from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { MessageCodec } from '../../protocol/proto/wire/message.js';
import type { LeaseTimes } from '../../tools/read/cluster-state/cluster-state.js';
import type { Output } from './output.js';
import { type GetOptions, type HasHeader, Printer } from './printer.js';

/** Prints etcdctl's format `-w protobuf`: the server's response in its binary wire encoding. */
export class ProtobufPrinter extends Printer {
  override readonly format = 'protobuf';

  override getOutput(response: rpc.RangeResponse, options: GetOptions = {}): Output {
    // Messages that follow each other are read as one.
    const header = options.isContinued ? undefined : response.header;
    return [encode(rpc.RangeResponse, { ...response, header })];
  }

  override put(response: rpc.PutResponse): Buffer {
    return encode(rpc.PutResponse, response);
  }

  override deleteRangeOutput(response: rpc.DeleteRangeResponse): Output {
    return [encode(rpc.DeleteRangeResponse, response)];
  }

  override txnOutput(response: rpc.TxnResponse): Output {
    return [encode(rpc.TxnResponse, response)];
  }

  override watchOutput(update: WatchUpdate): Output {
    return [
      encode(
        rpc.WatchResponse,
        rpc.WatchResponse.create({
          // etcdctl's output always has a header, even if the server has sent none, so write an
          // empty one in that case.
          header: update.header ?? rpc.ResponseHeader.create(),
          events: [...update.events],
          compactRevision: update.compactRevision,
          canceled: update.canceled,
          created: update.created,
        }),
      ),
    ];
  }

  override leaseGrant(response: rpc.LeaseGrantResponse): Buffer {
    return leaseHeader(response);
  }

  protected override headerOnly(response: HasHeader): Buffer {
    // All responses that contain nothing but a header have the same encoding, so the codec of any
    // one of them will do.
    return encode(rpc.LeaseRevokeResponse, response);
  }

  override leaseKeepAlive(response: rpc.LeaseKeepAliveResponse): Buffer {
    return leaseHeader(response);
  }

  override leaseTimeToLive(response: LeaseTimes): Buffer {
    return leaseHeader(response);
  }

  override leaseList(response: rpc.LeaseLeasesResponse): Buffer {
    return leaseHeader(response);
  }

  override memberList(response: rpc.MemberListResponse): Buffer {
    return encode(rpc.MemberListResponse, response);
  }

  override memberAdd(response: rpc.MemberAddResponse): Buffer {
    return encode(rpc.MemberAddResponse, response);
  }

  override memberRemove(_id: bigint, response: rpc.MemberRemoveResponse): Buffer {
    return encode(rpc.MemberRemoveResponse, response);
  }

  override memberUpdate(_id: bigint, response: rpc.MemberUpdateResponse): Buffer {
    return encode(rpc.MemberUpdateResponse, response);
  }

  override memberPromote(_id: bigint, response: rpc.MemberPromoteResponse): Buffer {
    return encode(rpc.MemberPromoteResponse, response);
  }

  override alarm(response: rpc.AlarmResponse): Buffer {
    return encode(rpc.AlarmResponse, response);
  }

  override moveLeader(_leader: bigint, _target: bigint, response: rpc.MoveLeaderResponse): Buffer {
    return encode(rpc.MoveLeaderResponse, response);
  }

  override downgradeValidate(response: rpc.DowngradeResponse): Buffer {
    return encode(rpc.DowngradeResponse, response);
  }

  override downgradeEnable(response: rpc.DowngradeResponse): Buffer {
    return encode(rpc.DowngradeResponse, response);
  }

  override downgradeCancel(response: rpc.DowngradeResponse): Buffer {
    return encode(rpc.DowngradeResponse, response);
  }

  override authStatus(response: rpc.AuthStatusResponse): Buffer {
    return encode(rpc.AuthStatusResponse, response);
  }

  override userGet(_user: string, response: rpc.AuthUserGetResponse): Buffer {
    return encode(rpc.AuthUserGetResponse, response);
  }

  override userList(response: rpc.AuthUserListResponse): Buffer {
    return encode(rpc.AuthUserListResponse, response);
  }

  override roleGet(_role: string, response: rpc.AuthRoleGetResponse): Buffer {
    return encode(rpc.AuthRoleGetResponse, response);
  }

  override roleList(response: rpc.AuthRoleListResponse): Buffer {
    return encode(rpc.AuthRoleListResponse, response);
  }
}

function encode<Message>(codec: MessageCodec<Message>, message: Message): Buffer {
  return Buffer.from(codec.encode(message).finish());
}

/**
 * For the responses of `lease grant`, `keep-alive`, `timetolive` and `list`, etcdctl writes only
 * the header, and so does this printer. The cause is that etcd's Go client wraps these responses in
 * structs that embed the header, and so inherit its method for encoding.
 */
function leaseHeader({ header }: HasHeader): Buffer {
  return header === undefined ? Buffer.alloc(0) : encode(rpc.ResponseHeader, header);
}

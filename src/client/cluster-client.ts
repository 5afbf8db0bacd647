import type {
  MemberAddRequest,
  MemberAddResponse,
  MemberListResponse,
  MemberPromoteResponse,
  MemberRemoveResponse,
  MemberUpdateRequest,
  MemberUpdateResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { CallOptions, RpcCaller } from './caller.js';

const { cluster } = SERVICES;

/** Calls of etcdserverpb.Cluster. */
export class ClusterClient {
  readonly #caller: RpcCaller;

  constructor(caller: RpcCaller) {
    this.#caller = caller;
  }

  memberAdd(request: Partial<MemberAddRequest>, options?: CallOptions): Promise<MemberAddResponse> {
    return this.#caller.call(cluster.memberAdd, request, options);
  }

  memberRemove(id: bigint, options?: CallOptions): Promise<MemberRemoveResponse> {
    return this.#caller.call(cluster.memberRemove, { ID: id }, options);
  }

  memberUpdate(
    request: Partial<MemberUpdateRequest>,
    options?: CallOptions,
  ): Promise<MemberUpdateResponse> {
    return this.#caller.call(cluster.memberUpdate, request, options);
  }

  memberPromote(id: bigint, options?: CallOptions): Promise<MemberPromoteResponse> {
    return this.#caller.call(cluster.memberPromote, { ID: id }, options);
  }

  /** Lists the members. The leader confirms the list unless `linearizable` is false. */
  memberList(linearizable = true, options?: CallOptions): Promise<MemberListResponse> {
    return this.#caller.call(cluster.memberList, { linearizable }, options);
  }
}

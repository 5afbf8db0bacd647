import type {
  AlarmMember,
  AlarmRequest,
  AlarmResponse,
  DefragmentResponse,
  DowngradeRequest,
  DowngradeResponse,
  HashKVResponse,
  HashResponse,
  MoveLeaderResponse,
  SnapshotResponse,
  StatusResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { AlarmRequest_AlarmAction, AlarmType } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { CallOptions, RpcCaller } from './caller.js';

const { maintenance } = SERVICES;

/**
 * Calls of etcdserverpb.Maintenance. Status, hashes, snapshots and defragmentation apply to the
 * member that answers, so use a client with a single endpoint for them.
 */
export class MaintenanceClient {
  readonly #caller: RpcCaller;

  constructor(caller: RpcCaller) {
    this.#caller = caller;
  }

  status(options?: CallOptions): Promise<StatusResponse> {
    return this.#caller.call(maintenance.status, {}, options);
  }

  alarm(request: Partial<AlarmRequest>, options?: CallOptions): Promise<AlarmResponse> {
    return this.#caller.call(maintenance.alarm, request, options);
  }

  /** Lists all active alarms. */
  alarmList(options?: CallOptions): Promise<AlarmResponse> {
    const request = { action: AlarmRequest_AlarmAction.GET, alarm: AlarmType.NONE };
    return this.alarm(request, options);
  }

  /** Disarms all active alarms. The response lists them and has no header, as in etcdctl. */
  async alarmDisarmAll(options?: CallOptions): Promise<AlarmResponse> {
    const raised = await this.alarmList(options);
    const alarms: AlarmMember[] = [];
    for (const { memberID, alarm } of raised.alarms) {
      const action = AlarmRequest_AlarmAction.DEACTIVATE;
      const answer = await this.alarm({ action, memberID, alarm }, options);
      alarms.push(...answer.alarms);
    }
    return { header: undefined, alarms };
  }

  defragment(options?: CallOptions): Promise<DefragmentResponse> {
    return this.#caller.call(maintenance.defragment, {}, options);
  }

  hash(options?: CallOptions): Promise<HashResponse> {
    return this.#caller.call(maintenance.hash, {}, options);
  }

  /**
   * Returns the hash of the keys up to `revision`, or up to the current revision if `revision` is
   * 0.
   */
  hashKv(revision: number, options?: CallOptions): Promise<HashKVResponse> {
    return this.#caller.call(maintenance.hashKV, { revision }, options);
  }

  /** Streams a snapshot: the database file, followed by its SHA-256 (32 bytes). */
  snapshot(options?: CallOptions): AsyncIterableIterator<SnapshotResponse> {
    return this.#caller.serverStream(maintenance.snapshot, {}, options);
  }

  moveLeader(targetID: bigint, options?: CallOptions): Promise<MoveLeaderResponse> {
    return this.#caller.call(maintenance.moveLeader, { targetID }, options);
  }

  downgrade(request: Partial<DowngradeRequest>, options?: CallOptions): Promise<DowngradeResponse> {
    return this.#caller.call(maintenance.downgrade, request, options);
  }
}

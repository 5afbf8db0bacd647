import { isEtcdError } from '../protocol/proto/errors.js';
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

/** An alarm among the errors of a status. etcd leaves out the id 0, and varies the spaces. */
const ALARM_TEXT = /^(?:memberID:(\d+)\s+)?alarm:(NOSPACE|CORRUPT)\s*$/;

/** Returns the alarms of the whole cluster, as far as the member that has answered knows them. */
export function alarmsIn({ errors }: StatusResponse): AlarmMember[] {
  return errors.flatMap((text) => {
    const [, id = '0', name] = ALARM_TEXT.exec(text) ?? [];
    const alarm = name === 'NOSPACE' ? AlarmType.NOSPACE : AlarmType.CORRUPT;
    return name === undefined ? [] : [{ memberID: BigInt(id), alarm }];
  });
}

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
  async alarmList(options?: CallOptions): Promise<AlarmResponse> {
    const request = { action: AlarmRequest_AlarmAction.GET, alarm: AlarmType.NONE };
    const unlogged = this.#caller.isGuarded ? await this.#alarmsInStatus(options) : undefined;
    return unlogged ?? this.alarm(request, options);
  }

  /**
   * Finds the alarms without the entry that etcd adds to its WAL for a list of them. Returns
   * undefined if the user may not read the status, or if the member has no leader, and so may have
   * missed an alarm.
   */
  async #alarmsInStatus(options?: CallOptions): Promise<AlarmResponse | undefined> {
    const status = await this.status({ ...options, expected: 'any' }).catch((error: unknown) => {
      if (isEtcdError(error, 'PermissionDenied') || isEtcdError(error, 'UserEmpty')) return;
      throw error;
    });
    return status?.leader ? { header: status.header, alarms: alarmsIn(status) } : undefined;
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

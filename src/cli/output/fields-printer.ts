import { quoteGo } from '../../base/go-format.js';
import type { WatchUpdate } from '../../client/watcher.js';
import { Permission_Type } from '../../protocol/proto/gen/authpb/auth.js';
import {
  type AlarmResponse,
  AlarmType,
  type AuthRoleGetResponse,
  type AuthRoleListResponse,
  type DeleteRangeResponse,
  type LeaseGrantResponse,
  type LeaseKeepAliveResponse,
  type LeaseLeasesResponse,
  type MemberListResponse,
  type PutResponse,
  type RangeResponse,
  type ResponseHeader,
  type ResponseOp,
  type TxnResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event_EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { SnapshotSummary } from '../../tools/files/snapshots/snapshot-status.js';
import type { LeaseTimes } from '../../tools/read/cluster-state/cluster-state.js';
import { enumName, hexId, leaseId, lineOutput, lines } from './go-text.js';
import type { Output } from './output.js';
import {
  type EndpointHashKv,
  type EndpointHealth,
  type EndpointStatus,
  type FileHashKv,
  type GetOptions,
  type HasHeader,
  Printer,
  type SplitOutput,
} from './printer.js';
import { standbyText } from './standby-text.js';

/** Prints etcdctl's format `-w fields`, which has a line `"Name" : value` for each field. */
export class FieldsPrinter extends Printer {
  override readonly format = 'fields';
  readonly #hex: boolean;

  /**
   * @param hex whether ids are printed in hexadecimal (`--hex`). The leader's id in `endpoint
   *   status` stays decimal.
   */
  constructor(hex: boolean) {
    super();
    this.#hex = hex;
  }

  override getOutput(response: RangeResponse, options?: GetOptions): Output {
    return lineOutput(this.#getLines(response, options));
  }

  override put(response: PutResponse): Buffer {
    return lines(this.#putLines(response));
  }

  override deleteRangeOutput(response: DeleteRangeResponse): Output {
    return lineOutput(this.#deleteRangeLines(response));
  }

  override txnOutput(response: TxnResponse): Output {
    return lineOutput(this.#txnLines(response));
  }

  override *watchOutput(update: WatchUpdate): Output {
    yield* lineOutput(this.#headerLines(update.header));
    for (const event of update.events) {
      yield* lineOutput([
        field('Type', enumName(Event_EventType, event.type)),
        ...this.#keyValueLines('Prev', event.prevKv),
        ...this.#keyValueLines('', event.kv),
      ]);
    }
  }

  override leaseGrant(response: LeaseGrantResponse): Buffer {
    return this.#withHeader(response, [this.#leaseField(response.ID), field('TTL', response.TTL)]);
  }

  protected override headerOnly(response: HasHeader): Buffer {
    return this.#withHeader(response);
  }

  override leaseKeepAlive(response: LeaseKeepAliveResponse): Buffer {
    return this.#withHeader(response, [this.#leaseField(response.ID), field('TTL', response.TTL)]);
  }

  override leaseTimeToLive(response: LeaseTimes): Buffer {
    return this.#withHeader(response, [
      this.#leaseField(response.ID),
      field('TTL', response.TTL ?? 'unknown'),
      field('GrantedTTL', response.grantedTTL ?? 'unknown'),
      ...response.keys.map((key) => field('Key', quoteGo(key))),
    ]);
  }

  override leaseList(response: LeaseLeasesResponse): Buffer {
    return this.#withHeader(
      response,
      response.leases.map(({ ID }) => this.#leaseField(ID)),
    );
  }

  override memberList(response: MemberListResponse): Buffer {
    return this.#withHeader(
      response,
      response.members.flatMap((member) => [
        field('ID', this.#id(member.ID)),
        field('Name', quoteGo(member.name)),
        ...member.peerURLs.map((url) => field('PeerURL', quoteGo(url))),
        ...member.clientURLs.map((url) => field('ClientURL', quoteGo(url))),
        field('IsLearner', member.isLearner),
        '',
      ]),
    );
  }

  override endpointHealth(entries: readonly EndpointHealth[]): SplitOutput {
    const stdout = lines(
      entries.flatMap((entry) => [
        field('Endpoint', quoteGo(entry.endpoint)),
        field('Health', entry.health),
        field('Took', entry.took),
        field('Error', entry.error),
        '',
      ]),
    );
    return { stdout, stderr: Buffer.alloc(0) };
  }

  override endpointStatus(entries: readonly EndpointStatus[]): Buffer {
    return lines(
      entries.flatMap(({ endpoint, status }) => [
        ...this.#headerLines(status.header),
        field('Version', quoteGo(status.version)),
        field('StorageVersion', quoteGo(status.storageVersion)),
        field('DBSize', status.dbSize),
        field('DBSizeInUse', status.dbSizeInUse),
        field('DBSizeQuota', status.dbSizeQuota),
        field('Leader', status.leader),
        field('IsLearner', status.isLearner),
        field('RaftIndex', status.raftIndex),
        field('RaftAppliedIndex', status.raftAppliedIndex),
        field('Errors', `[${status.errors.join(' ')}]`),
        field('Endpoint', quoteGo(endpoint)),
        field('DowngradeTargetVersion', quoteGo(status.downgradeInfo?.targetVersion ?? '')),
        field('DowngradeEnabled', status.downgradeInfo?.enabled ?? false),
        ...(status.follow ? [field('Follow', quoteGo(standbyText(status.follow)))] : []),
        '',
      ]),
    );
  }

  override endpointHashKv(entries: readonly EndpointHashKv[]): Buffer {
    return lines(
      entries.flatMap(({ endpoint, hashKv }) => [
        ...this.#headerLines(hashKv.header),
        field('Endpoint', quoteGo(endpoint)),
        field('Hash', hashKv.hash),
        field('HashRevision', hashKv.hashRevision),
        '',
      ]),
    );
  }

  override alarm(response: AlarmResponse): Buffer {
    return this.#withHeader(
      response,
      response.alarms.flatMap(({ memberID, alarm }) => [
        field('MemberID', this.#id(memberID)),
        field('AlarmType', enumName(AlarmType, alarm)),
        '',
      ]),
    );
  }

  override roleGet(_role: string, response: AuthRoleGetResponse): Buffer {
    return this.#withHeader(
      response,
      response.perm.flatMap(({ permType, key, rangeEnd }) => [
        // etcdctl prints a second space in this line only.
        field('PermType', ` ${enumName(Permission_Type, permType)}`),
        field('Key', quoteGo(key)),
        field('RangeEnd', quoteGo(rangeEnd)),
      ]),
    );
  }

  override roleList(response: AuthRoleListResponse): Buffer {
    const roles = response.roles.map((role) => ` ${quoteGo(role)}`).join('');
    return this.#withHeader(response, [`"Roles" :${roles}`]);
  }

  override snapshotStatus(status: SnapshotSummary): Buffer {
    return lines([
      field('Hash', status.hash),
      field('Revision', status.revision),
      field('Keys', status.totalKey),
      field('Size', status.totalSize),
      ...(status.version === undefined ? [] : [field('Version', status.version)]),
    ]);
  }

  override fileHashKv(hash: FileHashKv): Buffer {
    return lines([
      field('Hash', hash.hash),
      field('Hash revision', hash.hashRevision),
      field('Compact revision', hash.compactRevision),
    ]);
  }

  *#getLines(response: RangeResponse, options: GetOptions = {}): Iterable<string> {
    if (!options.isContinued) yield* this.#headerLines(response.header);
    for (const keyValue of response.kvs) yield* this.#keyValueLines('', keyValue);
    if (options.isUnfinished) return;
    yield field('More', response.more);
    yield field('Count', response.count);
  }

  #putLines(response: PutResponse): string[] {
    return [...this.#headerLines(response.header), ...this.#keyValueLines('Prev', response.prevKv)];
  }

  *#deleteRangeLines(response: DeleteRangeResponse): Iterable<string> {
    yield* this.#headerLines(response.header);
    yield field('Deleted', response.deleted);
    for (const keyValue of response.prevKvs) yield* this.#keyValueLines('Prev', keyValue);
  }

  *#txnLines(response: TxnResponse): Iterable<string> {
    yield* this.#headerLines(response.header);
    yield field('Succeeded', response.succeeded);
    for (const operation of response.responses) yield* this.#operationLines(operation);
  }

  #operationLines({ response }: ResponseOp): Iterable<string> {
    switch (response?.$case) {
      case 'responseRange':
        return this.#getLines(response.value);
      case 'responsePut':
        return this.#putLines(response.value);
      case 'responseDeleteRange':
        return this.#deleteRangeLines(response.value);
      case 'responseTxn':
        return this.#txnLines(response.value);
      default:
        return ['"Unknown" : ""'];
    }
  }

  #withHeader(response: HasHeader, rest: readonly string[] = []): Buffer {
    return lines([...this.#headerLines(response.header), ...rest]);
  }

  /** Omits a revision of 0, as etcdctl does since 3.6. If the header is missing, prints zeros. */
  #headerLines(header: ResponseHeader | undefined): string[] {
    const revision = header?.revision ?? 0;
    return [
      field('ClusterID', this.#id(header?.clusterId ?? 0n)),
      field('MemberID', this.#id(header?.memberId ?? 0n)),
      ...(revision > 0 ? [field('Revision', revision)] : []),
      field('RaftTerm', header?.raftTerm ?? 0),
    ];
  }

  #keyValueLines(prefix: string, keyValue: KeyValue | undefined): string[] {
    if (keyValue === undefined) return [];
    const lease = this.#hex ? leaseId(keyValue.lease) : keyValue.lease;
    return [
      field(`${prefix}Key`, quoteGo(keyValue.key)),
      field(`${prefix}CreateRevision`, keyValue.createRevision),
      field(`${prefix}ModRevision`, keyValue.modRevision),
      field(`${prefix}Version`, keyValue.version),
      field(`${prefix}Value`, quoteGo(keyValue.value)),
      field(`${prefix}Lease`, lease),
    ];
  }

  #leaseField(id: bigint): string {
    return field('ID', this.#hex ? leaseId(id) : id);
  }

  #id(id: bigint): string {
    return this.#hex ? hexId(id) : id.toString();
  }
}

function field(name: string, value: string | number | bigint | boolean): string {
  return `"${name}" : ${value}`;
}

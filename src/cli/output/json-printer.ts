import type { WatchUpdate } from '../../client/watcher.js';
import type {
  AlarmResponse,
  AuthRoleGetResponse,
  AuthRoleListResponse,
  AuthStatusResponse,
  AuthUserGetResponse,
  AuthUserListResponse,
  DeleteRangeResponse,
  DowngradeResponse,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  Member,
  MemberAddResponse,
  MemberListResponse,
  PutResponse,
  RangeResponse,
  TxnResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { SnapshotSummary } from '../../tools/files/snapshots/snapshot-status.js';
import type { LeaseTimes } from '../../tools/read/cluster-state/cluster-state.js';
import { type Json, JsonObject, jsonArray, jsonBytes, jsonList, jsonParts } from './go-json.js';
import {
  addHeader,
  alarmJson,
  deleteRangeJson,
  eventJson,
  hashKvJson,
  headerJson,
  hexHeaderJson,
  hexMemberJson,
  memberJson,
  permissionJson,
  putJson,
  rangeJson,
  rangePartJson,
  ruleJson,
  statusJson,
  txnJson,
  withHeader,
} from './json-messages.js';
import { joined, type Output } from './output.js';
import type { OutputFormat } from './output-format.js';
import {
  type AccessAnswer,
  type EndpointHashKv,
  type EndpointHealth,
  type EndpointStatus,
  type FileHashKv,
  type GetOptions,
  type HasHeader,
  Printer,
  type SplitOutput,
} from './printer.js';

type MemberResponse = HasHeader & {
  readonly member?: Member | undefined;
  readonly members: readonly Member[];
};

/** Prints etcdctl's format `-w json`: one line of compact JSON per result, as Go encodes it. */
export class JsonPrinter extends Printer {
  override readonly format: OutputFormat = 'json';
  readonly #hex: boolean;

  /**
   * @param hex print the ids of `member` commands as hexadecimal strings; other ids do not change
   */
  constructor(hex: boolean) {
    super();
    this.#hex = hex;
  }

  override getOutput(response: RangeResponse, options: GetOptions = {}): Output {
    const isWhole = !options.isContinued && !options.isUnfinished;
    return isWhole ? this.lineOutput(rangeJson(response)) : rangePartJson(response, options);
  }

  override put(response: PutResponse): Buffer {
    return this.line(putJson(response));
  }

  override deleteRangeOutput(response: DeleteRangeResponse): Output {
    return this.lineOutput(deleteRangeJson(response));
  }

  override txnOutput(response: TxnResponse): Output {
    return this.lineOutput(txnJson(response));
  }

  override watchOutput(update: WatchUpdate): Output {
    const events = update.events.length === 0 ? 'null' : jsonList(update.events, eventJson);
    return this.lineOutput(
      new JsonObject()
        .raw('Header', headerJson(update.header))
        .raw('Events', events)
        .requiredNumber('CompactRevision', update.compactRevision)
        .requiredBoolean('Canceled', update.canceled)
        .requiredBoolean('Created', update.created)
        .requiredString('CancelReason', update.cancelReason),
    );
  }

  override leaseGrant(response: LeaseGrantResponse): Buffer {
    return this.line(
      addHeader(new JsonObject(), response.header)
        .requiredNumber('ID', response.ID)
        .requiredNumber('TTL', response.TTL)
        .requiredString('Error', response.error),
    );
  }

  override leaseKeepAlive(response: LeaseKeepAliveResponse): Buffer {
    return this.line(
      addHeader(new JsonObject(), response.header)
        .requiredNumber('ID', response.ID)
        .requiredNumber('TTL', response.TTL),
    );
  }

  override leaseTimeToLive(response: LeaseTimes, _keys: boolean): Buffer {
    const keys = response.keys.length === 0 ? 'null' : jsonList(response.keys, jsonBytes);
    return this.line(
      addHeader(new JsonObject(), response.header)
        .requiredNumber('id', response.ID)
        .raw('ttl', String(response.TTL))
        .raw('granted-ttl', String(response.grantedTTL))
        .raw('keys', keys),
    );
  }

  override leaseList(response: LeaseLeasesResponse): Buffer {
    const leases = jsonList(response.leases, ({ ID }) => `{"id":${ID}}`);
    return this.line(addHeader(new JsonObject(), response.header).raw('leases', leases));
  }

  override memberList(response: MemberListResponse): Buffer {
    return this.#members(response);
  }

  override memberAdd(response: MemberAddResponse): Buffer {
    return this.#members(response);
  }

  override memberRemove(_id: bigint, response: MemberResponse): Buffer {
    return this.#members(response);
  }

  override memberUpdate(_id: bigint, response: MemberResponse): Buffer {
    return this.#members(response);
  }

  override memberPromote(_id: bigint, response: MemberResponse): Buffer {
    return this.#members(response);
  }

  override endpointHealth(entries: readonly EndpointHealth[]): SplitOutput {
    const items = entries.map((entry) =>
      new JsonObject()
        .requiredString('endpoint', entry.endpoint)
        .requiredBoolean('health', entry.health)
        .requiredString('took', entry.took)
        .string('error', entry.error)
        .toString(),
    );
    return { stdout: this.line(arrayOrNull(items)), stderr: Buffer.alloc(0) };
  }

  override endpointStatus(entries: readonly EndpointStatus[]): Buffer {
    const items = entries.map(({ endpoint, status }) =>
      new JsonObject()
        .requiredString('Endpoint', endpoint)
        .raw('Status', statusJson(status))
        .toString(),
    );
    return this.line(arrayOrNull(items));
  }

  override endpointHashKv(entries: readonly EndpointHashKv[]): Buffer {
    const items = entries.map(({ endpoint, hashKv }) =>
      new JsonObject()
        .requiredString('Endpoint', endpoint)
        .raw('HashKV', hashKvJson(hashKv))
        .toString(),
    );
    return this.line(arrayOrNull(items));
  }

  override alarm(response: AlarmResponse): Buffer {
    return this.line(withHeader(response).list('alarms', response.alarms, alarmJson));
  }

  override moveLeader(_leader: bigint, _target: bigint, response: HasHeader): Buffer {
    return this.headerOnly(response);
  }

  override downgradeValidate(response: DowngradeResponse): Buffer {
    return this.#downgrade(response);
  }

  override downgradeEnable(response: DowngradeResponse): Buffer {
    return this.#downgrade(response);
  }

  override downgradeCancel(response: DowngradeResponse): Buffer {
    return this.#downgrade(response);
  }

  override authStatus(response: AuthStatusResponse): Buffer {
    return this.line(
      withHeader(response)
        .boolean('enabled', response.enabled)
        .number('authRevision', response.authRevision),
    );
  }

  override userGet(_user: string, response: AuthUserGetResponse): Buffer {
    return this.line(withHeader(response).strings('roles', response.roles));
  }

  override userList(response: AuthUserListResponse): Buffer {
    return this.line(withHeader(response).strings('users', response.users));
  }

  override roleGet(_role: string, response: AuthRoleGetResponse): Buffer {
    return this.line(withHeader(response).list('perm', response.perm, permissionJson));
  }

  override roleList(response: AuthRoleListResponse): Buffer {
    return this.line(withHeader(response).strings('roles', response.roles));
  }

  override access({ user, access, range, verdict }: AccessAnswer): Buffer {
    return this.line(
      new JsonObject()
        .requiredString('user', user)
        .requiredString('access', access)
        .bytes('key', range.key)
        .bytes('range_end', range.rangeEnd)
        .requiredBoolean('allowed', verdict.allowed)
        .requiredString('reason', verdict.reason)
        .list('rules', verdict.rules, ruleJson),
    );
  }

  override snapshotStatus(status: SnapshotSummary): Buffer {
    const { version } = status;
    const json = new JsonObject()
      .requiredNumber('hash', status.hash)
      .requiredNumber('revision', status.revision)
      .requiredNumber('totalKey', status.totalKey)
      .requiredNumber('totalSize', status.totalSize);
    return this.line(version === undefined ? json : json.requiredString('version', version));
  }

  override fileHashKv(hash: FileHashKv): Buffer {
    return this.line(
      new JsonObject()
        .requiredNumber('hash', hash.hash)
        .requiredNumber('hashRevision', hash.hashRevision)
        .requiredNumber('compactRevision', hash.compactRevision),
    );
  }

  /** Returns the line for a result that is already encoded. */
  protected line(json: Json): Buffer {
    return joined(this.lineOutput(json));
  }

  protected *lineOutput(json: Json): Output {
    yield* jsonParts(json);
    yield '\n';
  }

  protected override headerOnly(response: HasHeader): Buffer {
    return this.line(withHeader(response));
  }

  #downgrade(response: DowngradeResponse): Buffer {
    return this.line(withHeader(response).string('version', response.version));
  }

  #members(response: MemberResponse): Buffer {
    if (this.#hex) {
      return this.line(
        new JsonObject()
          .message('header', response.header, hexHeaderJson)
          .message('member', response.member, hexMemberJson)
          .raw('members', jsonArray(response.members.map(hexMemberJson))),
      );
    }
    return this.line(
      withHeader(response)
        .message('member', response.member, memberJson)
        .list('members', response.members, memberJson),
    );
  }
}

/** Encodes an empty list as `null`, as Go does for the nil slice in etcdctl. */
function arrayOrNull(items: readonly string[]): string {
  return items.length === 0 ? 'null' : jsonArray(items);
}

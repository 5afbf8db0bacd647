import { FROM_KEY_END, prefixEnd } from '../../base/key-range.js';
import type { WatchUpdate } from '../../client/watcher.js';
import { type Permission, Permission_Type } from '../../protocol/proto/gen/authpb/auth.js';
import {
  type AlarmResponse,
  AlarmType,
  type AuthRoleGetResponse,
  type AuthRoleListResponse,
  type AuthStatusResponse,
  type AuthUserGetResponse,
  type AuthUserListResponse,
  type DeleteRangeResponse,
  type DowngradeResponse,
  type LeaseGrantResponse,
  type LeaseKeepAliveResponse,
  type LeaseLeasesResponse,
  type MemberAddResponse,
  type MemberListResponse,
  type PutResponse,
  type RangeResponse,
  type ResponseOp,
  type TxnResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event_EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { SnapshotSummary } from '../../tools/files/snapshots/snapshot-status.js';
import type { LeaseTimes } from '../../tools/read/cluster-state/cluster-state.js';
import type { Reason, Rule } from './access-decision.js';
import { enumName, hexBytes, hexId, leaseId, lines, paddedHexId } from './go-text.js';
import { joined, type Output } from './output.js';
import {
  type AccessAnswer,
  type EndpointHashKv,
  type EndpointHealth,
  type EndpointStatus,
  type FileHashKv,
  type GetOptions,
  type HasHeader,
  type NewMember,
  Printer,
  type SplitOutput,
} from './printer.js';
import { rangeText } from './range-text.js';
import { hashKvRow, memberRow, snapshotRow, statusRow } from './rows.js';

const ROOT_ROLE = 'root';

type KeyRange = Pick<Permission, 'key' | 'rangeEnd'>;

/**
 * The label that `auth can-i` prints before each permission that it lists, for each reason why an
 * access is allowed or denied.
 */
const TITLES: Readonly<Record<Reason, string>> = {
  root: '',
  granted: '',
  'no-roles': '',
  'no-permissions': '',
  'other-access': 'nearest: ',
  partly: 'only a part: ',
  elsewhere: 'nearest: ',
};

type ShowKey = (key: Buffer) => Buffer;

const NEWLINE = Buffer.from('\n');

/**
 * Prints etcdctl's default format, `simple`. Scripts parse it, so the wording is exactly etcdctl's.
 * Keys and values are written unchanged, unless `hex` is set.
 */
export class SimplePrinter extends Printer {
  override readonly format = 'simple';
  readonly #hex: boolean;

  /** @param hex print keys and values as `\x66` */
  constructor(hex: boolean) {
    super();
    this.#hex = hex;
  }

  override getOutput(response: RangeResponse, options: GetOptions = {}): Output {
    return this.#keyValues(response.kvs, options.valueOnly === true);
  }

  override put(response: PutResponse): Buffer {
    return joined(['OK\n', ...this.#keyValue(response.prevKv)]);
  }

  override *deleteRangeOutput(response: DeleteRangeResponse): Output {
    yield `${response.deleted}\n`;
    yield* this.#keyValues(response.prevKvs);
  }

  override *txnOutput(response: TxnResponse): Output {
    yield response.succeeded ? 'SUCCESS\n' : 'FAILURE\n';
    for (const operation of response.responses) {
      yield NEWLINE;
      yield* this.#operation(operation);
    }
  }

  override *watchOutput(update: WatchUpdate): Output {
    for (const event of update.events) {
      yield `${enumName(Event_EventType, event.type)}\n`;
      yield* this.#keyValue(event.prevKv);
      yield* this.#keyValue(event.kv);
    }
  }

  override leaseGrant({ ID, TTL }: LeaseGrantResponse): Buffer {
    return lines([`lease ${leaseId(ID)} granted with TTL(${TTL}s)`]);
  }

  override leaseRevoke(id: bigint): Buffer {
    return lines([`lease ${leaseId(id)} revoked`]);
  }

  override leaseKeepAlive({ ID, TTL }: LeaseKeepAliveResponse): Buffer {
    return lines([
      TTL <= 0
        ? `lease ${leaseId(ID)} expired or revoked.`
        : `lease ${leaseId(ID)} keepalived with TTL(${TTL})`,
    ]);
  }

  override leaseTimeToLive(response: LeaseTimes, keys: boolean): Buffer {
    const id = leaseId(response.ID);
    if (response.grantedTTL === 0 && response.TTL === -1) {
      return lines([`lease ${id} already expired`]);
    }
    const [granted, remaining] = [response.grantedTTL, response.TTL].map((seconds) =>
      seconds === null ? 'unknown' : `${seconds}s`,
    );
    const times = `granted with TTL(${granted}), remaining(${remaining})`;
    if (!keys) return lines([`lease ${id} ${times}`]);
    const parts: Buffer[] = [Buffer.from(`lease ${id} ${times}, attached keys([`)];
    for (const [index, key] of response.keys.entries()) {
      parts.push(Buffer.from(index === 0 ? '' : ' '), key);
    }
    return Buffer.concat([...parts, Buffer.from('])\n')]);
  }

  override leaseList(response: LeaseLeasesResponse): Buffer {
    const ids = response.leases.map((lease) => leaseId(lease.ID));
    return lines([`found ${ids.length} leases`, ...ids]);
  }

  override memberList(response: MemberListResponse): Buffer {
    return lines(response.members.map((member) => memberRow(member).join(', ')));
  }

  override memberAdd(response: MemberAddResponse, added: NewMember): Buffer {
    const id = response.member?.ID ?? 0n;
    const role = response.member?.isLearner === true ? 'added as learner to' : 'added to';
    const cluster = response.members.flatMap((member) =>
      member.peerURLs.map((url) => `${member.ID === id ? added.name : member.name}=${url}`),
    );
    return lines([
      memberSentence(id, role, response),
      '',
      `ETCD_NAME="${added.name}"`,
      `ETCD_INITIAL_CLUSTER="${cluster.join(',')}"`,
      `ETCD_INITIAL_ADVERTISE_PEER_URLS="${added.peerUrls}"`,
      'ETCD_INITIAL_CLUSTER_STATE="existing"',
    ]);
  }

  override memberRemove(id: bigint, response: HasHeader): Buffer {
    return lines([memberSentence(id, 'removed from', response)]);
  }

  override memberUpdate(id: bigint, response: HasHeader): Buffer {
    return lines([memberSentence(id, 'updated in', response)]);
  }

  override memberPromote(id: bigint, response: HasHeader): Buffer {
    return lines([memberSentence(id, 'promoted in', response)]);
  }

  override endpointHealth(entries: readonly EndpointHealth[]): SplitOutput {
    const healthy = entries.filter(({ error }) => error === '');
    const ill = entries.filter(({ error }) => error !== '');
    return {
      stdout: lines(
        healthy.map(
          ({ endpoint, took }) =>
            `${endpoint} is healthy: successfully committed proposal: took = ${took}`,
        ),
      ),
      stderr: lines(
        ill.map(
          ({ endpoint, error }) => `${endpoint} is unhealthy: failed to commit proposal: ${error}`,
        ),
      ),
    };
  }

  override endpointStatus(entries: readonly EndpointStatus[]): Buffer {
    return lines(entries.map((entry) => statusRow(entry).join(', ')));
  }

  override endpointHashKv(entries: readonly EndpointHashKv[]): Buffer {
    return lines(entries.map((entry) => hashKvRow(entry).join(', ')));
  }

  /**
   * Prints lines such as `memberID:123 alarm:NOSPACE`, with one space between the fields, as
   * etcdctl does before 3.7. etcdctl 3.7 prints one space or two, depending on the build, because
   * Go's protobuf library varies its text format on purpose.
   */
  override alarm(response: AlarmResponse): Buffer {
    return lines(
      response.alarms.map(({ memberID, alarm }) => {
        const member = memberID === 0n ? [] : [`memberID:${memberID}`];
        const type = alarm === AlarmType.NONE ? [] : [`alarm:${enumName(AlarmType, alarm)}`];
        return [...member, ...type].join(' ');
      }),
    );
  }

  override moveLeader(leader: bigint, target: bigint): Buffer {
    return lines([`Leadership transferred from ${hexId(leader)} to ${hexId(target)}`]);
  }

  override downgradeValidate({ version }: DowngradeResponse): Buffer {
    return lines([`Downgrade validate success, cluster version ${version}`]);
  }

  override downgradeEnable({ version }: DowngradeResponse): Buffer {
    return lines([`Downgrade enable success, cluster version ${version}`]);
  }

  override downgradeCancel({ version }: DowngradeResponse): Buffer {
    return lines([`Downgrade cancel success, cluster version ${version}`]);
  }

  override authStatus(response: AuthStatusResponse): Buffer {
    return lines([
      `Authentication Status: ${response.enabled}`,
      `AuthRevision: ${response.authRevision}`,
    ]);
  }

  override userAdd(user: string): Buffer {
    return lines([`User ${this.name(user)} created`]);
  }

  override userGet(user: string, response: AuthUserGetResponse): Buffer {
    return lines([
      `User: ${this.name(user)}`,
      ['Roles:', ...response.roles.map(this.name)].join(' '),
    ]);
  }

  override userList(response: AuthUserListResponse): Buffer {
    return lines(response.users.map(this.name));
  }

  override userDelete(user: string): Buffer {
    return lines([`User ${this.name(user)} deleted`]);
  }

  override userChangePassword(): Buffer {
    return lines(['Password updated']);
  }

  override userGrantRole(user: string, role: string): Buffer {
    return lines([`Role ${this.name(role)} is granted to user ${this.name(user)}`]);
  }

  override userRevokeRole(user: string, role: string): Buffer {
    return lines([`Role ${this.name(role)} is revoked from user ${this.name(user)}`]);
  }

  override roleAdd(role: string): Buffer {
    return lines([`Role ${this.name(role)} created`]);
  }

  override roleGet(role: string, response: AuthRoleGetResponse): Buffer {
    return rolePermissionLines(this.name(role), response.perm, (key) => this.permissionKey(key));
  }

  override roleList(response: AuthRoleListResponse): Buffer {
    return lines(response.roles.map(this.name));
  }

  override roleDelete(role: string): Buffer {
    return lines([`Role ${this.name(role)} deleted`]);
  }

  override roleGrantPermission(role: string): Buffer {
    return lines([`Role ${this.name(role)} updated`]);
  }

  override roleRevokePermission(role: string, range: Pick<Permission, 'key' | 'rangeEnd'>): Buffer {
    return revokedPermissionText(this.name(role), range, (key) => this.permissionKey(key));
  }

  override access(answer: AccessAnswer): Buffer {
    return accessText(answer);
  }

  override snapshotStatus(status: SnapshotSummary): Buffer {
    return lines([snapshotRow(status).join(', ')]);
  }

  override fileHashKv(hash: FileHashKv): Buffer {
    return lines([`${hash.hash}, ${hash.hashRevision}, ${hash.compactRevision}`]);
  }

  #operation({ response }: ResponseOp): Output {
    switch (response?.$case) {
      case 'responseRange':
        return this.getOutput(response.value);
      case 'responsePut':
        return [this.put(response.value)];
      case 'responseDeleteRange':
        return this.deleteRangeOutput(response.value);
      case 'responseTxn':
        return this.txnOutput(response.value);
      default:
        return ['unexpected response in transaction\n'];
    }
  }

  *#keyValues(keyValues: readonly KeyValue[], valueOnly = false): Output {
    for (const { key, value } of keyValues) {
      if (!valueOnly) {
        yield this.key(key);
        yield NEWLINE;
      }
      yield this.value(key, value);
      yield NEWLINE;
    }
  }

  #keyValue(keyValue: KeyValue | undefined): Output {
    return this.#keyValues(keyValue === undefined ? [] : [keyValue]);
  }

  /** Returns the name of a user or a role as it is printed. */
  protected readonly name = (name: string): string => name;

  protected key(key: Buffer): Buffer {
    return this.#hex ? hexBytes(key) : key;
  }

  /** As in etcdctl, `--hex` does not apply to the keys of permissions. */
  protected permissionKey(key: Buffer): Buffer {
    return key;
  }

  protected value(_key: Buffer, value: Buffer): Buffer {
    return this.#hex ? hexBytes(value) : value;
  }
}

function memberSentence(id: bigint, what: string, { header }: HasHeader): string {
  return `Member ${paddedHexId(id)} ${what} cluster ${paddedHexId(header?.clusterId ?? 0n)}`;
}

/**
 * Formats the answer of `auth can-i`: `yes` or `no`, then the reason, with one line per permission.
 */
function accessText({ user, verdict }: AccessAnswer): Buffer {
  const { allowed, reason, rules } = verdict;
  return lines([
    allowed ? 'yes' : 'no',
    ...withoutRules(reason, user),
    ...rules.map((rule) => TITLES[reason] + ruleText(rule)),
  ]);
}

/** Explains the verdicts that no particular permission has decided. */
function withoutRules(reason: Reason, user: string): string[] {
  switch (reason) {
    case 'root':
      return [`user ${user} has the role root, which may do everything`];
    case 'no-roles':
      return [`user ${user} has no roles`];
    case 'no-permissions':
      return [`the roles of user ${user} have no permissions`];
    default:
      return [];
  }
}

function ruleText({ role, permission }: Rule): string {
  const type = enumName(Permission_Type, permission.permType).toLowerCase();
  return `role ${role} grants ${type} on ${rangeText(permission)}`;
}

/** Formats the permissions of a role for `role get`. */
function rolePermissionLines(
  role: string,
  permissions: readonly Permission[],
  show: ShowKey,
): Buffer {
  const { READ, WRITE, READWRITE } = Permission_Type;
  const unlimited = role === ROOT_ROLE && permissions.length === 0;
  const section = (title: string, types: readonly number[]): Buffer[] => [
    lines([title]),
    ...(unlimited
      ? [lines(['\t[, <open ended>'])]
      : permissions
          .filter((permission) => types.includes(permission.permType))
          .map((permission) => permissionLine(permission, show))),
  ];
  return Buffer.concat([
    lines([`Role ${role}`]),
    ...section('KV Read:', [READ, READWRITE]),
    ...section('KV Write:', [WRITE, READWRITE]),
  ]);
}

function permissionLine({ key, rangeEnd }: KeyRange, show: ShowKey): Buffer {
  const tab = Buffer.from('\t');
  if (rangeEnd.length === 0) return Buffer.concat([tab, show(key), Buffer.from('\n')]);
  const prefix = isPrefixRange(key, rangeEnd)
    ? [Buffer.from(' (prefix '), show(key), Buffer.from(')')]
    : [];
  return Buffer.concat([tab, interval(key, rangeEnd, show), ...prefix, Buffer.from('\n')]);
}

/** Formats an interval: `[k, e)`. For an open end etcdctl prints no closing bracket. */
function interval(key: Buffer, rangeEnd: Buffer, show: ShowKey): Buffer {
  return rangeEnd.equals(FROM_KEY_END)
    ? Buffer.concat([Buffer.from('['), show(key), Buffer.from(', <open ended>')])
    : Buffer.concat([
        Buffer.from('['),
        show(key),
        Buffer.from(', '),
        show(rangeEnd),
        Buffer.from(')'),
      ]);
}

function isPrefixRange(key: Buffer, rangeEnd: Buffer): boolean {
  return key.length > 0 && rangeEnd.equals(prefixEnd(key));
}

/** Formats the message of `role revoke-permission`. */
function revokedPermissionText(role: string, { key, rangeEnd }: KeyRange, show: ShowKey): Buffer {
  const what =
    rangeEnd.length === 0
      ? Buffer.concat([Buffer.from('key '), show(key)])
      : Buffer.concat([Buffer.from('range '), interval(key, rangeEnd, show)]);
  return Buffer.concat([
    Buffer.from('Permission of '),
    what,
    Buffer.from(` is revoked from role ${role}\n`),
  ]);
}

/**
 * Encodes etcd's messages for `-w json`, the way Go's encoding/json encodes etcd's structs in
 * etcdctl. Fields have the same names and order as in the .proto files, zero values are omitted,
 * and enums are numbers.
 */

import type { Permission } from '../../protocol/proto/gen/authpb/auth.js';
import type {
  AlarmMember,
  DeleteRangeResponse,
  DowngradeInfo,
  HashKVResponse,
  Member,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  ResponseOp,
  StatusResponse,
  TxnResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Event, KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { Rule } from './access-decision.js';
import { type Json, JsonObject, jsonBytes } from './go-json.js';
import { hexId } from './go-text.js';
import type { GetOptions } from './printer.js';
import { standbyRecord } from './standby-text.js';

/** Adds the fields of a header directly to `object`, without nesting them. */
export function addHeader(object: JsonObject, header: ResponseHeader | undefined): JsonObject {
  if (header === undefined) return object;
  return object
    .number('cluster_id', header.clusterId)
    .number('member_id', header.memberId)
    .number('revision', header.revision)
    .number('raft_term', header.raftTerm);
}

export function headerJson(header: ResponseHeader | undefined): string {
  return addHeader(new JsonObject(), header).toString();
}

/** Encodes a header for `--hex`: both ids are always present, as hexadecimal strings. */
export function hexHeaderJson(header: ResponseHeader): string {
  return new JsonObject()
    .requiredString('cluster_id', hexId(header.clusterId))
    .requiredString('member_id', hexId(header.memberId))
    .number('revision', header.revision)
    .number('raft_term', header.raftTerm)
    .toString();
}

/** Starts a response object with its header. */
export function withHeader(response: { readonly header: ResponseHeader | undefined }): JsonObject {
  return new JsonObject().message('header', response.header, headerJson);
}

/**
 * Encodes a stored key. This runs once for each key of a response, so it builds the text directly,
 * which is faster than using a {@link JsonObject}.
 */
function keyValueJson({
  key,
  createRevision,
  modRevision,
  version,
  value,
  lease,
}: KeyValue): string {
  const members: string[] = [];
  if (key.length > 0) members.push(`"key":${jsonBytes(key)}`);
  if (createRevision !== 0) members.push(`"create_revision":${createRevision}`);
  if (modRevision !== 0) members.push(`"mod_revision":${modRevision}`);
  if (version !== 0) members.push(`"version":${version}`);
  if (value.length > 0) members.push(`"value":${jsonBytes(value)}`);
  if (lease !== 0n) members.push(`"lease":${lease}`);
  // `join` would copy the value, which may be large. Concatenating strings only links them.
  return `{${members.reduce((all, member) => (all === '' ? member : `${all},${member}`), '')}}`;
}

export function eventJson(event: Event): string {
  return new JsonObject()
    .number('type', event.type)
    .message('kv', event.kv, keyValueJson)
    .message('prev_kv', event.prevKv, keyValueJson)
    .toString();
}

export function rangeJson(response: RangeResponse): JsonObject {
  return withHeader(response)
    .list('kvs', response.kvs, keyValueJson)
    .boolean('more', response.more)
    .number('count', response.count);
}

/** Yields the text of {@link rangeJson} for some keys of a response, and a newline after its last. */
export function* rangePartJson(
  { header, kvs, more, count }: RangeResponse,
  { isContinued, isUnfinished }: GetOptions,
): Generator<string> {
  let before = isContinued ? ',' : `{"header":${headerJson(header)},"kvs":[`;
  for (const keyValue of kvs) {
    yield before + keyValueJson(keyValue);
    before = ',';
  }
  if (!isUnfinished) yield `]${more ? ',"more":true' : ''},"count":${count}}\n`;
}

export function putJson(response: PutResponse): JsonObject {
  return withHeader(response).message('prev_kv', response.prevKv, keyValueJson);
}

export function deleteRangeJson(response: DeleteRangeResponse): JsonObject {
  return withHeader(response)
    .number('deleted', response.deleted)
    .list('prev_kvs', response.prevKvs, keyValueJson);
}

export function txnJson(response: TxnResponse): JsonObject {
  return withHeader(response)
    .boolean('succeeded', response.succeeded)
    .list('responses', response.responses, operationJson);
}

function operationJson({ response }: ResponseOp): JsonObject {
  return new JsonObject().raw('Response', operationBody(response));
}

function operationBody(response: ResponseOp['response']): Json {
  switch (response?.$case) {
    case 'responseRange':
      return new JsonObject().raw('response_range', rangeJson(response.value));
    case 'responsePut':
      return new JsonObject().raw('response_put', putJson(response.value));
    case 'responseDeleteRange':
      return new JsonObject().raw('response_delete_range', deleteRangeJson(response.value));
    case 'responseTxn':
      return new JsonObject().raw('response_txn', txnJson(response.value));
    default:
      return 'null';
  }
}

export function memberJson(member: Member): string {
  return memberFields(new JsonObject().number('ID', member.ID), member);
}

/** Encodes a member for `--hex`. */
export function hexMemberJson(member: Member): string {
  return memberFields(new JsonObject().requiredString('ID', hexId(member.ID)), member);
}

function memberFields(object: JsonObject, member: Member): string {
  return object
    .string('name', member.name)
    .strings('peerURLs', member.peerURLs)
    .strings('clientURLs', member.clientURLs)
    .boolean('isLearner', member.isLearner)
    .toString();
}

export function statusJson(status: StatusResponse): string {
  return withHeader(status)
    .string('version', status.version)
    .number('dbSize', status.dbSize)
    .number('leader', status.leader)
    .number('raftIndex', status.raftIndex)
    .number('raftTerm', status.raftTerm)
    .number('raftAppliedIndex', status.raftAppliedIndex)
    .strings('errors', status.errors)
    .number('dbSizeInUse', status.dbSizeInUse)
    .boolean('isLearner', status.isLearner)
    .string('storageVersion', status.storageVersion)
    .number('dbSizeQuota', status.dbSizeQuota)
    .message('downgradeInfo', status.downgradeInfo, downgradeInfoJson)
    .message('follow', status.follow, (follow) => JSON.stringify(standbyRecord(follow)))
    .toString();
}

function downgradeInfoJson(info: DowngradeInfo): string {
  return new JsonObject()
    .boolean('enabled', info.enabled)
    .string('targetVersion', info.targetVersion)
    .toString();
}

export function hashKvJson(response: HashKVResponse): string {
  return withHeader(response)
    .number('hash', response.hash)
    .number('compact_revision', response.compactRevision)
    .number('hash_revision', response.hashRevision)
    .toString();
}

export function alarmJson(alarm: AlarmMember): string {
  return new JsonObject()
    .number('memberID', alarm.memberID)
    .number('alarm', alarm.alarm)
    .toString();
}

export function permissionJson(permission: Permission): string {
  return new JsonObject()
    .number('permType', permission.permType)
    .bytes('key', permission.key)
    .bytes('range_end', permission.rangeEnd)
    .toString();
}

/** Encodes a permission and its role, for `auth can-i`, which only etcdkit has. */
export function ruleJson({ role, permission }: Rule): string {
  return new JsonObject()
    .requiredString('role', role)
    .raw('permission', permissionJson(permission))
    .toString();
}

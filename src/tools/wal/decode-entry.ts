import { DecodeError } from '../../protocol/proto/decode-error.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import {
  bytesOf,
  type DecodedMessage,
  decodeMessage,
  type FieldSchema,
  type FieldValue,
  type MessageSchema,
  messageOf,
} from '../../protocol/proto/text/message-schema.js';
import {
  CONF_CHANGE,
  DELETE_RANGE,
  INTERNAL_RAFT_REQUEST,
  PUT,
  V2_REQUEST,
} from '../../protocol/proto/text/request-schemas.js';
import { isRevisionKey, isTombstoneKey, mainRevisionOf } from '../../storage/mvcc/revision-key.js';

/*
 * Decodes what a log entry asks for (a put, a transaction, a change of members) for the commands
 * that print or search entries: `dump-logs`, `wal grep` and `wal follow`. It also has the filter
 * behind `dump-logs --entry-type`.
 */

const COPIED_CHANGE_FIELDS: readonly FieldSchema[] = [
  { name: 'revision', number: 1, type: 'int64', rule: 'single' },
  { name: 'put', number: 2, type: () => PUT, rule: 'oneof' },
  { name: 'delete_range', number: 3, type: () => DELETE_RANGE, rule: 'oneof' },
];
/**
 * A made-up message type, in which {@link withCopiedChanges} shows a change that a standby has
 * copied from its source cluster. No such message is ever stored in a log.
 */
const COPIED_CHANGE: MessageSchema = {
  fields: COPIED_CHANGE_FIELDS,
  byNumber: new Map(COPIED_CHANGE_FIELDS.map((field) => [field.number, field])),
};

/** The decoded content of a log entry. */
export type EntryContent =
  | { readonly kind: 'request'; readonly request: DecodedMessage }
  /** A request to the v2 store, without a surrounding InternalRaftRequest. */
  | { readonly kind: 'v2'; readonly request: DecodedMessage }
  | { readonly kind: 'unknown' }
  /** `change` is undefined if it cannot be decoded. */
  | { readonly kind: 'conf'; readonly change: DecodedMessage | undefined }
  /** A change of several members at once. etcd never proposes one. */
  | { readonly kind: 'conf2' };

/** What stands in place of a password or a token, as in etcd-dump-logs. */
export const REMOVED = '<value removed>';

/** The requests that may have a password, as all do in etcd 3.4, or a token, with those fields. */
const LOGIN_FIELDS: ReadonlyMap<string, readonly string[]> = new Map([
  ['authenticate', ['password', 'simple_token']],
  ['auth_user_add', ['password']],
  ['auth_user_change_password', ['password']],
]);

/**
 * Decodes the data of an entry, without its passwords and tokens. Returns `unknown` if the data has
 * no known format.
 */
export function decodeEntryContent({ type, data }: EntryFields): EntryContent {
  if (type === 1) return { kind: 'conf', change: tryDecode(CONF_CHANGE, data) };
  if (type === 2) return { kind: 'conf2' };
  const request = tryDecode(INTERNAL_RAFT_REQUEST, data);
  if (request !== undefined) return { kind: 'request', request: withoutLogin(request) };
  const stored = tryDecode(V2_REQUEST, data);
  return stored === undefined ? { kind: 'unknown' } : { kind: 'v2', request: stored };
}

/** Whether an entry is of a kind that may have a password or a token. */
export function concernsLogin(content: EntryContent): boolean {
  if (content.kind !== 'request') return false;
  return [...LOGIN_FIELDS.keys()].some((name) => content.request.values.has(name));
}

function withoutLogin(request: DecodedMessage): DecodedMessage {
  let result = request;
  for (const [name, fields] of LOGIN_FIELDS) {
    let inner = messageOf(request, name);
    if (inner === undefined) continue;
    for (const field of fields)
      if (bytesOf(inner, field).length > 0) inner = withField(inner, field, [Buffer.from(REMOVED)]);
    result = withField(result, name, [inner]);
  }
  return result;
}

function tryDecode(schema: MessageSchema, bytes: Uint8Array): DecodedMessage | undefined {
  try {
    return withCopiedChanges(decodeMessage(schema, bytes));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Maps the request type names of {@link EntryFilter} to fields of InternalRaftRequest. */
const REQUEST_FIELDS: ReadonlyMap<string, string> = new Map([
  ['IRRRange', 'range'],
  ['IRRPut', 'put'],
  ['IRRDeleteRange', 'delete_range'],
  ['IRRTxn', 'txn'],
  ['IRRCompaction', 'compaction'],
  ['IRRLeaseGrant', 'lease_grant'],
  ['IRRLeaseRevoke', 'lease_revoke'],
  ['IRRLeaseCheckpoint', 'lease_checkpoint'],
]);

/** The names that {@link entryFilter} accepts, in the same order as in etcd-dump-logs. */
export const ENTRY_TYPES: readonly string[] = [
  'ConfigChange',
  'Normal',
  'Request',
  'InternalRaftRequest',
  ...REQUEST_FIELDS.keys(),
];

export type EntryFilter = (content: EntryContent) => boolean;

/**
 * Returns a filter for entries of any of the given types. Names that are not in {@link ENTRY_TYPES}
 * match nothing.
 */
export function entryFilter(types: readonly string[]): EntryFilter {
  return (content) => types.some((type) => isOfType(content, type));
}

function isOfType(content: EntryContent, type: string): boolean {
  const { kind } = content;
  switch (type) {
    case 'ConfigChange':
      return kind === 'conf';
    case 'Normal':
      return kind === 'request' || kind === 'v2' || kind === 'unknown';
    case 'Request':
      return kind === 'v2';
    case 'InternalRaftRequest':
      return kind === 'request';
    default: {
      const field = REQUEST_FIELDS.get(type);
      if (field === undefined || kind !== 'request') return false;
      return messageOf(content.request, field) !== undefined;
    }
  }
}

/**
 * A standby (`serve --follow`) logs the changes of its source as encoded database rows, in a
 * request named `follow`. This function turns those rows into puts and deletions, so that a search
 * finds their keys and the output hides their Secrets. Any other request is returned unchanged.
 * @throws DecodeError
 */
function withCopiedChanges(request: DecodedMessage): DecodedMessage {
  const follow = messageOf(request, 'follow');
  if (follow === undefined) return request;
  const changed = (name: string, value: DecodedMessage): DecodedMessage =>
    withField(request, 'follow', [withField(follow, name, [value])]);
  // A large request is split over several entries. One chunk of it cannot be decoded by itself and
  // may contain a Secret, so its bytes (the field `piece`) are left out.
  const part = messageOf(follow, 'part');
  if (part !== undefined) return changed('part', withField(part, 'piece', []));
  const copied = messageOf(follow, 'rows');
  if (copied === undefined) return request;
  const rows = (copied.values.get('rows') ?? []) as readonly DecodedMessage[];
  return changed('rows', withField(copied, 'rows', rows.map(changeOf)));
}

function changeOf(row: DecodedMessage): DecodedMessage {
  const rowKey = bytesOf(row, 'key');
  if (!isRevisionKey(rowKey)) return row;
  const { key, value, lease } = KeyValue.decode(bytesOf(row, 'value'));
  const revision = BigInt(mainRevisionOf(rowKey));
  return isTombstoneKey(rowKey)
    ? message(COPIED_CHANGE, { revision, delete_range: message(DELETE_RANGE, { key }) })
    : message(COPIED_CHANGE, { revision, put: message(PUT, { key, value, lease }) });
}

function message(schema: MessageSchema, fields: Record<string, FieldValue>): DecodedMessage {
  const values = new Map(Object.entries(fields).map(([name, value]) => [name, [value]]));
  return { schema, values, unknown: [] };
}

/** Returns a copy of a message with other values in one field. An empty list removes the field. */
function withField(
  { schema, values, unknown }: DecodedMessage,
  name: string,
  replaced: readonly FieldValue[],
): DecodedMessage {
  const copy = new Map(values).set(name, replaced);
  if (replaced.length === 0) copy.delete(name);
  return { schema, values: copy, unknown };
}

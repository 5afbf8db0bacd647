import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import {
  bytesOf,
  type DecodedMessage,
  type FieldSchema,
  type FieldValue,
  type MessageSchema,
  messageOf,
} from '../../../protocol/proto/text/message-schema.js';
import { DELETE_RANGE, PUT } from '../../../protocol/proto/text/request-schemas.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { isRevisionKey } from '../database/keyspace.js';

const FIELDS: readonly FieldSchema[] = [
  { name: 'revision', number: 1, type: 'int64', rule: 'single' },
  { name: 'put', number: 2, type: () => PUT, rule: 'oneof' },
  { name: 'delete_range', number: 3, type: () => DELETE_RANGE, rule: 'oneof' },
];
const CHANGE: MessageSchema = {
  fields: FIELDS,
  byNumber: new Map(FIELDS.map((field) => [field.number, field])),
};

/**
 * Shows the rows that a following cluster has copied as puts and deletions, so that the tools find
 * their keys and hide their Secrets. Any other request is returned unchanged.
 * @throws DecodeError
 */
export function withCopiedChanges(request: DecodedMessage): DecodedMessage {
  const follow = messageOf(request, 'follow');
  if (follow === undefined) return request;
  const changed = (name: string, value: DecodedMessage): DecodedMessage =>
    withField(request, 'follow', [withField(follow, name, [value])]);
  // A piece of a large request cannot be decoded by itself, and may hold any value.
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
    ? message(CHANGE, { revision, delete_range: message(DELETE_RANGE, { key }) })
    : message(CHANGE, { revision, put: message(PUT, { key, value, lease }) });
}

function message(schema: MessageSchema, fields: Record<string, FieldValue>): DecodedMessage {
  const values = new Map(Object.entries(fields).map(([name, value]) => [name, [value]]));
  return { schema, values, unknown: [] };
}

function withField(
  { schema, values, unknown }: DecodedMessage,
  name: string,
  replaced: readonly FieldValue[],
): DecodedMessage {
  const copy = new Map(values).set(name, replaced);
  if (replaced.length === 0) copy.delete(name);
  return { schema, values: copy, unknown };
}

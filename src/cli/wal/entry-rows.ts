import { quoteGo } from '../../base/go-format.js';
import { parseJson } from '../../base/plain-value.js';
import type { Outcome } from '../../member/replay/outcomes/outcome.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import {
  bytesOf,
  type DecodedMessage,
  messageOf,
  numberOf,
} from '../../protocol/proto/text/message-schema.js';
import { CONF_CHANGE } from '../../protocol/proto/text/request-schemas.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { HIDDEN_ENCODING, type MarkedValue } from '../../tools/decoding/secret-value.js';
import { decodeEntryContent, type EntryContent } from '../../tools/wal/decode-entry.js';
import { shownData, withoutSecrets } from '../../tools/wal/hidden-secrets.js';
import { v2WriteOf } from '../../tools/wal/v2-requests.js';
import { JsonObject, jsonBytes } from '../output/go-json.js';
import type { Line } from './line-batch.js';
import { messageJson } from './message-json.js';
import { addProtoText, protoText } from './proto-text.js';

/*
 * Formats one log entry as a row of text or as a JSON object, for `dump-logs`, `wal grep` and `wal
 * follow`. The rows match those of etcd-dump-logs, because scripts parse them. What only etcdkit
 * knows about an entry is added in further columns.
 */

const TERM_WIDTH = 4;
const INDEX_WIDTH = 10;
const NANOS_PER_SECOND = 1_000_000_000n;

export const ROW_HEADER = `${'term'.padStart(TERM_WIDTH)}\t${'index'.padStart(INDEX_WIDTH)}\ttype\tdata`;

/** An entry, with whether its checksum was verified and what became of its request, if known. */
export interface ShownEntry extends EntryFields {
  readonly isVerified?: boolean | undefined;
  readonly outcome?: Outcome | undefined;
}

/**
 * Returns the columns that etcdkit adds to the row of an entry, each after a tab: the outcome, such
 * as `applied at revision 140`, and `not verified` if the entry may be damaged.
 */
export function marksText(entry: ShownEntry): string {
  const { isVerified, outcome } = entry;
  const mark = isVerified === false ? '\tnot verified' : '';
  if (outcome === undefined) return mark;
  const { kind, revision, changesKeys, reason, succeeded } = outcome;
  let text = kind.replace('-', ' ');
  if (revision !== undefined) text += ` at revision ${revision}`;
  if (kind === 'applied' && succeeded === false) text += ' by the failure branch';
  // Outcomes know only the keys of the v3 API.
  const isIdle =
    kind === 'unknown' && changesKeys === false && !v2WriteOf(decodeEntryContent(entry));
  const detail = reason ?? (isIdle ? 'changed no key' : '');
  return `\t${text}${detail === '' ? '' : ` (${detail.replace('etcdserver: ', '')})`}${mark}`;
}

/** Formats an entry like etcd-dump-logs 3.6. */
export function entryRow(entry: EntryFields, content: EntryContent): string {
  return rowStart(entry, content) + contentText(content);
}

/**
 * Returns the row of an entry with the columns of {@link marksText}. For a request it returns a
 * function that writes straight into the output, so that large values are copied only once.
 */
export function entryLine(entry: ShownEntry, content: EntryContent): Line {
  if (content.kind !== 'request') return entryRow(entry, content) + marksText(entry);
  return (text) => {
    text.add(rowStart(entry, content));
    addProtoText(text, content.request);
    text.add(marksText(entry));
  };
}

function rowStart({ term, index }: EntryFields, { kind }: EntryContent): string {
  const place = `${String(term).padStart(TERM_WIDTH)}\t${String(index).padStart(INDEX_WIDTH)}`;
  return `${place}\t${kind === 'conf' || kind === 'conf2' ? 'conf' : 'norm'}\t`;
}

function contentText(content: EntryContent): string {
  switch (content.kind) {
    case 'request':
      return protoText(content.request);
    case 'v2':
      return storeRequestText(content.request);
    case 'conf':
      return content.change === undefined ? '???' : changeText(content.change);
    default:
      return '???';
  }
}

/** Formats a request to the store of etcd's old v2 API. */
function storeRequestText(request: DecodedMessage): string {
  const method = bytesOf(request, 'Method').toString();
  const path = excerpt(bytesOf(request, 'Path'), 64, 64);
  switch (method) {
    case '':
      return 'noop';
    case 'SYNC':
      return `method=SYNC time="${goTime(numberOf(request, 'Time'))}"`;
    case 'QGET':
    case 'DELETE':
      return `method=${method} path=${path}`;
    default:
      return `method=${method} path=${path} val=${excerpt(bytesOf(request, 'Val'), 128, 0)}`;
  }
}

/** Shortens long text to its first and last bytes. */
function excerpt(bytes: Buffer, before: number, after: number): string {
  if (bytes.length < before + after) return quoteGo(bytes);
  const end = bytes.subarray(bytes.length - after);
  return `${quoteGo(bytes.subarray(0, before))}...${quoteGo(end)}`;
}

/**
 * Formats nanoseconds since 1970 as Go prints a time: `1970-01-01 00:00:00.000000001 +0000 UTC`.
 */
function goTime(nanoseconds: bigint): string {
  const rest = ((nanoseconds % NANOS_PER_SECOND) + NANOS_PER_SECOND) % NANOS_PER_SECOND;
  const seconds = (nanoseconds - rest) / NANOS_PER_SECOND;
  const [day, time] = new Date(Number(seconds) * 1000).toISOString().split(/T|\./);
  const digits = String(rest).padStart(9, '0').replace(/0+$/, '');
  return `${day} ${time}${digits === '' ? '' : `.${digits}`} +0000 UTC`;
}

function changeText(change: DecodedMessage): string {
  return `method=${changeMethod(change)} id=${numberOf(change, 'node_id').toString(16)}`;
}

function changeMethod(change: DecodedMessage): string {
  const type = numberOf(change, 'type');
  const names = CONF_CHANGE.fields.find(({ name }) => name === 'type')?.type;
  return (Array.isArray(names) ? names[Number(type)] : undefined) ?? String(type);
}

/**
 * Formats an entry as a JSON object, to which the output of a stream decoder can be added.
 * Kubernetes Secrets are left out, unless `options` ask for them.
 */
export function entryJson(
  entry: ShownEntry,
  content: EntryContent,
  options: DecodeOptions = {},
): JsonObject {
  const json = contentJson(entry, withoutSecrets(content, options), options);
  if (entry.isVerified === false) json.requiredBoolean('verified', false);
  if (entry.outcome === undefined) return json;
  const { kind, revision = 0, reason = '', changesKeys, succeeded } = entry.outcome;
  return json
    .requiredString('outcome', kind.replace('-', '_'))
    .number('revision', revision)
    .string('reason', reason)
    .message('changed_keys', changesKeys, String)
    .message('succeeded', succeeded, String);
}

function contentJson(
  entry: EntryFields,
  content: EntryContent,
  options: DecodeOptions,
): JsonObject {
  const { term, index } = entry;
  const json = new JsonObject()
    .requiredString('record', 'entry')
    .requiredNumber('term', term)
    .requiredNumber('index', index);
  switch (content.kind) {
    case 'request':
      return addRequest(json.requiredString('type', 'norm'), content.request);
    case 'v2':
      return json
        .requiredString('type', 'norm')
        .requiredString('kind', 'v2_request')
        .raw('request', messageJson(content.request));
    case 'conf':
      return addChange(json.requiredString('type', 'conf'), entry, content.change);
    default:
      json.requiredString('type', content.kind === 'conf2' ? 'conf' : 'norm');
      return addData(json.requiredString('kind', 'unknown'), shownData(entry.data, options));
  }
}

function addData(json: JsonObject, data: MarkedValue): JsonObject {
  if (Buffer.isBuffer(data)) return json.raw('data', jsonBytes(data));
  return json.string('data', data.placeholder).string('data_encoding', HIDDEN_ENCODING);
}

/**
 * Adds the request to `json`. The field `kind` is the name of the request, or `noop` if the message
 * contains no request.
 */
function addRequest(json: JsonObject, message: DecodedMessage): JsonObject {
  const header = messageOf(message, 'header');
  const legacyId = numberOf(message, 'ID');
  const id = legacyId === 0n && header !== undefined ? numberOf(header, 'ID') : legacyId;
  const name = message.schema.fields.find(
    (field) => field.name !== 'header' && messageOf(message, field.name) !== undefined,
  )?.name;
  json.requiredString('kind', name ?? 'noop').number('id', id);
  if (header !== undefined) {
    json.string('username', bytesOf(header, 'username').toString());
    json.number('auth_revision', numberOf(header, 'auth_revision'));
  }
  const request = name === undefined ? undefined : messageOf(message, name);
  return json.message('request', request, messageJson);
}

function addChange(
  json: JsonObject,
  entry: EntryFields,
  change: DecodedMessage | undefined,
): JsonObject {
  if (change === undefined) {
    return json.requiredString('kind', 'unknown').raw('data', jsonBytes(entry.data));
  }
  const context = bytesOf(change, 'context');
  json
    .requiredString('kind', changeMethod(change))
    .number('id', numberOf(change, 'id'))
    .requiredString('member_id', numberOf(change, 'node_id').toString(16));
  const text = contextJson(context);
  return text === undefined ? json.bytes('context_bytes', context) : json.raw('context', text);
}

/**
 * A membership change has a field `context`, in which etcd describes the member as JSON. Returns
 * that text unchanged if it is a JSON object on one line, and otherwise undefined. Parsing the text
 * and writing it again would round ids beyond 2^53.
 */
function contextJson(context: Buffer): string | undefined {
  const text = context.toString().trim();
  if (!text.startsWith('{') || /[\r\n]/.test(text)) return undefined;
  // If the context is not JSON, the caller shows the bytes.
  return parseJson(text) === undefined ? undefined : text;
}

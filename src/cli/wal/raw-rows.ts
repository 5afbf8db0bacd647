import { DecodeError } from '../../protocol/proto/decode-error.js';
import { decodeEntry } from '../../protocol/proto/hot/entry.js';
import {
  type DecodedMessage,
  decodeMessage,
  type MessageSchema,
  numberOf,
} from '../../protocol/proto/text/message-schema.js';
import {
  ENTRY,
  HARD_STATE,
  METADATA,
  SNAPSHOT,
} from '../../protocol/proto/text/request-schemas.js';
import {
  type RawKind,
  RECORD_KINDS,
  type ScannedRecord,
} from '../../storage/offline/scan-records.js';
import { concernsLogin, decodeEntryContent, REMOVED } from '../../tools/wal/decode-entry.js';
import { JsonObject, jsonBytes } from '../output/go-json.js';
import { entryJson } from './entry-rows.js';
import { messageJson } from './message-json.js';
import { protoText } from './proto-text.js';

/*
 * Formats the records of a write-ahead log for `dump-logs --raw` (`raw-dump.ts`). Unlike the normal
 * dump, which has only the entries, this shows every record as it is stored: also checksums,
 * metadata, Raft's state and snapshots.
 */

/** How `dump-logs --raw` prints one kind of record. */
interface Form {
  readonly label: string;
  readonly schema: MessageSchema;
  /** The field that `--start-index` is compared with; undefined if the record is always printed. */
  readonly indexField: string | undefined;
}

const FORMS: Readonly<Record<Exclude<RawKind, 'crc'>, Form>> = {
  metadata: { label: 'Metadata', schema: METADATA, indexField: undefined },
  entry: { label: 'Entry', schema: ENTRY, indexField: 'Index' },
  state: { label: 'HardState', schema: HARD_STATE, indexField: 'commit' },
  snapshot: { label: 'Snapshot', schema: SNAPSHOT, indexField: 'index' },
};

/**
 * Formats a record like `etcd-dump-logs -raw`. Returns undefined for records below `startIndex` and
 * for records of unknown kind. The data of an entry with a password or a token is left out.
 */
export function rawLine(record: ScannedRecord, startIndex: bigint): string | undefined {
  const { type, crc, data } = record;
  const kind = RECORD_KINDS.get(type);
  if (kind === 'crc') return `CRC: ${crc}`;
  if (kind === undefined) return undefined;
  const { label, schema, indexField } = FORMS[kind];
  const message = tryDecode(schema, data);
  if (message === undefined) return `${label}: ???`;
  if (isBelow(message, indexField, startIndex)) return undefined;
  if (kind === 'entry' && concernsLogin(decodeEntryContent(decodeEntry(data))))
    message.values.set('Data', [Buffer.from(REMOVED)]);
  return `${label}: ${protoText(message)}`;
}

/**
 * Formats a record as a JSON object, with its file and offset. Returns undefined for records below
 * `startIndex`.
 */
export function rawJson(record: ScannedRecord, startIndex: bigint): string | undefined {
  const { file, offset, crc, computedCrc, type, data } = record;
  const kind = RECORD_KINDS.get(type);
  const json = new JsonObject()
    .requiredString('record', kind ?? 'unknown')
    .requiredString('file', file.name)
    .requiredNumber('offset', offset)
    .requiredNumber('crc', crc);
  if (computedCrc !== undefined) json.requiredNumber('computed_crc', computedCrc);
  if (!record.isVerified) json.requiredBoolean('verified', false);
  if (kind === 'crc') return json.toString();
  const form = kind === undefined ? undefined : FORMS[kind];
  const message = form === undefined ? undefined : tryDecode(form.schema, data);
  if (form === undefined || message === undefined) {
    return json.requiredNumber('type', type).raw('data', jsonBytes(data)).toString();
  }
  if (isBelow(message, form.indexField, startIndex)) return undefined;
  const content = kind === 'entry' ? entryContentJson(data) : messageJson(message);
  return json.raw('content', content).toString();
}

function entryContentJson(data: Buffer): string {
  const entry = decodeEntry(data);
  // `--raw` asks for the records as they are stored.
  return entryJson(entry, decodeEntryContent(entry), { showSecrets: true }).toString();
}

function isBelow(message: DecodedMessage, field: string | undefined, startIndex: bigint): boolean {
  return field !== undefined && numberOf(message, field) < startIndex;
}

function tryDecode(schema: MessageSchema, data: Buffer): DecodedMessage | undefined {
  try {
    // `rawJson` decodes an entry once more with the server's decoder, which must accept it too.
    if (schema === ENTRY) decodeEntry(data);
    return decodeMessage(schema, data);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

import { DecodeError } from '../decode-error.js';
import {
  bytesOf,
  type DecodedMessage,
  decodeMessage,
  type FieldSchema,
  type FieldValue,
  isZero,
  type MessageSchema,
  messageOf,
  numberOf,
} from './message-schema.js';
import { quoteOctal, quoteText } from './quote.js';
import { DELETE_RANGE, INTERNAL_RAFT_REQUEST, PUT, RANGE, TXN } from './request-schemas.js';

/*
 * Formats requests for log lines like etcd 3.7: values are replaced by their sizes, and passwords
 * are left out. Unlike in etcd, tokens are left out, too.
 */

/**
 * Maximum number of fields to format in one request. Formatting this many takes a few milliseconds.
 * For a request with more fields, only its size in bytes is logged.
 */
const MAX_FIELDS = 10_000;

/** Formats a RangeRequest: `key:"a" range_end:"b" limit:5`. */
export const rangeText = formatter(RANGE, messageText);
/** Formats a PutRequest: `key:"a" value_size:5 `. */
export const putText = formatter(PUT, writtenText);
/** Formats a DeleteRangeRequest. */
export const deleteText = formatter(DELETE_RANGE, messageText);
/** Formats a TxnRequest: `compare:<...> success:<...> failure:<...>`. */
export const txnText = formatter(TXN, transactionText);
/** Formats the content of a log entry: `header:<ID:7> put:<...>`. */
export const entryText = formatter(INTERNAL_RAFT_REQUEST, requestText);

function formatter(
  schema: MessageSchema,
  format: (message: DecodedMessage) => string,
): (bytes: Uint8Array) => string {
  return (bytes) => {
    try {
      return format(decodeMessage(schema, bytes, MAX_FIELDS));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return `size:${bytes.length}`;
    }
  };
}

function messageText(message: DecodedMessage): string {
  const fields: string[] = [];
  for (const field of message.schema.fields) {
    for (const value of message.values.get(field.name) ?? []) {
      if (field.rule === 'single' && isZero(value)) continue;
      fields.push(`${field.name}:${valueText(field, value)}`);
    }
  }
  return fields.join(' ');
}

function valueText({ type }: FieldSchema, value: FieldValue): string {
  if (Buffer.isBuffer(value)) return quoteText(value);
  if (typeof value === 'object') return `{${messageText(value)}}`;
  if (typeof value === 'bigint' && Array.isArray(type)) return type[Number(value)] ?? `${value}`;
  return String(value);
}

/**
 * Formats a put or a value comparison, with `value_size` in place of `value`. Each field is
 * followed by a space, including the last one.
 */
function writtenText(message: DecodedMessage): string {
  let text = '';
  for (const field of message.schema.fields) {
    const value = message.values.get(field.name)?.[0];
    if (value === undefined || isZero(value)) continue;
    if (field.name === 'value') text += `value_size:${(value as Buffer).length} `;
    else text += `${field.name}:${writtenValue(field, value)} `;
  }
  return text;
}

function writtenValue(field: FieldSchema, value: FieldValue): string {
  return Buffer.isBuffer(value) ? quoteOctal(value) : valueText(field, value);
}

function transactionText(message: DecodedMessage): string {
  const texts = (name: string, format: (inner: DecodedMessage) => string): string =>
    (message.values.get(name) ?? []).map((value) => format(value as DecodedMessage)).join(' ');
  const compare = texts('compare', compareText);
  const success = texts('success', operationText);
  const failure = texts('failure', operationText);
  return `compare:<${compare}> success:<${success}> failure:<${failure}>`;
}

function compareText(compare: DecodedMessage): string {
  return compare.values.has('value') ? writtenText(compare) : messageText(compare);
}

function operationText(operation: DecodedMessage): string {
  const put = messageOf(operation, 'request_put');
  if (put !== undefined) return `request_put:<${writtenText(put)}>`;
  const txn = messageOf(operation, 'request_txn');
  if (txn !== undefined) return `request_txn:<${transactionText(txn)}>`;
  return messageText(operation);
}

/**
 * Formatters for requests that are logged with only some of their fields. All other requests are
 * logged in full.
 */
const SHORTENED: Readonly<Record<string, (request: DecodedMessage) => string>> = {
  put: writtenText,
  txn: transactionText,
  lease_grant: (grant) => `ttl:${numberOf(grant, 'TTL')}-second id:${leaseText(grant)}`,
  lease_revoke: (revocation) => `id:${leaseText(revocation)}`,
  authenticate: nameText,
  auth_user_add: nameText,
  auth_user_change_password: nameText,
  // Only the kind of request, because its fields hold values and password hashes.
  follow: ({ values }) => [...values.keys()].join(' '),
};

function requestText(request: DecodedMessage): string {
  for (const [name, format] of Object.entries(SHORTENED)) {
    const found = messageOf(request, name);
    if (found === undefined) continue;
    const header = messageOf(request, 'header');
    return `header:<${header === undefined ? '' : messageText(header)}> ${name}:<${format(found)}>`;
  }
  return messageText(request);
}

function leaseText(message: DecodedMessage): string {
  return numberOf(message, 'ID').toString(16).padStart(16, '0');
}

function nameText(message: DecodedMessage): string {
  return `name:${bytesOf(message, 'name').toString()}`;
}

import { asBuffer } from '../../base/bytes.js';
import {
  bytesOf,
  type DecodedMessage,
  type FieldSchema,
  type FieldValue,
  messageOf,
} from '../../protocol/proto/text/message-schema.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import {
  HIDDEN_ENCODING,
  type MarkedValue,
  SecretValue,
  shownBytes,
} from '../decoding/secret-value.js';
import { type EntryContent, REMOVED } from './decode-entry.js';

/*
 * Takes Kubernetes Secrets out of a logged request before it is printed: those that it stores, and
 * those that it compares with, at any depth of a transaction. The hashes of passwords are
 * hidden by the same flag.
 */

/** The fields that hold a value, each with the field that has its key. `Path` is of the v2 API. */
const KEY_FIELDS: ReadonlyMap<string, string> = new Map([
  ['value', 'key'],
  ['Val', 'Path'],
  ['PrevValue', 'Path'],
]);

const HASH_FIELD = 'hashedPassword';
const REQUESTS_WITH_HASH = ['auth_user_add', 'auth_user_change_password'];

/** Returns a request in which each Secret is replaced by its size, and marked as hidden. */
export function withoutSecrets(content: EntryContent, options: DecodeOptions): EntryContent {
  if (options.showSecrets === true || !('request' in content)) return content;
  const shown = withValues(content.request, (key, value) => shownBytes(key, value, options));
  const request = withoutHash(shown, options);
  return request === content.request ? content : { ...content, request };
}

export function withoutHash(request: DecodedMessage, options: DecodeOptions): DecodedMessage {
  for (const name of options.showSecrets === true ? [] : REQUESTS_WITH_HASH) {
    const user = messageOf(request, name);
    if (user !== undefined && bytesOf(user, HASH_FIELD).length > 0)
      return withField(request, name, [withField(user, HASH_FIELD, [Buffer.from(REMOVED)])]);
  }
  return request;
}

/** Returns the data of an entry that cannot be decoded. It is marked if it may have a Secret. */
export function shownData(data: Uint8Array, { showSecrets }: DecodeOptions): MarkedValue {
  const bytes = asBuffer(data);
  const isSuspect = bytes.includes('secrets/') || bytes.includes('Secret');
  return isSuspect && showSecrets !== true ? new SecretValue(bytes) : bytes;
}

/**
 * Passes each value of a request through `replace`. Only the messages in which that changes
 * something are copied.
 * @param replace is told whether the value is stored by a put, or is only compared
 */
export function withValues(
  message: DecodedMessage,
  replace: (key: Buffer, value: Buffer, isPut: boolean) => MarkedValue,
  isPut = false,
): DecodedMessage {
  let result = message;
  for (const [name, values] of message.values) {
    const [first] = values;
    if (typeof first !== 'object') continue;
    if (Buffer.isBuffer(first)) {
      const keyField = KEY_FIELDS.get(name);
      const value = keyField ? replace(bytesOf(message, keyField), first, isPut) : first;
      if (value instanceof SecretValue) result = withHidden(result, name, value);
      else if (value !== first) result = withField(result, name, [value]);
      continue;
    }
    const isOfPut = name === 'put' || name === 'request_put';
    const inner = values.map((each) => withValues(each as DecodedMessage, replace, isOfPut));
    if (inner.some((each, at) => each !== values[at])) result = withField(result, name, inner);
  }
  return result;
}

/** Turns a field into text, and adds `<name>_encoding` after it, as in the records of keys. */
function withHidden(message: DecodedMessage, name: string, value: SecretValue): DecodedMessage {
  const mark: FieldSchema = { name: `${name}_encoding`, number: 0, type: 'string', rule: 'single' };
  const fields = message.schema.fields.flatMap((field): FieldSchema[] =>
    field.name === name ? [{ ...field, type: 'string' }, mark] : [field],
  );
  const values = new Map(message.values)
    .set(name, [Buffer.from(value.placeholder)])
    .set(mark.name, [Buffer.from(HIDDEN_ENCODING)]);
  return { ...message, schema: { ...message.schema, fields }, values };
}

function withField(
  message: DecodedMessage,
  name: string,
  values: readonly FieldValue[],
): DecodedMessage {
  return { ...message, values: new Map(message.values).set(name, values) };
}

import { asBuffer } from '../base/bytes.js';
import { prefixRange as rangeOfPrefix } from '../base/key-range.js';

/** The accepted forms of a key or value. Text is encoded as UTF-8. */
export type BytesInput = string | Uint8Array;

/** The fields of a request. A bytes field also accepts a string. */
export type TextFields<Message> = Partial<{
  [Field in keyof Message]: Message[Field] extends Buffer ? BytesInput : Message[Field];
}>;

/** @throws TypeError if an untyped caller passes neither a string nor bytes */
export function bytesOf(input: BytesInput): Buffer {
  if (typeof input === 'string') return Buffer.from(input);
  if (ArrayBuffer.isView(input)) return asBuffer(input);
  throw new TypeError(`keys and values must be text or bytes, not ${typeof input}`);
}

/** Returns the request unchanged. `BinaryWriter` encodes the text in its fields. */
export function requestOf<Message>(request: TextFields<Message>): Partial<Message> {
  return request as Partial<Message>;
}

/** Returns the fields of a request that select all keys with a prefix. */
export function prefixRange(prefix: BytesInput): ReturnType<typeof rangeOfPrefix> {
  return rangeOfPrefix(bytesOf(prefix));
}

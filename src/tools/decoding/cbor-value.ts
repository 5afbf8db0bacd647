import { decode, type TagDecoder } from 'cborg';
import { asBuffer } from '../../base/bytes.js';
import {
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainObject,
} from '../../base/plain-value.js';

/*
 * Reads the Kubernetes objects that an API server has stored as CBOR, the binary alternative to
 * JSON that it can use for custom resources. `decode-value.ts` calls this for values with CBOR's
 * first bytes.
 */

/** The first bytes of a value that is stored as CBOR: the tag for "self-described CBOR". */
export const CBOR_MAGIC: Buffer = Buffer.from([0xd9, 0xd9, 0xf7]);

/** Maximum nesting depth of an object. */
const MAX_DEPTH = 500;

/**
 * The CBOR tags that Kubernetes uses. It writes text as untagged byte strings, and marks binary
 * data with tag 22, which means "base64 in JSON". Tag 55799 is {@link CBOR_MAGIC}.
 */
const TAGS: Record<number, TagDecoder> = {
  22: (content) => {
    const bytes: unknown = content();
    return bytes instanceof Uint8Array ? asBuffer(bytes).toString('base64') : bytes;
  },
  55799: (content) => content(),
};

/** Returns the JSON form of a CBOR map, or undefined if the bytes are anything else or damaged. */
export function readCbor(bytes: Buffer): PlainObject | undefined {
  try {
    const value = plainValue(decode(bytes, { useMaps: true, tags: TAGS }), MAX_DEPTH);
    return isPlainObject(value) ? value : undefined;
  } catch {
    // The library's errors have no class to test for, and their messages may quote a Secret.
    return undefined;
  }
}

/** @throws RangeError */
function plainValue(value: unknown, depth: number): PlainValue {
  if (depth === 0) throw new RangeError('the value is nested too deeply');
  if (value instanceof Uint8Array) return asBuffer(value).toString();
  if (Array.isArray(value)) return value.map((item) => plainValue(item, depth - 1));
  if (value instanceof Map) {
    return plainObject(
      [...value].map(([name, member]) => [
        String(plainValue(name, 1)),
        plainValue(member, depth - 1),
      ]),
    );
  }
  switch (typeof value) {
    case 'string':
    case 'number':
    case 'bigint':
    case 'boolean':
      return value;
    default:
      return null;
  }
}

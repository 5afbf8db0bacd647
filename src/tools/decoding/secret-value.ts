import { plainObject } from '../../base/plain-value.js';
import { Secret } from '../../base/secret.js';
import { unescapedText } from '../../base/shown-key.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import {
  type DecodedValue,
  type DecodeOptions,
  decodeValue,
  isSecret,
  isSecretKey,
} from './decode-value.js';
import { encryptionOf } from './encrypted-value.js';

/*
 * Keeps the stored bytes of Kubernetes Secrets out of reports. What `diff`, `history`, `grep` and
 * the readable lines of a WAL hand to their printers is *marked*: the value of a Secret is no Buffer
 * there, so code that would print it does not compile. A printer gets what it may show from
 * `shownContent` or `shownBytes`. These two also take bytes that nobody has marked.
 *
 * An encrypted value is not marked, because its bytes tell nothing. Its plain text never leaves
 * `decodeValue`, which hides it if it is a Secret.
 */

/** The `value_encoding` of a record whose value is left out. No release can decode it. */
export const HIDDEN_ENCODING = 'hidden';

/** Where kubeadm, k3s and OpenShift keep Secrets. Whatever is there counts as one. */
const IN_KNOWN_REGISTRY = /\/(?:registry|kubernetes\.io)\/secrets\/[^/]+\/[^/]+$/;
const KIND = Buffer.from('Secret');
/** The kind as protobuf, JSON and CBOR write it, by the first byte of an object in that format. */
const STORED_KINDS: ReadonlyMap<number | undefined, readonly Buffer[]> = new Map([
  [0x6b, [Buffer.from('\x12\x06Secret')]],
  [0x7b, [Buffer.from('"Secret"')]],
  [0xd9, [Buffer.from('\x46Secret'), Buffer.from('\x66Secret')]],
]);
/** How a value begins whose first sector a disk has lost. */
const ZEROS = Buffer.alloc(8);

const UNREADABLE: DecodedValue = {
  storage: 'protobuf',
  apiVersion: '',
  kind: 'Secret',
  object: plainObject([]),
  damage: 'it cannot be read, and is hidden because its key is that of a Secret',
};

/** The stored bytes of a Secret. */
export class SecretValue extends Secret<Buffer> {
  readonly length: number;

  constructor(bytes: Buffer) {
    super(bytes);
    this.length = bytes.length;
  }

  /** What a report shows in its place. */
  get placeholder(): string {
    return `<hidden, ${this.length} bytes>`;
  }
}

export type MarkedValue = Buffer | SecretValue;

export interface MarkedKeyValue extends Omit<KeyValue, 'value'> {
  readonly value: MarkedValue;
}

/** A change or a difference whose values are marked. */
export type Marked<T> = {
  [Field in keyof T]: T[Field] extends KeyValue
    ? MarkedKeyValue
    : T[Field] extends KeyValue | undefined
      ? MarkedKeyValue | undefined
      : T[Field];
};

export function markedValue(key: Uint8Array, value: MarkedValue): MarkedValue {
  return value instanceof SecretValue || !holdsSecret(key, value) ? value : new SecretValue(value);
}

export function marked(keyValue: KeyValue): MarkedKeyValue {
  const value = markedValue(keyValue.key, keyValue.value);
  return value === keyValue.value ? keyValue : { ...keyValue, value };
}

/** Takes the mark off, for code that prints nothing, such as the exported tools. */
export function revealed(keyValue: MarkedKeyValue): KeyValue {
  return { ...keyValue, value: bytesIn(keyValue.value) };
}

export function areSameBytes(a: MarkedValue, b: MarkedValue): boolean {
  return bytesIn(a).equals(bytesIn(b));
}

/** Returns the bytes of a value if they may be printed, and otherwise only their mark. */
export function shownBytes(
  key: Uint8Array,
  value: MarkedValue,
  { showSecrets }: DecodeOptions,
): MarkedValue {
  return showSecrets === true ? bytesIn(value) : markedValue(key, value);
}

/**
 * Returns what may be printed of a value: a Kubernetes object, in which the contents of a Secret are
 * hidden, or else bytes that are no Secret.
 */
export function shownContent(
  key: Uint8Array,
  value: MarkedValue,
  options: DecodeOptions = {},
): DecodedValue | Buffer {
  const bytes = bytesIn(value);
  const decoded = decodeValue(key, bytes, options);
  if (decoded !== undefined) return decoded;
  return options.showSecrets !== true && isUnreadableSecret(key, bytes) ? UNREADABLE : bytes;
}

/** Like {@link shownContent}, but returns undefined for a value that is no Kubernetes object. */
export function shownObject(
  key: Uint8Array,
  value: MarkedValue,
  options?: DecodeOptions,
): DecodedValue | undefined {
  const content = shownContent(key, value, options);
  return Buffer.isBuffer(content) ? undefined : content;
}

/** Returns a value as text, which is not yet escaped. Undefined if it is binary, or is marked. */
export function textOf(value: MarkedValue): string | undefined {
  return value instanceof SecretValue ? undefined : unescapedText(value);
}

function bytesIn(value: MarkedValue): Buffer {
  return value instanceof SecretValue ? value.reveal() : value;
}

/** Decodes only the few values whose key or bytes suggest a Secret, because decoding is slow. */
function holdsSecret(key: Uint8Array, value: Buffer): boolean {
  const isSuspect =
    isSecretKey(key) || STORED_KINDS.get(value[0])?.some((kind) => value.includes(kind));
  if (!isSuspect || encryptionOf(value) !== undefined) return false;
  const decoded = decodeValue(key, value, { showSecrets: true });
  return decoded === undefined ? isUnreadableSecret(key, value) : isSecret(key, decoded);
}

/**
 * Whether a value that is no object may be a Secret whose beginning is damaged. The key alone does
 * not decide that, because other programs have keys such as `/app/secrets/prod/db` too.
 */
function isUnreadableSecret(key: Uint8Array, value: Buffer): boolean {
  if (value.length === 0 || !isSecretKey(key)) return false;
  return (
    IN_KNOWN_REGISTRY.test(Buffer.from(key).toString('latin1')) ||
    (value.includes(KIND) && value.includes('v1')) ||
    value.subarray(0, ZEROS.length).equals(ZEROS)
  );
}

import { asBuffer, startsWith } from '../../base/bytes.js';
import { readJson } from '../../base/json-value.js';
import { isPlainObject, type PlainObject, plainObject } from '../../base/plain-value.js';
import { Secret } from '../../base/secret.js';
import { CBOR_MAGIC, readCbor } from './cbor-value.js';
import {
  type DecryptionKeys,
  type Encryption,
  encryptionOf,
  lackOfKeys,
} from './encrypted-value.js';
import { typeOfKind } from './schema.js';
import { hasMisplacedFields, openText, withoutContents } from './secrets.js';
import { typedMessage } from './typed-message.js';
import { untypedMessage } from './untyped-message.js';
import { Damage, lastBytes, readFields } from './wire-fields.js';

/** The first bytes of a value that is stored as protobuf. */
export const PROTOBUF_MAGIC: Buffer = Buffer.from('k8s\0');
const OPENING_BRACE = 0x7b;
/**
 * The bytes with which an object can begin. Testing them rules out most other values cheaply.
 * Encrypted values (`k8s:enc:`) need no entry, because they also begin with `k`.
 */
const FIRST_BYTES = [PROTOBUF_MAGIC[0], CBOR_MAGIC[0], OPENING_BRACE];
/** The end of the keys under which Kubernetes stores Secrets: `secrets/NAMESPACE/NAME`. */
const SECRET_KEY = /(^|\/)secrets\/[^/]+\/[^/]+$/;
const SECRETS_DIRECTORY = Buffer.from('secrets/');

export interface DecodeOptions {
  /** Include the contents of Secrets. By default only their sizes are shown. */
  readonly showSecrets?: boolean | undefined;
  /**
   * An earlier value of the key, for a diff. The contents of a Secret are hidden, so those that
   * differ from the earlier value are marked: `<hidden, 12 bytes, changed>`.
   */
  readonly earlier?: Buffer | Secret<Buffer> | undefined;
  /** The keys of the API server's EncryptionConfiguration. */
  readonly decryption?: DecryptionKeys | undefined;
  /**
   * If set, this is called for each protobuf field that the schema lacks, and the field is left
   * out. Otherwise such a field is shown under its number.
   */
  readonly onUnknownField?: ((field: string) => void) | undefined;
}

/** A value that Kubernetes stored. */
export interface DecodedValue {
  /** The format in which the value is stored; `encrypted` only if it was not decrypted. */
  readonly storage: 'protobuf' | 'json' | 'cbor' | 'encrypted';
  /** Empty if the value is encrypted, or damaged before this field. */
  readonly apiVersion: string;
  /** Empty in the same cases as `apiVersion`. */
  readonly kind: string;
  /**
   * The decoded object in its JSON form. If a type is unknown, its field numbers serve as names.
   * For an encrypted value, the object contains the provider, its version and the name of the
   * encryption key.
   */
  readonly object: PlainObject;
  /** What is wrong with a damaged value, and where: `truncated field at byte 120`. */
  readonly damage?: string | undefined;
  /** Set for a Secret in which damage has put one field in the place of another. */
  readonly isScrambled?: true;
  /** How the value is encrypted, whether or not it was decrypted. */
  readonly encryption?: Encryption | undefined;
  /** Why an encrypted value was not decrypted. Names from the value are escaped. */
  readonly notDecrypted?: string | undefined;
}

/**
 * Decodes a value that a Kubernetes API server stored: a built-in type, a custom resource or an
 * encrypted value. Damaged values are decoded as far as possible. Returns undefined for all other
 * values. Code that prints a value calls `shownContent`, which also hides a Secret that cannot be
 * decoded.
 * @param key the value's key, used to recognize a Secret whose kind cannot be read
 */
export function decodeValue(
  key: Uint8Array,
  value: Buffer,
  options: DecodeOptions = {},
): DecodedValue | undefined {
  if (!FIRST_BYTES.includes(value[0])) return undefined;
  const hasSecretKey = isSecretKey(key);
  const encryption = encryptionOf(value);
  const decoded =
    encryption === undefined
      ? decode(value, hasSecretKey, options)
      : decodeEncrypted(key, value, encryption, options, hasSecretKey);
  if (decoded === undefined || options.showSecrets === true) return decoded;
  if (!isSecret(key, decoded)) return decoded;
  const before = options.earlier instanceof Secret ? options.earlier.reveal() : options.earlier;
  const earlier = before && decodeValue(key, before, { ...options, showSecrets: true });
  return {
    ...decoded,
    apiVersion: openText(decoded.apiVersion),
    kind: openText(decoded.kind),
    object: withoutContents(decoded.object, earlier?.object, decoded.isScrambled),
  };
}

/** Whether the contents of a value are hidden without `showSecrets`. */
export function isSecret(key: Uint8Array, { kind, storage }: DecodedValue): boolean {
  return storage !== 'encrypted' && (kind === 'Secret' || isSecretKey(key));
}

export function isSecretKey(key: Uint8Array): boolean {
  const bytes = asBuffer(key);
  return bytes.includes(SECRETS_DIRECTORY) && SECRET_KEY.test(bytes.toString('latin1'));
}

function decode(
  value: Buffer,
  hasSecretKey: boolean,
  options: DecodeOptions,
): DecodedValue | undefined {
  if (startsWith(value, PROTOBUF_MAGIC)) return decodeEnvelope(value, options);
  if (startsWith(value, CBOR_MAGIC)) return decodeCbor(value, hasSecretKey);
  return value[0] === OPENING_BRACE ? decodeJson(value, hasSecretKey) : undefined;
}

/** Decodes `runtime.Unknown`, the message that wraps every object that is stored as protobuf. */
function decodeEnvelope(value: Buffer, { onUnknownField }: DecodeOptions): DecodedValue {
  const damage = new Damage(value);
  const envelope = readFields(value.subarray(PROTOBUF_MAGIC.length), damage);
  const meta = readFields(lastBytes(envelope.get(1)), damage);
  const apiVersion = lastBytes(meta.get(1)).toString();
  const kind = lastBytes(meta.get(2)).toString();
  const raw = lastBytes(envelope.get(2));
  if (lastBytes(envelope.get(4)).toString() === 'application/json') {
    const json = decodeJson(raw);
    if (json !== undefined) return json;
  }
  const type = typeOfKind(apiVersion, kind);
  const content =
    type === undefined
      ? untypedMessage(raw, damage)
      : typedMessage(type, raw, { damage, onUnknownField });
  const object = plainObject([
    ['kind', kind],
    ['apiVersion', apiVersion],
    ...Object.entries(content),
  ]);
  const decoded = { storage: 'protobuf', apiVersion, kind, object, damage: damage.text } as const;
  const isScrambled = kind === 'Secret' && type !== undefined && hasMisplacedFields(raw);
  return isScrambled ? { ...decoded, isScrambled } : decoded;
}

/**
 * Decodes JSON as a Kubernetes object if it has `apiVersion` and `kind`. A damaged Secret is
 * accepted without these fields, so that its contents stay hidden.
 */
function decodeJson(value: Buffer, hasSecretKey = false): DecodedValue | undefined {
  const text = value.toString();
  const { value: object, fault } = readJson(text) ?? {};
  if (!isPlainObject(object)) return undefined;
  const { apiVersion = '', kind = '' } = object;
  if (typeof apiVersion !== 'string' || typeof kind !== 'string') return undefined;
  const isNamed = apiVersion !== '' && kind !== '';
  if (!isNamed && !(hasSecretKey && fault !== undefined)) return undefined;
  const damage =
    fault === undefined
      ? undefined
      : `${fault.reason} at byte ${Buffer.byteLength(text.slice(0, fault.end))}`;
  return { storage: 'json', apiVersion, kind, object, damage };
}

/**
 * Other programs write CBOR, too. A value that cannot be read is therefore taken for an object only
 * if it may be a Secret, whose contents must stay hidden.
 */
function decodeCbor(value: Buffer, hasSecretKey: boolean): DecodedValue | undefined {
  const object = readCbor(value);
  const { apiVersion, kind } = object ?? {};
  if (object !== undefined && typeof apiVersion === 'string' && typeof kind === 'string') {
    return { storage: 'cbor', apiVersion, kind, object };
  }
  if (!hasSecretKey || object !== undefined) return undefined;
  const damage = 'the CBOR cannot be read';
  return { storage: 'cbor', apiVersion: '', kind: '', object: plainObject([]), damage };
}

function decodeEncrypted(
  key: Uint8Array,
  value: Buffer,
  encryption: Encryption,
  options: DecodeOptions,
  hasSecretKey: boolean,
): DecodedValue {
  const result = options.decryption?.decrypt(key, value, (plain) =>
    decode(plain, hasSecretKey, options),
  );
  if (typeof result === 'object') return { ...result, encryption };
  const object = plainObject([['encrypted', plainObject(Object.entries(encryption))]]);
  const notDecrypted = result ?? lackOfKeys(encryption);
  return { storage: 'encrypted', apiVersion: '', kind: '', object, encryption, notDecrypted };
}

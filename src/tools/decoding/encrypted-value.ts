import { shownKey } from '../../base/shown-key.js';
import { Damage, readFields } from './wire-fields.js';

/*
 * Recognizes the values that an API server has encrypted at rest, by a prefix such as
 * `k8s:enc:aescbc:v1:key1:`, and describes which key they need. The ciphers are in
 * `decryption-keys.ts`, which is loaded only if the user supplies keys.
 */

export const ENCRYPTION_MAGIC: Buffer = Buffer.from('k8s:enc:');
/**
 * Matches the prefix of an encrypted value, `k8s:enc:PROVIDER:VERSION:KEY:`, as far as it may reach.
 * The name of a key may have colons, and the encrypted bytes after it may begin like a text.
 */
const ENCRYPTED = /^k8s:enc:([^:]*):([^:]*):([^:]*(?::[ -9;-~]*(?=:))*)/;
/** k3s and RKE2 name a key after the time, as in `aescbckey-2027-01-10T07:05:11+01:00`. */
const ENDS_WITH_TIME = /T\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)$/;
const AES_BLOCK_BYTES = 16;
/** Maximum length of the prefix of an encrypted value. */
const MAX_ENCRYPTION_PREFIX = 1_024;
/** The number of the field `keyID` in the message that KMS v2 stores. */
const KMS_KEY_ID = 2;

/** What an encrypted value tells about its encryption. */
export interface Encryption {
  readonly provider: string;
  readonly version: string;
  /** The name of the key, or of the KMS plugin. */
  readonly key: string;
  /** Only with KMS v2: the id of the key in the key management service. */
  readonly keyID?: string;
}

/** The keys of an API server's EncryptionConfiguration. */
export interface DecryptionKeys {
  /**
   * Decrypts a value and returns what `read` makes of the plain text, or else the reason why the
   * value cannot be decrypted.
   * @param key the value's key, which `aesgcm` authenticates
   * @param read parses the plain text, and returns undefined if that is no object. `aescbc` has no
   *   checksum, so this is the only reliable sign of a wrong key. `read` also gets `encrypt`, which
   *   encrypts another value for the same etcd key with the same provider and secret.
   */
  decrypt<T extends object>(
    key: Uint8Array,
    value: Buffer,
    read: (plain: Buffer, encrypt: (plain: Buffer) => Buffer) => T | undefined,
  ): T | string;
  /** Describes the first value for which the keys were missing or wrong, if there was one. */
  readonly firstFailure: string | undefined;
}

/** Returns undefined if a value is not encrypted. */
export function encryptionOf(value: Buffer): Encryption | undefined {
  if (!value.subarray(0, ENCRYPTION_MAGIC.length).equals(ENCRYPTION_MAGIC)) return undefined;
  const { provider, version, names, end } = prefixOf(value);
  const encryption = { provider, version, key: names[0] ?? '' };
  if (provider !== 'kms' || version !== 'v2') return encryption;
  const damage = new Damage(value);
  const fields = readFields(value.subarray(end), damage);
  const id = fields.get(KMS_KEY_ID)?.at(-1);
  const isRead = Buffer.isBuffer(id) && damage.text === undefined;
  return isRead ? { ...encryption, keyID: id.toString() } : encryption;
}

/** Returns the names that the key of an encrypted value may have, the shortest first. */
export function possibleKeyNames(value: Buffer): readonly string[] {
  return prefixOf(value).names;
}

/** `end` is the offset after the longest possible prefix. */
function prefixOf(value: Buffer): {
  readonly provider: string;
  readonly version: string;
  readonly names: readonly string[];
  readonly end: number;
} {
  const head = value.toString('latin1', 0, MAX_ENCRYPTION_PREFIX);
  const [found = '', provider = '', version = '', text = ''] = ENCRYPTED.exec(head) ?? [];
  const end = found.length + 1;
  const names = text.split(':').map((_, at, parts) => parts.slice(0, at + 1).join(':'));
  const bytesAfter = (name: string): number => value.length - end + text.length - name.length;
  // The data of KMS begins with a byte that is no text, and that of aescbc has whole blocks. Nothing
  // marks the start of the others' data, so only a name with a time has a known end.
  const certain = names.findLast((name) => {
    if (provider === 'kms') return true;
    return provider === 'aescbc'
      ? bytesAfter(name) % AES_BLOCK_BYTES === 0
      : ENDS_WITH_TIME.test(name);
  });
  const possible = certain === undefined ? names : [certain];
  return {
    provider,
    version,
    end,
    names: possible.map((name) => Buffer.from(name, 'latin1').toString()),
  };
}

/** Returns `the aescbc key key1`, with the names escaped. */
export function keyText({ provider, version, key }: Encryption): string {
  const name = shownKey(Buffer.from(key));
  // A provider of v2 reads nothing that one of v1 has written under the same name.
  if (provider === 'kms') return `the KMS ${version === 'v1' ? 'v1 ' : ''}plugin ${name}`;
  return `the ${shownKey(Buffer.from(provider, 'latin1'))} key ${name}`;
}

/**
 * Says what is needed to decrypt a value when no key is at hand: the configuration file, or for KMS
 * the plugin, whose keys no file has.
 */
export function lackOfKeys(encryption: Encryption): string {
  return encryption.provider === 'kms'
    ? `only ${keyText(encryption)} can decrypt it`
    : `it needs ${keyText(encryption)}; --encryption-provider-config names the file with the keys`;
}

import { isPlainList, isPlainObject, type PlainValue } from '../../base/plain-value.js';
import { PROVIDERS, type ProviderKey, ProviderKeys } from './decryption-keys.js';
import type { DecryptionKeys } from './encrypted-value.js';

/** `EncryptionConfig` is the name in Kubernetes before 1.13. */
const KINDS: readonly PlainValue[] = ['EncryptionConfiguration', 'EncryptionConfig'];
/** Providers that have no keys in the file. */
const KEYLESS_PROVIDERS = ['identity', 'kms'];
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** An EncryptionConfiguration is not valid. The message repeats nothing from the file. */
export class EncryptionConfigError extends Error {
  override readonly name = 'EncryptionConfigError';
}

/**
 * Reads the keys of an API server's EncryptionConfiguration.
 * @throws EncryptionConfigError
 */
export function parseEncryptionConfig(config: PlainValue): DecryptionKeys {
  if (!isPlainObject(config) || !KINDS.includes(config.kind ?? null)) {
    throw new EncryptionConfigError('its kind is not EncryptionConfiguration');
  }
  const keys = itemsOf(config, 'resources', '')
    .flatMap(([resource, path]) => itemsOf(resource, 'providers', `${path}.`))
    .flatMap(([provider, path]) => keysOf(provider, path));
  return new ProviderKeys(keys);
}

/** Returns the items of a list, each with its path in the file. */
function itemsOf(parent: PlainValue, name: string, path: string): [PlainValue, string][] {
  const list = isPlainObject(parent) ? parent[name] : undefined;
  if (!isPlainList(list) || list.length === 0) {
    throw new EncryptionConfigError(`${path}${name} must be a list that is not empty`);
  }
  return list.map((item, index) => [item, `${path}${name}[${index}]`]);
}

function keysOf(entry: PlainValue, path: string): ProviderKey[] {
  const members = isPlainObject(entry) ? entry : {};
  const providers = Object.keys(PROVIDERS) as ProviderKey['provider'][];
  const provider = providers.find((name) => isPlainObject(members[name]));
  if (provider === undefined) {
    if (KEYLESS_PROVIDERS.some((name) => name in members)) return [];
    const known = [...providers, ...KEYLESS_PROVIDERS].join(', ');
    throw new EncryptionConfigError(`${path} must have one of ${known}`);
  }
  return itemsOf(members[provider] ?? null, 'keys', `${path}.${provider}.`).map(([key, where]) => {
    const { name, secret } = isPlainObject(key) ? key : ({} as Record<string, undefined>);
    if (typeof name !== 'string' || typeof secret !== 'string') {
      throw new EncryptionConfigError(`${where} needs a name and a secret`);
    }
    const { keyBytes } = PROVIDERS[provider];
    const bytes = Buffer.from(secret, 'base64');
    if (!BASE64.test(secret.replace(/[\r\n]/g, '')) || !keyBytes.includes(bytes.length)) {
      const sizes = keyBytes.join(' or ');
      throw new EncryptionConfigError(`${where}.secret must be ${sizes} bytes in base64`);
    }
    return { provider, name, secret: bytes };
  });
}

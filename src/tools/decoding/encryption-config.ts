import { isPlainList, isPlainObject, type PlainValue } from '../../base/plain-value.js';
import { Secret } from '../../base/secret.js';
import { PROVIDERS, type ProviderKey, ProviderKeys } from './decryption-keys.js';
import type { DecryptionKeys, Encryption } from './encrypted-value.js';
import { listAt, textAt, valueAt } from './object-fields.js';
import type { Resource } from './resources.js';

/** `EncryptionConfig` is the name in Kubernetes before 1.13. */
const KINDS: readonly PlainValue[] = ['EncryptionConfiguration', 'EncryptionConfig'];
/** Providers that have no keys in the file. */
const KEYLESS_PROVIDERS = ['identity', 'kms'];
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** An EncryptionConfiguration is not valid. The message repeats nothing from the file. */
export class EncryptionConfigError extends Error {
  override readonly name = 'EncryptionConfigError';
}

type KmsPlugin = Pick<Encryption, 'version' | 'key'>;

/** The providers with which an API server reads one resource. */
export interface Providers {
  readonly keys: DecryptionKeys;
  readonly kmsPlugins: readonly KmsPlugin[];
  /** Whether values that are not encrypted can be read. */
  readonly hasIdentity: boolean;
}

type GroupResource = Pick<Resource, 'plural' | 'group'>;

/** An item of `resources`. */
interface Rule {
  readonly resources: readonly GroupResource[];
  readonly keys: readonly ProviderKey[];
  readonly kmsPlugins: readonly KmsPlugin[];
  readonly hasIdentity: boolean;
}

/** As {@link DecryptionKeys}, it tries all its keys on any value. */
export class EncryptionConfig extends ProviderKeys {
  readonly #rules: readonly Rule[];

  constructor(rules: readonly Rule[]) {
    super(rules.flatMap(({ keys }) => keys));
    this.#rules = rules;
  }

  /** The resources that it lists. Either part may be `*`. */
  get resources(): GroupResource[] {
    return this.#rules.flatMap(({ resources }) => resources);
  }

  get allProviders(): Providers {
    return { ...providersIn(this.#rules), hasIdentity: true };
  }

  /** The most specific name of a resource counts, with all the rules that have it. */
  providersOf({ plural, group }: GroupResource): Providers {
    const names = [
      { plural, group },
      { plural: '*', group },
      { plural: '*', group: '*' },
    ];
    const matches = names.map((name) =>
      this.#rules.filter(({ resources }) =>
        resources.some((each) => each.plural === name.plural && each.group === name.group),
      ),
    );
    return providersIn(matches.find((rules) => rules.length > 0) ?? []);
  }
}

function providersIn(rules: readonly Rule[]): Providers {
  return {
    keys: new ProviderKeys(rules.flatMap(({ keys }) => keys)),
    kmsPlugins: rules.flatMap(({ kmsPlugins }) => kmsPlugins),
    hasIdentity: rules.length === 0 || rules.some(({ hasIdentity }) => hasIdentity),
  };
}

/**
 * Reads an API server's EncryptionConfiguration.
 * @throws EncryptionConfigError
 */
export function parseEncryptionConfig(config: PlainValue): EncryptionConfig {
  if (!isPlainObject(config) || !KINDS.includes(config.kind ?? null)) {
    throw new EncryptionConfigError('its kind is not EncryptionConfiguration');
  }
  return new EncryptionConfig(
    itemsOf(config, 'resources', '').map(([rule, path]) => ruleOf(rule, path)),
  );
}

function ruleOf(rule: PlainValue, path: string): Rule {
  const providers = itemsOf(rule, 'providers', `${path}.`);
  return {
    resources: listAt(rule, 'resources').map((name) => {
      const [plural = '', ...group] = String(name).split('.');
      return { plural, group: group.join('.') };
    }),
    keys: providers.flatMap(([provider, where]) => keysOf(provider, where)),
    kmsPlugins: providers.flatMap(([provider]) => {
      const key = textAt(provider, 'kms', 'name');
      return key === undefined
        ? []
        : { version: textAt(provider, 'kms', 'apiVersion') || 'v1', key };
    }),
    hasIdentity: providers.some(([provider]) => isPlainObject(valueAt(provider, 'identity'))),
  };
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
    return { provider, name, secret: new Secret(bytes) };
  });
}

import { errorMessage } from '../../base/errors.js';
import { shownKey, shownText } from '../../base/shown-key.js';
import { decodeValue } from '../decoding/decode-value.js';
import { encryptionOf, keyText } from '../decoding/encrypted-value.js';
import {
  type EncryptionConfig,
  EncryptionConfigError,
  type Providers,
  parseEncryptionConfig,
} from '../decoding/encryption-config.js';
import {
  DEFAULT_REGISTRY_PREFIX,
  parseObjectKey,
  possiblePrefixes,
} from '../decoding/object-key.js';
import { resourcesAt } from '../decoding/resources.js';
import type { NodeFiles, StorageSettings } from '../pods/node-layout.js';

/*
 * An API server can encrypt values *at rest*, with the keys of its EncryptionConfiguration. A
 * snapshot restores perfectly without them, but no Secret can be read. This file reads values as the
 * API server would: only below its prefix, and each with the providers of its resource.
 */

/** Those of kube-apiserver: its default, and OpenShift's. */
const USUAL_PREFIXES = [DEFAULT_REGISTRY_PREFIX, '/kubernetes.io/'];

export interface StoredValue {
  readonly key: Buffer;
  /** Of a value that is not encrypted, its start is enough. */
  readonly value: Buffer;
}

/** An EncryptionConfiguration, or why it cannot be used. */
export interface AtRestConfig {
  readonly path: string;
  readonly keys: EncryptionConfig | string;
  /** The API server's prefix, if it is known. */
  readonly prefix?: string | undefined;
}

/** The at-rest keys that the data needs, each as `the aescbc key key1`, by what is known of it. */
export interface AtRestKeys {
  /** It has decrypted all its samples. */
  readonly proven: readonly string[];
  /** Why the API server could not read a sample. */
  readonly failures: readonly string[];
  /** There is no configuration to try. */
  readonly unconfigured: readonly string[];
  /** A key management service has it. */
  readonly external: readonly string[];
  /** Not keys, but the prefixes of encrypted values that belong to other API servers. */
  readonly foreign: readonly string[];
}

export async function readAtRestConfig(
  node: NodeFiles,
  { source, config, prefix }: StorageSettings,
): Promise<AtRestConfig> {
  if (config === undefined)
    return { path: source, prefix, keys: 'it has no --encryption-provider-config' };
  const keys = await node
    .read(config)
    .then(parseEncryptionConfig)
    .catch((error: unknown) =>
      error instanceof EncryptionConfigError
        ? `it is invalid: ${error.message}`
        : errorMessage(error),
    );
  return { path: config, prefix, keys };
}

export function isEncrypted({ value }: StoredValue): boolean {
  return encryptionOf(value) !== undefined;
}

/**
 * An API server has one configuration, so one of `configs` must read all samples.
 * @param describe names a value in a failure
 */
export function tryAtRestKeys(
  samples: readonly StoredValue[],
  configs: readonly AtRestConfig[],
  describe: (sample: StoredValue) => string = ({ key }) => shownKey(key),
): AtRestKeys {
  const results = configs.map((config) => tryConfig(samples, config, describe));
  const [best] = results.sort((a, b) => a.failures.length - b.failures.length);
  return best ?? tryConfig(samples, undefined, describe);
}

function tryConfig(
  samples: readonly StoredValue[],
  config: AtRestConfig | undefined,
  describe: (sample: StoredValue) => string,
): AtRestKeys {
  const [local, external, foreign] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const failures = new Map<string, string>();
  const prefix = config && (config.prefix ?? usualPrefixOf(samples));
  for (const sample of samples) {
    const key = sample.key.toString();
    const encryption = encryptionOf(sample.value);
    if (prefix !== undefined && !key.startsWith(prefix)) {
      if (encryption !== undefined) foreign.add(/^\/?[^/]*\/?/.exec(key)?.[0] ?? '');
      continue;
    }
    const name = encryption === undefined ? 'identity' : keyText(encryption);
    if (encryption !== undefined) (encryption.provider === 'kms' ? external : local).add(name);
    const reason = config && failureOf(sample, config.keys, prefix);
    if (reason === undefined) continue;
    const verb = encryption === undefined ? 'read' : 'decrypt';
    failures.set(
      name,
      `${shownText(config?.path ?? '')} does not ${verb} ${describe(sample)}: ${reason}`,
    );
  }
  return {
    proven: config === undefined ? [] : [...local].filter((name) => !failures.has(name)),
    failures: [...failures.values()],
    unconfigured: config === undefined ? [...local] : [],
    external: [...external].filter((name) => !failures.has(name)),
    foreign: [...foreign],
  };
}

function usualPrefixOf(samples: readonly StoredValue[]): string | undefined {
  return USUAL_PREFIXES.find((prefix) => samples.some(({ key }) => key.indexOf(prefix) === 0));
}

/** Returns why an API server cannot read a value; undefined if it can. */
function failureOf(
  sample: StoredValue,
  config: AtRestConfig['keys'],
  prefix = possiblePrefixes(sample.key.toString())[0],
): string | undefined {
  if (typeof config === 'string') return isEncrypted(sample) ? config : undefined;
  if (config.refusal !== undefined) return `the API server refuses it: ${config.refusal}`;
  const { directory = '' } = (prefix && parseObjectKey(sample.key.toString(), prefix)) || {};
  const resources = resourcesAt(directory);
  // The API server's own records, and resources of other releases, may have any providers.
  const withAny = reasonWith(config.allProviders, sample);
  if (resources.length === 0 || withAny !== undefined) return withAny;
  if (resources.some((each) => reasonWith(config.providersOf(each), sample) === undefined))
    return undefined;
  const { plural = '', group = '' } = resources[0] ?? {};
  const resource = shownText(group === '' ? plural : `${plural}.${group}`);
  const encryption = encryptionOf(sample.value);
  return encryption === undefined
    ? `it is not encrypted, and the providers of ${resource} lack identity`
    : `${keyText(encryption)} is listed for other resources, but not for ${resource}`;
}

function reasonWith(providers: Providers, { key, value }: StoredValue): string | undefined {
  const encryption = encryptionOf(value);
  if (encryption === undefined) return providers.hasIdentity ? undefined : 'it is not encrypted';
  if (encryption.provider !== 'kms')
    return decodeValue(key, value, { decryption: providers.keys })?.notDecrypted;
  if (providers.kmsPlugins.includes(encryption.key)) return undefined;
  return `the configuration lacks ${keyText(encryption)}`;
}

/** Says which encrypted values need something that was not at hand. */
export function untriedKeyNotes({ unconfigured, external, foreign }: AtRestKeys): string[] {
  const notes: string[] = [];
  const start =
    'the backup alone cannot restore the values, such as Secrets, that are encrypted at rest with';
  if (unconfigured.length > 0)
    notes.push(
      `${start} ${unconfigured.join(' or ')}: they need the API server's EncryptionConfiguration`,
    );
  if (external.length > 0)
    notes.push(`${start} ${external.join(' or ')}: they need its key management service`);
  if (foreign.length > 0)
    notes.push(
      `the encrypted values in ${shownText(foreign.join(' and '))} are not checked: they belong to another API server, which has its own keys`,
    );
  return notes;
}

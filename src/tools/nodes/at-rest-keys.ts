import { errorMessage, isError } from '../../base/errors.js';
import { shownKey, shownText } from '../../base/shown-key.js';
import { decodeValue } from '../decoding/decode-value.js';
import { encryptionOf, keyText } from '../decoding/encrypted-value.js';
import {
  type EncryptionConfig,
  EncryptionConfigError,
  type Providers,
  parseEncryptionConfig,
} from '../decoding/encryption-config.js';
import { textAt } from '../decoding/object-fields.js';
import {
  DEFAULT_REGISTRY_PREFIX,
  parseObjectKey,
  possiblePrefixes,
} from '../decoding/object-key.js';
import { resourcesAt } from '../decoding/resources.js';
import type { ConfigText } from '../pods/config-text.js';
import type { NodeFiles, StorageSettings } from '../pods/node-layout.js';
import { type Refusal, refusalOf } from './encryption-refusal.js';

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
  /** Why the API server would not start with it. */
  readonly refusal?: Refusal | undefined;
  /** The API server's prefix, if it is known. */
  readonly prefix?: string | undefined;
}

/** The at-rest keys that the data needs, each as `the aescbc key key1`, by what is known of it. */
export interface AtRestKeys {
  /** It has decrypted all its samples. */
  readonly proven: readonly string[];
  /** Why the API server would not start, or could not read a sample. */
  readonly failures: readonly string[];
  /** Why it may not start. */
  readonly doubts: readonly string[];
  /** There is no configuration to try. */
  readonly unconfigured: readonly string[];
  /** A key management service has it. */
  readonly external: readonly string[];
  /** Not keys, but the prefixes of encrypted values that belong to other API servers. */
  readonly foreign: readonly string[];
}

export async function readAtRestConfig(
  node: NodeFiles,
  { source, config: path, prefix, server }: StorageSettings,
): Promise<AtRestConfig> {
  if (path === undefined)
    return { path: source, prefix, keys: 'it has no --encryption-provider-config' };
  // A file that was only found by its text may be something else, such as a script that writes one.
  const isNamed = source !== path;
  let file: ConfigText;
  try {
    file = await node.open(path);
  } catch (error) {
    const keys = errorMessage(error);
    const isMalformed = isNamed && node.isFile(path) && isError(error) && error.cause === undefined;
    const reason = keys.replace(`${path}: `, '');
    return { path, prefix, keys, refusal: isMalformed ? { reason, isCertain: true } : undefined };
  }
  const { typed: content } = file;
  const isConfig = isNamed || textAt(content, 'kind')?.startsWith('EncryptionConfig');
  const refusal = isConfig ? refusalOf(file, server) : undefined;
  try {
    return { path, prefix, refusal, keys: parseEncryptionConfig(content) };
  } catch (error) {
    if (!(error instanceof EncryptionConfigError)) throw error;
    return { path, prefix, refusal, keys: `it is invalid: ${error.message}` };
  }
}

/** Says why the API server would not start with a configuration; undefined if it would. */
export function refusalText({ path, refusal }: AtRestConfig): string | undefined {
  if (refusal === undefined) return undefined;
  const verb = refusal.isCertain ? 'does not start' : 'may not start';
  return `the API server ${verb} with ${shownText(path)}: ${refusal.reason}`;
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
  const refusal = config && refusalText(config);
  if (refusal !== undefined && config?.refusal?.isCertain)
    return {
      proven: [],
      failures: [refusal],
      doubts: [],
      unconfigured: [],
      external: [],
      foreign: [],
    };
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
    doubts: refusal === undefined ? [] : [refusal],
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
  const namesakes = providers.kmsPlugins.filter((plugin) => plugin.key === encryption.key);
  if (namesakes.some(({ version }) => version === encryption.version)) return undefined;
  const lack = `the configuration lacks ${keyText(encryption)}`;
  return namesakes.length === 0
    ? lack
    : `${lack}; its provider of that name has another apiVersion`;
}

/** Says what could not be judged, such as encrypted values that need something that was not at hand. */
export function untriedKeyNotes({ doubts, unconfigured, external, foreign }: AtRestKeys): string[] {
  const notes = [...doubts];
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

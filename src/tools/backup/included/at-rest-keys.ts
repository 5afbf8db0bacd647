import { errorMessage } from '../../../base/errors.js';
import { shownKey, shownText } from '../../../base/shown-key.js';
import { decodeValue } from '../../decoding/decode-value.js';
import { type DecryptionKeys, encryptionOf, keyText } from '../../decoding/encrypted-value.js';
import { EncryptionConfigError, parseEncryptionConfig } from '../../decoding/encryption-config.js';
import type { NodeFiles } from '../../pods/node-layout.js';
import type { StoredValue } from '../kubernetes-data.js';

/*
 * An API server can encrypt values *at rest*, with the keys of its EncryptionConfiguration. A
 * snapshot restores perfectly without them, but no Secret can be read. This file tries the keys.
 */

/** An EncryptionConfiguration, or why it cannot be used. */
export interface AtRestConfig {
  readonly path: string;
  readonly keys: DecryptionKeys | string;
}

/** The at-rest keys that the data needs, each as `the aescbc key key1`, by what is known of it. */
export interface AtRestKeys {
  /** It has decrypted all its samples. */
  readonly proven: readonly string[];
  /** Why the configuration has not decrypted a sample. */
  readonly failures: readonly string[];
  /** There is no configuration to try. */
  readonly unconfigured: readonly string[];
  /** A key management service has it. */
  readonly external: readonly string[];
}

export async function readAtRestConfig(node: NodeFiles, path: string): Promise<AtRestConfig> {
  const keys = await node
    .read(path)
    .then(parseEncryptionConfig)
    .catch((error: unknown) =>
      error instanceof EncryptionConfigError
        ? `it is invalid: ${error.message}`
        : errorMessage(error),
    );
  return { path, keys };
}

/** An API server has one configuration, so one of `configs` must decrypt all samples. */
export function tryAtRestKeys(
  samples: readonly StoredValue[],
  configs: readonly AtRestConfig[],
): AtRestKeys {
  const results = configs.map((config) => tryConfig(samples, config));
  const [best] = results.sort((a, b) => a.failures.length - b.failures.length);
  return best ?? tryConfig(samples, undefined);
}

function tryConfig(samples: readonly StoredValue[], config: AtRestConfig | undefined): AtRestKeys {
  const [local, external] = [new Set<string>(), new Set<string>()];
  const failures = new Map<string, string>();
  for (const sample of samples) {
    const encryption = encryptionOf(sample.value);
    if (encryption === undefined) continue;
    const name = keyText(encryption);
    (encryption.provider === 'kms' ? external : local).add(name);
    const failure = config && local.has(name) ? failureOf(sample, config) : undefined;
    if (failure !== undefined) failures.set(name, failure);
  }
  return {
    proven: config === undefined ? [] : [...local].filter((name) => !failures.has(name)),
    failures: [...failures.values()],
    unconfigured: config === undefined ? [...local] : [],
    external: [...external],
  };
}

function failureOf({ key, value }: StoredValue, { path, keys }: AtRestConfig): string | undefined {
  const reason =
    typeof keys === 'string' ? keys : decodeValue(key, value, { decryption: keys })?.notDecrypted;
  return reason && `${shownText(path)} does not decrypt ${shownKey(key)}: ${reason}`;
}

/** Says which encrypted values need something that was not at hand. */
export function untriedKeyNotes({ unconfigured, external }: AtRestKeys): string[] {
  const notes: string[] = [];
  const start =
    'the backup alone cannot restore the values, such as Secrets, that are encrypted at rest with';
  if (unconfigured.length > 0)
    notes.push(
      `${start} ${unconfigured.join(' or ')}: they need the API server's EncryptionConfiguration`,
    );
  if (external.length > 0)
    notes.push(`${start} ${external.join(' or ')}: they need its key management service`);
  return notes;
}

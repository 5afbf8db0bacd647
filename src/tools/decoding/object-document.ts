import { isPlainObject } from '../../base/plain-value.js';
import { toYaml } from '../../base/yaml.js';
import type { DecodedValue } from './decode-value.js';

/**
 * Returns an object as YAML, with a comment if it is damaged or was not decrypted.
 * @param revision the revision that wrote the value. An API server does not store
 * `resourceVersion`, but reports this number.
 */
export function objectDocument(
  { object, damage, notDecrypted }: DecodedValue,
  revision?: number,
): string {
  const { metadata } = object;
  const shown =
    revision !== undefined && isPlainObject(metadata)
      ? { ...object, metadata: { ...metadata, resourceVersion: String(revision) } }
      : object;
  return [
    damage === undefined ? '' : `# damaged: ${damage}\n`,
    notDecrypted === undefined ? '' : `# not decrypted: ${notDecrypted}\n`,
    toYaml(shown),
  ].join('');
}

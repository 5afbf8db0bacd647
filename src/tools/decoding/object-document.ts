import { isPlainObject, type PlainObject, plainObject } from '../../base/plain-value.js';
import { toYaml } from '../../base/yaml.js';
import type { DecodedValue } from './decode-value.js';

/*
 * Prepares a decoded Kubernetes object for people to read: as a YAML document like the one that
 * `kubectl get -o yaml` prints, and for diffs without the metadata that changes with every update.
 */

/** What an API server and `kubectl apply` change in the metadata with every update. */
const BOOKKEEPING = [
  'managedFields',
  'generation',
  'kubectl.kubernetes.io/last-applied-configuration',
];

/** Returns an object without {@link BOOKKEEPING}, which would repeat each change in a diff. */
export function withoutBookkeeping(decoded: DecodedValue): DecodedValue {
  const { metadata } = decoded.object;
  if (!isPlainObject(metadata)) return decoded;
  const membersOf = (from: PlainObject) =>
    Object.entries(from).filter(([name]) => !BOOKKEEPING.includes(name));
  const kept = membersOf(metadata).flatMap(([name, value]) => {
    if (name !== 'annotations' || !isPlainObject(value)) return [[name, value] as const];
    const annotations = membersOf(value);
    return annotations.length === 0 ? [] : [[name, plainObject(annotations)] as const];
  });
  return { ...decoded, object: { ...decoded.object, metadata: plainObject(kept) } };
}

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

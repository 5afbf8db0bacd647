import type { DecodedValue } from './decode-value.js';
import { type ObjectKey, parseObjectKey, possiblePrefixes } from './object-key.js';
import { builtInAt } from './resources.js';

/** An object as kubectl's users know it. */
export interface ObjectName extends Pick<ObjectKey, 'resource' | 'namespace' | 'name'> {
  /** In lower case: `deployment`. */
  readonly kind: string;
}

/**
 * Names the object in a key as kubectl would, for the reports of `history` and `revert`. Returns
 * undefined unless both the key and the value are those of a Kubernetes object.
 */
export function objectNameOf(key: Buffer, value: DecodedValue | undefined): ObjectName | undefined {
  const text = key.toString();
  const [prefix] = value === undefined ? [] : possiblePrefixes(text);
  const parsed = prefix === undefined ? undefined : parseObjectKey(text, prefix);
  if (parsed === undefined) return undefined;
  const { directory, resource, namespace, name } = parsed;
  const kind = builtInAt(directory)?.kind ?? (value?.kind || resource);
  return { kind: kind.toLowerCase(), resource, namespace, name };
}

/**
 * Returns the namespace that an object is in, or is itself. Empty for other cluster-wide objects.
 */
export function namespaceOf({ kind, namespace, name }: ObjectName): string {
  return kind === 'namespace' ? name : namespace;
}

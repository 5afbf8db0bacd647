import { isPlainList, isPlainObject } from '../../base/plain-value.js';
import { type DecodeOptions, decodeValue } from './decode-value.js';
import type { Resource } from './resources.js';

/*
 * Reads the names of a custom resource from its stored CustomResourceDefinition, so that `--kind`
 * accepts its kind and short names as kubectl does.
 */

/** The directory of the CustomResourceDefinitions. Each is named `PLURAL.GROUP`. */
export const DEFINITIONS_DIRECTORY = 'apiextensions.k8s.io/customresourcedefinitions';

/**
 * Returns the resource that a stored CustomResourceDefinition defines; undefined for other values.
 */
export function definedResource(
  key: Buffer,
  value: Buffer,
  options: DecodeOptions,
): Resource | undefined {
  const decoded = decodeValue(key, value, options);
  const spec = decoded?.kind === 'CustomResourceDefinition' ? decoded.object.spec : undefined;
  if (!isPlainObject(spec) || !isPlainObject(spec.names)) return undefined;
  const { group } = spec;
  const { plural, kind, singular, shortNames } = spec.names;
  if (typeof group !== 'string' || typeof plural !== 'string' || typeof kind !== 'string') {
    return undefined;
  }
  const aliases = [kind, singular, ...(isPlainList(shortNames) ? shortNames : [])]
    .filter((name) => typeof name === 'string')
    .map((name) => name.toLowerCase());
  return { plural, group, kind, aliases, directory: `${group}/${plural}` };
}

import { createHash } from 'node:crypto';
import type { ObjectKey } from '../../decoding/object-key.js';

/*
 * Chooses the file in which `manifests` writes an object, such as
 * `3-namespaces/shop/2-secrets/db.yaml`. kubectl applies the files of a tree in the order of their
 * names, so the directories begin with numbers that put each object after those that it needs.
 */

/** The directory of the CustomResourceDefinitions, which must be applied before all else. */
export const DEFINITIONS_FOLDER = '1-definitions';

/**
 * Maximum length of a file name before its hash and its extension. File systems allow 255 bytes.
 */
const MAX_NAME = 200;
const HASH_DIGITS = 16;

/**
 * Resources that are applied last. A webhook whose server does not run yet would make the cluster
 * refuse the other objects.
 */
const ADMISSION_RESOURCES = new Set([
  'apiservices.apiregistration.k8s.io',
  'mutatingadmissionpolicybindings',
  'mutatingwebhookconfigurations',
  'validatingadmissionpolicybindings',
  'validatingwebhookconfigurations',
]);

/**
 * The order within a namespace. Quotas come last, because a new quota refuses objects until its
 * usage has been counted.
 */
const RANKS: ReadonlyMap<string, number> = new Map([
  ['limitranges', 1],
  ['roles', 1],
  ['serviceaccounts', 1],
  ['configmaps', 2],
  ['persistentvolumeclaims', 2],
  ['secrets', 2],
  ['services', 2],
  ['resourcequotas', 4],
]);
const DEFAULT_RANK = 3;

/**
 * Returns the path of an object's file as a list of names. The names are escaped, so that an object
 * called `../x` cannot be written outside the output directory.
 */
export function manifestPath({ resource, namespace, name }: ObjectKey): string[] {
  const file = `${fileName(name)}.yaml`;
  if (namespace !== '') {
    const folder = `${RANKS.get(resource) ?? DEFAULT_RANK}-${fileName(resource)}`;
    return ['3-namespaces', fileName(namespace), folder, file];
  }
  if (resource === 'customresourcedefinitions.apiextensions.k8s.io')
    return [DEFINITIONS_FOLDER, file];
  return [
    ADMISSION_RESOURCES.has(resource) ? '4-admission' : '2-cluster',
    fileName(resource),
    file,
  ];
}

/**
 * Makes a name safe for any file system, such that different names stay different. All bytes other
 * than small letters, digits and `._-` are written as `%XX`. That includes capitals, which some
 * file systems do not tell from small letters, and a dot at the start.
 */
function fileName(name: string): string {
  const escaped = Buffer.from(name)
    .toString('latin1')
    .replace(/^\.|[^a-z0-9._-]/g, (byte) => `%${Buffer.from(byte, 'latin1').toString('hex')}`);
  if (escaped.length <= MAX_NAME) return escaped;
  const hash = createHash('sha256').update(name).digest('hex');
  return `${escaped.slice(0, MAX_NAME)}+${hash.slice(0, HASH_DIGITS)}`;
}

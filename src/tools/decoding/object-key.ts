import { KUBERNETES_PART, OPENSHIFT_PART, openShiftRoot } from './openshift.js';
import { builtInAt } from './resources.js';

/** The prefix under which an API server stores its objects, unless `--etcd-prefix` changes it. */
export const DEFAULT_REGISTRY_PREFIX = '/registry/';

/** Directories with an API server's own records, which its API does not serve. */
const INTERNAL_DIRECTORIES = new Set(['masterleases', 'peerserverleases', 'ranges']);

/** What the key of a Kubernetes object tells about it. */
export interface ObjectKey {
  /** The part of the key between the prefix and the namespace or name: `services/specs`. */
  readonly directory: string;
  /** The resource as kubectl accepts it: `services`, `widgets.example.com`. */
  readonly resource: string;
  /** Empty for a cluster-wide object. */
  readonly namespace: string;
  readonly name: string;
}

/** Returns the beginnings of a registry's keys, in their order: its prefix, and OpenShift's second. */
export function keyPrefixesOf(prefix: string): string[] {
  const root = openShiftRoot(prefix);
  return root === undefined ? [prefix] : [prefix, root + OPENSHIFT_PART];
}

/** The reverse of {@link keyPrefixesOf}: returns the prefix of the registry that has such keys. */
export function registryWith(keyPrefix: string): string {
  return keyPrefix.endsWith(`/${OPENSHIFT_PART}`)
    ? keyPrefix.slice(0, -OPENSHIFT_PART.length) + KUBERNETES_PART
    : keyPrefix;
}

/** Returns the key of a *path* in a registry, such as `pods/shop/web`, or of the start of one. */
export function keyOfPath(path: string, prefix: string): string {
  const root = path.startsWith(OPENSHIFT_PART) ? openShiftRoot(prefix) : undefined;
  return (root ?? prefix) + path;
}

/** The reverse of {@link keyOfPath}. Undefined if the key is not in the registry. */
export function pathOfKey(key: string, prefix: string): string | undefined {
  if (key.startsWith(prefix)) return key.slice(prefix.length);
  const root = openShiftRoot(prefix);
  return root !== undefined && key.startsWith(root + OPENSHIFT_PART)
    ? key.slice(root.length)
    : undefined;
}

/**
 * Parses `PREFIX/DIRECTORY/[NAMESPACE/]NAME`. Returns undefined for the keys of anything else than
 * objects, such as the API server's bitmap of allocated ports.
 * @param prefix ends with a slash
 */
export function parseObjectKey(key: string, prefix: string): ObjectKey | undefined {
  const directory = directoryOf(key, prefix);
  if (directory === undefined || INTERNAL_DIRECTORIES.has(directory)) return undefined;
  const names = key.slice(keyOfPath(directory, prefix).length + 1).split('/');
  if (names.length > 2 || names.includes('')) return undefined;
  const [name = '', namespace = ''] = names.reverse();
  return { directory, resource: resourceAt(directory), namespace, name };
}

/**
 * Returns the directory of a key: `pods`, or two parts as in `example.com/widgets` and
 * `services/specs`. Undefined if the key is in none.
 */
export function directoryOf(key: string, prefix: string): string | undefined {
  const [first = '', second, third, fourth] = pathOfKey(key, prefix)?.split('/', 4) ?? [];
  if (first === '' || second === undefined) return undefined;
  if (fourth !== undefined && second === 'oauth' && `${first}/` === OPENSHIFT_PART)
    return `${first}/${second}/${third}`;
  if (first.includes('.')) return third === undefined ? undefined : `${first}/${second}`;
  const isNested = third !== undefined && builtInAt(`${first}/${second}`) !== undefined;
  return isNested ? `${first}/${second}` : first;
}

/** Returns the resource that is stored in a directory, as kubectl accepts it. */
export function resourceAt(directory: string): string {
  const [first = '', second] = directory.split('/');
  const builtIn = builtInAt(directory);
  if (!first.includes('.')) return builtIn?.plural ?? first;
  return `${builtIn?.plural ?? second}.${builtIn?.group ?? first}`;
}

/** Returns `RESOURCE NAMESPACE/NAME`, for messages. The text is not escaped. */
export function objectText({ resource, namespace, name }: ObjectKey): string {
  return `${resource} ${namespace === '' ? '' : `${namespace}/`}${name}`;
}

/**
 * Returns the beginnings of a key that could be its registry prefix, because the rest names a
 * built-in or custom resource. For `/registry/pods/shop/web` that is `/registry/`; most plain keys
 * have none.
 */
export function possiblePrefixes(key: string): string[] {
  const prefixes: string[] = [];
  for (let end = key.indexOf('/'); end >= 0; end = key.indexOf('/', end + 1)) {
    const prefix = registryWith(key.slice(0, end + 1));
    const { directory = '' } = parseObjectKey(key, prefix) ?? {};
    // OpenShift's prefixes look like the groups of custom resources.
    if ([KUBERNETES_PART, OPENSHIFT_PART].some((part) => key.startsWith(part, end + 1))) continue;
    if (directory.includes('.') || builtInAt(directory)) prefixes.push(prefix);
  }
  return prefixes;
}

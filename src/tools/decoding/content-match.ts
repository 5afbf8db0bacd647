import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from './decode-value.js';
import { textAt } from './object-fields.js';
import type { Selection } from './object-selector.js';

/*
 * Applies the part of a selection that depends on an object's value: labels (`--selector`) and Helm
 * releases (`--release`). `object-selector.ts` applies the part that its key decides.
 */

/** The key of the Secret or ConfigMap in which Helm keeps one version of a release. */
const RELEASE_RECORD = /\/(?:secrets|configmaps)\/([^/]+)\/sh\.helm\.release\.v1\.([^/]+)\.v\d+$/;
/** Maximum number of keys in `ContentSelection.undecided`. */
const MAX_UNDECIDED = 100_000;

/**
 * If a key is that of a Helm record, such as `/registry/secrets/shop/sh.helm.release.v1.web.v7`,
 * returns the namespace and the name of the release.
 */
export function recordedRelease(key: Buffer): { namespace: string; name: string } | undefined {
  const [, namespace, name] = RELEASE_RECORD.exec(key.toString()) ?? [];
  return namespace === undefined || name === undefined ? undefined : { namespace, name };
}

/**
 * Whether an object has the labels of a selection and belongs to its Helm releases. An encrypted
 * object that we cannot decrypt does not match, because its labels are unknown. Its key is added to
 * `content.undecided`, so that the command can say that its result may be incomplete.
 */
export function matchesContent(
  { content }: Selection,
  keyValue: Pick<KeyValue, 'key' | 'value'> | undefined,
  decoding: DecodeOptions,
): boolean {
  if (content === undefined) return true;
  if (keyValue === undefined) return false;
  const { labels, releases, releaseNamespaces, undecided } = content;
  const isWanted = (name = '', namespace = ''): boolean =>
    releases.length === 0 ||
    (releases.includes(name) &&
      (releaseNamespaces.length === 0 || releaseNamespaces.includes(namespace)));
  const record = recordedRelease(keyValue.key);
  if (record !== undefined && !isWanted(record.name, record.namespace)) return false;
  if (record !== undefined && labels.length === 0) return true;
  const decoded = decodeValue(keyValue.key, keyValue.value, { ...decoding, showSecrets: true });
  if (decoded === undefined) return false;
  if (decoded.storage === 'encrypted') {
    const key = keyValue.key.toString();
    // An encrypted object outside the namespaces of the release is unlikely to belong to it, and is
    // not reported.
    const isNear =
      releaseNamespaces.length === 0 || releaseNamespaces.includes(key.split('/').at(-2) ?? '');
    if (isNear && undecided.size < MAX_UNDECIDED) undecided.add(key);
    return false;
  }
  const at = (...path: string[]) => textAt(decoded.object, 'metadata', ...path);
  const note = (field: string) => at('annotations', `meta.helm.sh/release-${field}`);
  if (record === undefined && !isWanted(note('name'), note('namespace'))) return false;
  return labels.every(({ label, values, isNegated }) => {
    const value = at('labels', label);
    return (value !== undefined && (values?.includes(value) ?? true)) !== isNegated;
  });
}

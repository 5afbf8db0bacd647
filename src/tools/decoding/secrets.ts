import { isDeepStrictEqual } from 'node:util';
import {
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainObject,
} from '../../base/plain-value.js';
import { objectAt, valueAt } from './object-fields.js';

/*
 * Hides the contents of Kubernetes Secrets in decoded objects, unless `--show-secrets` is given. It
 * also hides the metadata into which the contents may have been copied, as `kubectl apply` does.
 */

const DATA_FIELDS = new Set(['data', 'stringData']);
/**
 * The top-level fields that are shown. This list, `OPEN_METADATA` and `OPEN_ANNOTATIONS` are
 * allowlists: apart from labels, everything else is hidden, because a program may put secret data
 * anywhere.
 */
const OPEN_FIELDS = new Set(['apiVersion', 'kind', 'type', 'immutable']);
const OPEN_METADATA = new Set([
  'name',
  'generateName',
  'namespace',
  'selfLink',
  'uid',
  'resourceVersion',
  'generation',
  'creationTimestamp',
  'deletionTimestamp',
  'deletionGracePeriodSeconds',
  'ownerReferences',
  'finalizers',
  'managedFields',
]);
/** Annotations that hold the names of other objects or of hosts. */
const OPEN_ANNOTATIONS = [
  /^kubernetes\.io\/service-account\.(name|uid)$/,
  /^meta\.helm\.sh\/release-(name|namespace)$/,
  /^helm\.sh\/(hook|hook-weight|hook-delete-policy|resource-policy)$/,
  /^cert-manager\.io\/((certificate|common|issuer)-name|issuer-(kind|group)|alt-names|ip-sans)$/,
  /^argocd\.argoproj\.io\/(tracking-id|sync-wave)$/,
];
/**
 * A label or annotation is hidden if it contains one of the Secret's values. Values below this
 * length, such as a user name, are ignored, because they may appear there by chance.
 */
const MIN_COPY_LENGTH = 8;

/**
 * Returns a Secret with all that may be secret replaced by its size.
 * @param earlier an earlier version, not hidden. Values that differ from it are marked as changed.
 */
export function withoutContents(secret: PlainObject, earlier?: PlainObject): PlainObject {
  const hidden = (...path: string[]): string => {
    const [value, before] = [valueAt(secret, ...path), valueAt(earlier, ...path)];
    const encoding = path[0] === 'data' ? 'base64' : 'utf8';
    const size = typeof value === 'string' ? `, ${Buffer.byteLength(value, encoding)} bytes` : '';
    const isChanged = before !== undefined && !isDeepStrictEqual(before, value);
    return `<hidden${size}${isChanged ? ', changed' : ''}>`;
  };
  const contents = contentsOf(secret).concat(contentsOf(earlier));
  const isCopy = (value: PlainValue): boolean =>
    typeof value !== 'string' || contents.some((content) => value.includes(content));
  const metadataField = (field: string, value: PlainValue): PlainValue => {
    if (OPEN_METADATA.has(field)) return value;
    if (!isPlainObject(value) || (field !== 'labels' && field !== 'annotations')) {
      return hidden('metadata', field);
    }
    return mapped(value, (name, text) => {
      const isOpen = field === 'labels' || OPEN_ANNOTATIONS.some((open) => open.test(name));
      return isOpen && !isCopy(text) ? text : hidden('metadata', field, name);
    });
  };
  return mapped(secret, (field, value) => {
    if (OPEN_FIELDS.has(field)) return value;
    if (!isPlainObject(value)) return hidden(field);
    if (field === 'metadata') return mapped(value, metadataField);
    return DATA_FIELDS.has(field) ? mapped(value, (name) => hidden(field, name)) : hidden(field);
  });
}

/** Returns the entries of a Secret, as text and in base64. */
function contentsOf(secret: PlainObject | undefined): string[] {
  const textsAt = (field: string): string[] =>
    Object.values(objectAt(secret, field)).filter((text) => typeof text === 'string');
  const entries = [
    ...textsAt('data').map((text) => Buffer.from(text, 'base64')),
    ...textsAt('stringData').map((text) => Buffer.from(text)),
  ];
  // A ServiceAccount's token Secret has the name of its namespace as a value, which is no secret.
  const namespace = valueAt(secret, 'metadata', 'namespace');
  return entries
    .filter((bytes) => bytes.length >= MIN_COPY_LENGTH && bytes.toString() !== namespace)
    .flatMap((bytes) => [bytes.toString(), bytes.toString('base64').replace(/=+$/, '')]);
}

function mapped(
  object: PlainObject,
  map: (name: string, value: PlainValue) => PlainValue,
): PlainObject {
  return plainObject(Object.entries(object).map(([name, value]) => [name, map(name, value)]));
}

import { isDeepStrictEqual } from 'node:util';
import {
  isPlainList,
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainObject,
} from '../../base/plain-value.js';
import { objectAt, valueAt } from './object-fields.js';
import { Damage, lastBytes, readFields } from './wire-fields.js';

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
 * One wrong length in a damaged value makes a name swallow the fields after it, or puts the data in
 * its place. Such a text has the control characters with which protobuf begins a field, which no
 * name has.
 */
const SWALLOWED = /\p{Cc}/u;
/** The numbers of protobuf fields: those of a Secret, of its metadata, and of an entry of a map. */
const [METADATA, DATA] = [1, 2];
const [NAME, GENERATE_NAME, LABELS, ANNOTATIONS] = [1, 2, 11, 12];
const ENTRY_NAME = 1;
const PLACEHOLDER = /^<hidden(?:, \d+ bytes)?(?:, changed)?>$/;

/** Whether a value is what stands in the place of a hidden one. */
export function isPlaceholder(value: PlainValue): boolean {
  return typeof value === 'string' && PLACEHOLDER.test(value);
}

/**
 * Whether a field of a Secret's protobuf occurs twice, although an API server writes it once. The
 * number of another field is then damaged, and its contents are read as a name.
 */
export function hasMisplacedFields(secret: Buffer): boolean {
  const fieldsOf = (bytes: Buffer) => readFields(bytes, new Damage(bytes));
  const repeats = (fields: ReturnType<typeof fieldsOf>, number: number): boolean =>
    (fields.get(number)?.length ?? 0) > 1;
  const top = fieldsOf(secret);
  const metadata = fieldsOf(lastBytes(top.get(METADATA)));
  const entries = [top.get(DATA), metadata.get(LABELS), metadata.get(ANNOTATIONS)].flat();
  return (
    repeats(top, METADATA) ||
    repeats(metadata, NAME) ||
    repeats(metadata, GENERATE_NAME) ||
    entries.some((entry) => Buffer.isBuffer(entry) && repeats(fieldsOf(entry), ENTRY_NAME))
  );
}

/** Returns a name from a Secret, unless damage may have moved contents into it. */
export function openText(text: string): string {
  return SWALLOWED.test(text) ? `<hidden, ${Buffer.byteLength(text)} bytes>` : text;
}

/**
 * Returns a Secret with all that may be secret replaced by its size.
 * @param earlier an earlier version, not hidden. Values that differ from it are marked as changed.
 * @param hidesNames whether even the metadata and the names of the entries are hidden
 */
export function withoutContents(
  secret: PlainObject,
  earlier?: PlainObject,
  hidesNames = false,
): PlainObject {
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
  const shown = mapped(secret, (field, value) => {
    if (OPEN_FIELDS.has(field)) return value;
    if (hidesNames || !isPlainObject(value)) return hidden(field);
    if (field === 'metadata') return mapped(value, metadataField);
    return DATA_FIELDS.has(field) ? mapped(value, (name) => hidden(field, name)) : hidden(field);
  });
  return withOpenTexts(shown) as PlainObject;
}

/** @param isInList whether the value is an item of a list, such as an owner reference */
function withOpenTexts(value: PlainValue, isInList = false): PlainValue {
  if (typeof value === 'string') return openText(value);
  if (isPlainList(value)) return value.map((item) => withOpenTexts(item, true));
  if (!isPlainObject(value)) return value;
  // A field that has only a number is one that the schema lacks, so it may hold anything.
  const shown = (name: string, member: PlainValue): PlainValue =>
    isInList && /^\d+$/.test(name) ? '<hidden>' : withOpenTexts(member);
  return plainObject(
    Object.entries(value).map(([name, member]) => [openText(name), shown(name, member)]),
  );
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

import {
  isPlainObject,
  isSameValue,
  type PlainObject,
  type PlainValue,
  plainJson,
  plainObject,
} from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from '../../decoding/decode-value.js';
import { encodeObject } from '../../decoding/encode-message.js';
import { mergeFile } from '../../decoding/merge/merge-text.js';
import {
  areAll,
  type Merged,
  mapVersions,
  mergeValues,
  type Versions,
} from '../../decoding/merge/merge-values.js';
import { objectAt, textAt, valueAt } from '../../decoding/object-fields.js';
import { userContent, withDeletionOf } from '../../decoding/routine-changes.js';
import { changedFields } from '../../read/changed-fields.js';
import { editedAt, withMembers } from '../manifests/edit-object.js';
import {
  CLAIMS,
  contentOf,
  isSecretOrConfigMap,
  JOBS,
  kubectlCommand,
  NAMESPACES,
  NODES,
  PODS,
  type StoredObject,
} from './stored-object.js';

/*
 * Computes the value that a Kubernetes object gets when a change of it is taken back. The earlier
 * bytes will often not do: the object must keep the status and the counters that its controllers
 * have written since, and its generation must rise so that they notice the change.
 *
 * Several functions return `Buffer | string`: the value to store, or the reason why there is none.
 */

const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';
/** A DaemonSet replaces its pods only if the number in this annotation rises. */
const TEMPLATE_GENERATION = 'deprecated.daemonset.template.generation';
/** Annotations in which controllers count rollouts. They must never go back. */
const COUNTERS = ['deployment.kubernetes.io/revision', TEMPLATE_GENERATION];
/**
 * The names of the maps, such as `labels`, that Kubernetes leaves out when they are empty. A merge
 * treats a missing one like an empty one, so that its entries can still be merged one by one.
 */
const OMITTED = new Set(
  'metadata labels annotations data binaryData nodeSelector matchLabels resources limits requests hard'.split(
    ' ',
  ),
);
/**
 * An earlier version of an object was valid once, so it can usually be written again. The kinds in
 * this table are the exceptions: they have fields that change only one way, such as the node of a
 * pod. The pattern matches the fields of the spec that can go back; without a pattern, none can.
 */
const REVERSIBLE: ReadonlyMap<string, RegExp | undefined> = new Map([
  [PODS, /^spec\.(containers|initContainers)\[[^\]]*\]\.image$/],
  [
    JOBS,
    /^spec\.(parallelism|suspend|activeDeadlineSeconds|backoffLimit|ttlSecondsAfterFinished)$/,
  ],
  [NODES, /^spec\.(unschedulable|taints)/],
  [CLAIMS, undefined],
  [NAMESPACES, undefined],
  ['resourceclaims', undefined],
]);

/** Returns `wanted` with the status, the generation and the rollout counters of `present`. */
export function withPresentState(wanted: PlainObject, present: PlainObject): PlainObject {
  const counters = COUNTERS.map((name) => [name, textAt(present, 'metadata', 'annotations', name)]);
  const generation = valueAt(present, 'metadata', 'generation');
  const annotated = withAnnotations(wanted, Object.fromEntries(counters));
  return withMembers(withMetadata(annotated, { generation }), { status: present.status });
}

/**
 * Takes one change of an object back field by field, and keeps the changes that came later.
 * Strings, such as a file in a ConfigMap, are merged by their own fields or lines. Returns
 * undefined if the versions cannot be merged, for example because one is not decrypted.
 * @param versions the object before the change, after the change, and now
 */
export function mergeObjects(
  versions: Versions<KeyValue>,
  options: DecodeOptions,
): Merged<Buffer> | undefined {
  const objects = mapVersions(versions, ({ key, value }) => {
    const decoded = decodeValue(key, value, { ...options, showSecrets: true });
    return decoded?.damage === undefined && decoded?.object.metadata ? decoded.object : undefined;
  });
  if (!areAll(objects, isPlainObject)) return undefined;
  const [before, after, now] = objects;
  const uidOf = (object: PlainObject) => textAt(object, 'metadata', 'uid');
  if (
    uidOf(after) !== uidOf(now) ||
    objects.some(({ apiVersion }) => apiVersion !== now.apiVersion)
  )
    return undefined;
  const isEnding = (object: PlainObject) =>
    textAt(object, 'metadata', 'deletionTimestamp') !== undefined;
  if (isEnding(now) && !isEnding(after)) return undefined;
  const rules = { omitted: OMITTED, mergeText: mergeFile };
  const { value, conflicts } = mergeValues(mapVersions(objects, userContent), rules);
  // `kubectl apply` keeps a copy of the applied manifest in an annotation. It is merged separately,
  // so that a conflict in it does not count as a conflict of the object: the present copy then
  // stays.
  const applied = mapVersions(objects, (one) =>
    textAt(one, 'metadata', 'annotations', LAST_APPLIED),
  );
  const note = mergeValues(applied, rules);
  // If the change has replaced the object with another of the same name, the earlier one comes
  // back, so the status and the managers are those of the earlier one.
  const holder = uidOf(before) === uidOf(now) ? now : before;
  const annotated = withAnnotations(objectAt(value), {
    [LAST_APPLIED]: note.conflicts.length === 0 ? note.value : applied[2],
  });
  const managedFields = valueAt(holder, 'metadata', 'managedFields');
  const merged = withPresentState(withMetadata(annotated, { managedFields }), holder);
  const bytes = encodeLike(merged, versions[2], versions[0], options);
  // A conflict inside a string names a field of that text, which in a Secret is hidden.
  const paths =
    now.kind === 'Secret' ? conflicts.map((path) => path.replace(/: .*/s, '')) : conflicts;
  return typeof bytes === 'string' ? undefined : { value: bytes, conflicts: paths };
}

/**
 * Returns the value that resets an existing object to an earlier version when it is written
 * directly to etcd, or the reason why only an API server can do that safely.
 */
export function directUpdate(
  wanted: StoredObject,
  current: StoredObject,
  options: DecodeOptions,
): Buffer | string {
  // If the present value is damaged or otherwise unreadable, it has no status that could be kept.
  if (current.fault !== undefined) return wanted.keyValue.value;
  if (wanted.hiddenBy ?? current.hiddenBy) {
    if (isSecretOrConfigMap(wanted)) return wanted.keyValue.value;
    return 'it is not decrypted, so its status cannot be kept; add --encryption-provider-config';
  }
  const [earlier, present] = [contentOf(wanted, options), contentOf(current, options)];
  if (earlier.apiVersion !== present.apiVersion && present.status !== undefined) {
    return 'it is stored in another version now; add --kubeconfig, so that the API server converts it';
  }
  const object = withNextGeneration(withPresentState(earlier, present), present);
  const value =
    obstacleOf(wanted, current, changedFields(present.spec, earlier.spec, 'spec')) ??
    (isSameValue(object, earlier)
      ? wanted.keyValue.value
      : encodeLike(object, wanted.keyValue, current.keyValue, options));
  if (typeof value !== 'string') return value;
  // For a Secret, no kubectl command is suggested, because it would show the contents.
  if (wanted.directory === 'secrets' || earlier.kind === 'Secret')
    return `${value}; add --kubeconfig`;
  const patch = objectAt(mergePatch(userContent(present), userContent(earlier)));
  // With the UID, the patch fails if another object has taken the name by then.
  const conditional = { ...patch, metadata: { ...objectAt(patch, 'metadata'), uid: current.uid } };
  return `${value}; add --kubeconfig, or run: ${kubectlCommand('patch', current, ['--type=merge', '-p', plainJson(conditional)])}`;
}

/**
 * Returns a refusal, with advice, if the write would change an immutable Secret or ConfigMap.
 * Kubelets do not watch these, so running pods would never see the change.
 */
export function refusalIfImmutable(
  wanted: StoredObject,
  current: StoredObject,
  options: DecodeOptions,
  flags?: readonly string[],
): string | undefined {
  if (!isSecretOrConfigMap(current) || wanted.hiddenBy !== undefined) return undefined;
  const [earlier, present] = [contentOf(wanted, options), contentOf(current, options)];
  if (present.immutable !== true || isSameValue(specOf(earlier), specOf(present))) return undefined;
  return `it is immutable; repeat the command for this object with --overwrite after: ${kubectlCommand('delete', current, flags)}`;
}

/** Returns a deleted object with the status of a later version, if it can be encoded. */
export function withStatusOf(
  object: StoredObject,
  later: StoredObject,
  options: DecodeOptions,
): Buffer | string {
  const [earlier, last] = [contentOf(object, options), contentOf(later, options)];
  if (isSameValue(earlier.status, last.status)) return object.keyValue.value;
  if (earlier.apiVersion !== last.apiVersion) return 'it is stored in another version now';
  const content = withNextGeneration(withPresentState(earlier, last), last);
  return encodeLike(content, object.keyValue, later.keyValue, options);
}

/**
 * Returns a terminating object as it would be had its deletion never begun. What people have
 * changed while it was terminating stays. If that cannot be encoded, the result is the reason.
 * @param earlier its last version before the deletion began
 */
export function withoutDeletion(
  object: StoredObject,
  earlier: StoredObject,
  options: DecodeOptions,
): Buffer | string {
  const whole = contentOf(earlier, options);
  const content = withDeletionOf(contentOf(object, options), whole);
  if (isSameValue(userContent(content), userContent(whole))) return earlier.keyValue.value;
  const restored = withMembers(content, { status: whole.status });
  return encodeLike(restored, object.keyValue, earlier.keyValue, options);
}

/**
 * Returns why an update must not bypass the API server, if there is a reason.
 * @param fields the fields of the spec that the update changes
 */
function obstacleOf(
  wanted: StoredObject,
  current: StoredObject,
  fields: Iterable<{ path: string }>,
): string | undefined {
  const kept = [...wanted.ports, ...wanted.addresses];
  const freed = [...current.ports, ...current.addresses].find((item) => !kept.includes(item));
  if (freed !== undefined) {
    return `only the API server can free its ${typeof freed === 'number' ? 'node port' : 'address'} ${shownText(String(freed))}`;
  }
  if (!REVERSIBLE.has(wanted.directory)) return undefined;
  const field = [...fields].find(({ path }) => !REVERSIBLE.get(wanted.directory)?.test(path));
  return field && `only the API server knows whether ${shownText(field.path)} can go back`;
}

/** Raises the generation if the spec changes, as an API server does. Controllers rely on that. */
function withNextGeneration(object: PlainObject, present: PlainObject): PlainObject {
  const generation = valueAt(present, 'metadata', 'generation');
  if (typeof generation !== 'number' || isSameValue(specOf(object), specOf(present))) return object;
  const next = withMetadata(object, { generation: generation + 1 });
  const count = textAt(present, 'metadata', 'annotations', TEMPLATE_GENERATION);
  if (
    count === undefined ||
    isSameValue(valueAt(object, 'spec', 'template'), valueAt(present, 'spec', 'template'))
  )
    return next;
  return withAnnotations(next, { [TEMPLATE_GENERATION]: String(Number(count) + 1) });
}

/** Returns all of an object except its metadata and status. Not every kind has a field `spec`. */
function specOf(object: PlainObject): PlainObject {
  return withMembers(object, { metadata: undefined, status: undefined });
}

function withMetadata(
  object: PlainObject,
  members: Parameters<typeof withMembers>[1],
): PlainObject {
  return editedAt(object, ['metadata'], (metadata) => withMembers(metadata, members));
}

function withAnnotations(
  object: PlainObject,
  members: Parameters<typeof withMembers>[1],
): PlainObject {
  const all = withMembers(objectAt(object, 'metadata', 'annotations'), members);
  return withMetadata(object, { annotations: Object.keys(all).length === 0 ? undefined : all });
}

/** Returns the JSON merge patch (RFC 7386) that turns `from` into `to`. */
function mergePatch(from: PlainValue | undefined, to: PlainValue | undefined): PlainValue {
  if (!isPlainObject(from) || !isPlainObject(to)) return to ?? null;
  const names = Object.keys({ ...from, ...to }).filter(
    (name) => !isSameValue(valueAt(from, name), valueAt(to, name)),
  );
  return plainObject(
    names.map((name) => [name, mergePatch(valueAt(from, name), valueAt(to, name))]),
  );
}

/**
 * Encodes and encrypts an object in the same way as `stored`, or returns why that cannot be done.
 * @param other a second version of the object, whose bytes may have fields that `stored` lacks
 */
function encodeLike(
  object: PlainObject,
  stored: KeyValue,
  other: KeyValue,
  { decryption }: DecodeOptions,
): Buffer | string {
  const open = ({ key, value }: KeyValue) => {
    const opened = decryption?.decrypt(
      key,
      value,
      (plain, encrypt) => decodeValue(key, plain) && { plain, encrypt },
    );
    return typeof opened === 'object'
      ? opened
      : { plain: value, encrypt: (bytes: Buffer) => bytes };
  };
  const { plain, encrypt } = open(stored);
  try {
    return encrypt(encodeObject(object, plain, open(other).plain));
  } catch (error) {
    if (!(error instanceof ToolError)) throw error;
    return `etcdkit cannot encode it (${error.message})`;
  }
}

import { isDeepStrictEqual } from 'node:util';
import { isSameValue, type PlainObject, plainObject } from '../../base/plain-value.js';
import { holderOfChanges, renewedWriter, type Writer } from './field-managers.js';
import { progressOf } from './heartbeats.js';
import { listAt, objectAt, textAt, valueAt } from './object-fields.js';
import { directoryOf } from './object-key.js';

/*
 * Tells the changes that people and their tools make from routine ones, which Kubernetes keeps
 * making by itself, such as renewed Leases and status updates. By default, `history` folds routine
 * changes into counts, and `revert` does not take them back. A routine change has a category, such
 * as `leases`, under which it is counted.
 *
 * Each change is judged by its writer and by the fields that it touches, and not only by its
 * object: a person can still change an object that is being deleted, or that an autoscaler manages.
 */

/** The directories in which every change is routine, with their categories. */
const ROUTINE_DIRECTORIES: ReadonlyMap<string, string> = new Map([
  ['leases', 'leases'],
  ['leasecandidates', 'leases'],
  ['masterleases', 'leases'],
  ['peerserverleases', 'leases'],
  ['events', 'events'],
  ['ranges', 'allocations'],
  ['ipaddresses', 'allocations'],
]);
/**
 * The commonest objects of {@link ROUTINE_DIRECTORIES} by API version and kind. This recognizes
 * them by their value, if the registry's prefix is not known and so their key tells nothing.
 */
const ROUTINE_TYPES: ReadonlyMap<string, string> = new Map([
  ['coordination.k8s.io/v1 Lease', 'leases'],
  ['v1 Event', 'events'],
  ['v1 RangeAllocation', 'allocations'],
]);
const USUAL_PREFIX = /^(?:.*?\/)?registry\//;
/** The key in which API servers agree on the next compaction. */
const COMPACTION_KEY = 'compact_rev_key';
/** The kinds that controllers make for their owners all the time, with their plurals. */
const DERIVED_KINDS: ReadonlyMap<string, string> = new Map([
  ['Pod', 'pods'],
  ['ReplicaSet', 'replicasets'],
  ['EndpointSlice', 'endpointslices'],
  ['ControllerRevision', 'controllerrevisions'],
  ['Job', 'jobs'],
]);
const ROUTINE_METADATA = new Set(['managedFields', 'generation', 'resourceVersion', 'selfLink']);
const ROUTINE_ANNOTATIONS = new Set([
  'kubectl.kubernetes.io/last-applied-configuration',
  'deployment.kubernetes.io/revision',
  'deprecated.daemonset.template.generation',
  'control-plane.alpha.kubernetes.io/leader',
  'endpoints.kubernetes.io/last-change-trigger-time',
]);
const CONTROLLER_MANAGER = 'kube-controller-manager';
/** The field managers of Kubernetes' own programs. */
const CONTROL_PLANE = new Set([
  CONTROLLER_MANAGER,
  'kube-scheduler',
  'kubelet',
  'k3s',
  'clusterrole-aggregation-controller',
]);
const DELETION_METADATA = ['deletionTimestamp', 'deletionGracePeriodSeconds', 'finalizers'];

/** The categories that other files test for. */
export const STATUS_UPDATES = 'status updates';
export const AUTOSCALING = 'autoscaling';
export const HEARTBEATS = 'heartbeats';
export const OWNED_OBJECTS = 'owned objects';

/**
 * Returns the category of a key all of whose changes are routine, and undefined for any other key.
 * @param registry the API server's prefix. Default: one that ends with `registry/`.
 */
export function routineOfKey(key: Buffer, registry?: string): string | undefined {
  const text = key.toString();
  if (text === COMPACTION_KEY) return 'compactions';
  const prefix = registry ?? USUAL_PREFIX.exec(text)?.[0];
  return prefix === undefined
    ? undefined
    : ROUTINE_DIRECTORIES.get(directoryOf(text, prefix) ?? '');
}

/**
 * Returns the category of a routine change of an object, or undefined if a person may have made it.
 * @param before undefined if the object is created, or if its earlier version is unknown
 * @param after undefined if the object is deleted
 */
export function routineOfChange(
  before: PlainObject | undefined,
  after: PlainObject | undefined,
): string | undefined {
  const object = after ?? before;
  const byType = ROUTINE_TYPES.get(`${textAt(object, 'apiVersion')} ${textAt(object, 'kind')}`);
  if (byType !== undefined) return byType;
  if (before && after && isDeepStrictEqual(userContent(before), userContent(after)))
    return STATUS_UPDATES;
  // What kubectl writes is a person's change, even in an object that a controller has made.
  if (after && writerOf(before, after)?.manager.startsWith('kubectl')) return undefined;
  const byMaker = routineOfControllersObject(before, after);
  if (byMaker !== undefined) return byMaker;
  return before && after && routineOfUpdate(before, after);
}

/** Returns the category of a change that is routine because a controller has made the object. */
function routineOfControllersObject(
  before: PlainObject | undefined,
  after: PlainObject | undefined,
): string | undefined {
  const object = after ?? before;
  const [kind = '', name] = [textAt(object, 'kind'), textAt(object, 'metadata', 'name')];
  const derived = hasController(object) ? DERIVED_KINDS.get(kind) : undefined;
  if (derived !== undefined) return derived;
  // For any other kind that names a controller as its owner, such as an operator's ConfigMap, only
  // the creation counts as routine here. A later update may be a person's.
  if (before === undefined && hasController(after)) return OWNED_OBJECTS;
  const managers = listAt(object, 'metadata', 'managedFields').map((one) => textAt(one, 'manager'));
  if (managers.some((manager) => manager !== CONTROLLER_MANAGER)) return undefined;
  if (kind === 'Endpoints' && managers.length > 0) return 'endpoints';
  // Kubernetes creates these two in every namespace.
  const isDefault =
    (kind === 'ServiceAccount' && name === 'default') ||
    (kind === 'ConfigMap' && name === 'kube-root-ca.crt');
  const isUpdate = before !== undefined && after !== undefined;
  return isDefault && !isUpdate ? 'namespace defaults' : undefined;
}

/** Returns the category of an update that is routine by the fields that it changes. */
function routineOfUpdate(before: PlainObject, after: PlainObject): string | undefined {
  const kind = textAt(after, 'kind');
  // A controller binds a volume to its claim. That change is still not routine, because a revert
  // that brings a claim back must also reset the volume's reference to it.
  if (kind === 'PersistentVolume') return undefined;
  if (kind === 'Job' && isDefaultedJob(before, after)) return STATUS_UPDATES;
  if (isHeartbeat(before, after)) return HEARTBEATS;
  const holder = holderOfChanges(userContent(before), userContent(after), after);
  if (!CONTROL_PLANE.has(holder?.manager ?? '')) return undefined;
  const replicasOf = (one: PlainObject) => valueAt(one, 'spec', 'replicas');
  return replicasOf(before) === replicasOf(after) ? 'updates by controllers' : AUTOSCALING;
}

/**
 * Whether only the number of replicas has changed, and `managedFields` does not say by whom. Such a
 * change may be a person's or an autoscaler's.
 */
export function isAnonymousScaling(before: PlainObject, after: PlainObject): boolean {
  const replicas = valueAt(after, 'spec', 'replicas');
  if (replicas === undefined || replicas === valueAt(before, 'spec', 'replicas')) return false;
  const scaled = { ...before, spec: { ...objectAt(before, 'spec'), replicas } };
  return isSameValue(userContent(scaled), userContent(after)) && !writerOf(before, after);
}

/**
 * Returns whether a change begins or continues the deletion of an object; undefined if it does
 * neither. An object without finalizers is deleted in one change. Any other first gets a
 * `deletionTimestamp`, then loses its finalizers, and then its key is deleted.
 */
export function deletionPhase(
  before: PlainObject | undefined,
  after: PlainObject | undefined,
): 'begins' | 'continues' | undefined {
  if (before === undefined || (after !== undefined && !isMarked(after))) return undefined;
  if (!isMarked(before)) return 'begins';
  const isStep =
    after === undefined ||
    isDeepStrictEqual(userContent(withDeletionOf(before, after)), userContent(after));
  return isStep ? 'continues' : undefined;
}

/**
 * Returns `object` with the fields that a deletion changes, such as `deletionTimestamp` and the
 * finalizers, taken from another version.
 */
export function withDeletionOf(object: PlainObject, other: PlainObject): PlainObject {
  const mixed = (name: string, members: readonly string[]): PlainObject =>
    plainObject([
      ...Object.entries(objectAt(object, name)).filter(([member]) => !members.includes(member)),
      ...Object.entries(objectAt(other, name)).filter(([member]) => members.includes(member)),
    ]);
  const metadata = mixed('metadata', DELETION_METADATA);
  const hasSpecFinalizers = textAt(object, 'kind') === 'Namespace' && other.spec !== undefined;
  return plainObject(
    Object.entries({
      ...object,
      metadata,
      ...(hasSpecFinalizers && { spec: mixed('spec', ['finalizers']) }),
    }),
  );
}

/**
 * Whether a change only advances times in the annotations, where Patroni and older leader elections
 * keep their heartbeats.
 */
function isHeartbeat(before: PlainObject, after: PlainObject): boolean {
  const [old, current] = [userContent(before), userContent(after)];
  const annotations = objectAt(current, 'metadata', 'annotations');
  const annotated = { ...old, metadata: { ...objectAt(old, 'metadata'), annotations } };
  return isSameValue(annotated, current) && progressOf(old, current) === 'clocks';
}

/**
 * Whether a change only copies the labels of a Job's pod template to the Job. The API server does
 * that to a Job without labels when its first status is written.
 */
function isDefaultedJob(before: PlainObject, after: PlainObject): boolean {
  const labels = objectAt(before, 'spec', 'template', 'metadata', 'labels');
  const labelled = { ...before, metadata: { labels, ...objectAt(before, 'metadata') } };
  return isSameValue(userContent(labelled), userContent(after));
}

function isMarked(object: PlainObject): boolean {
  return !!textAt(object, 'metadata', 'deletionTimestamp');
}

export function hasController(object: PlainObject | undefined): boolean {
  const owners = listAt(object, 'metadata', 'ownerReferences');
  return owners.some((owner) => valueAt(owner, 'controller') === true);
}

/** Returns an object without its status and without what Kubernetes notes in its metadata. */
export function userContent(object: PlainObject): PlainObject {
  const without = (from: PlainObject, names: ReadonlySet<string>) =>
    Object.entries(from).filter(([name]) => !names.has(name));
  const annotations = without(objectAt(object, 'metadata', 'annotations'), ROUTINE_ANNOTATIONS);
  const metadata = plainObject([
    ...without(objectAt(object, 'metadata'), ROUTINE_METADATA),
    ['annotations', plainObject(annotations)],
  ]);
  return plainObject([...without(object, new Set(['status'])), ['metadata', metadata]]);
}

/** Returns the field manager of a write, if the managed fields tell it. */
export function writerOf(before: PlainObject | undefined, after: PlainObject): Writer | undefined {
  return (
    renewedWriter(before, after) ??
    (before && holderOfChanges(userContent(before), userContent(after), after))
  );
}

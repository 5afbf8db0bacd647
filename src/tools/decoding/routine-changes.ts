import { isDeepStrictEqual } from 'node:util';
import { type PlainObject, type PlainValue, plainObject } from '../../base/plain-value.js';
import { listAt, objectAt, textAt, valueAt } from './object-fields.js';
import { directoryOf } from './object-key.js';

/*
 * Tells what people and their tools change from what Kubernetes keeps changing by itself.
 */

/** The directories of heartbeats and of the API server's own records, and what they count as. */
const ROUTINE_DIRECTORIES: ReadonlyMap<string, string> = new Map([
  ['leases', 'leases'],
  ['leasecandidates', 'leases'],
  ['masterleases', 'leases'],
  ['peerserverleases', 'leases'],
  ['events', 'events'],
  ['ranges', 'allocations'],
  ['ipaddresses', 'allocations'],
]);
/** The commonest of them by their types, for a registry whose prefix is not known. */
const ROUTINE_TYPES: ReadonlyMap<string, string> = new Map([
  ['coordination.k8s.io/v1 Lease', 'leases'],
  ['v1 Event', 'events'],
  ['v1 RangeAllocation', 'allocations'],
]);
const USUAL_PREFIX = /^(?:.*?\/)?registry\//;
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

/**
 * Returns what a key of Kubernetes counts as, if all its changes are routine.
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
 * Returns what a change of an object counts as, if it is routine.
 * @param before undefined if it is created, or unknown
 * @param after undefined if it is deleted
 */
export function routineOfChange(
  before: PlainObject | undefined,
  after: PlainObject | undefined,
): string | undefined {
  const object = after ?? before;
  const byType = ROUTINE_TYPES.get(`${textAt(object, 'apiVersion')} ${textAt(object, 'kind')}`);
  if (byType !== undefined) return byType;
  if (before && after && isDeepStrictEqual(userContent(before), userContent(after)))
    return 'status updates';
  if (after && writerOf(before, after)?.manager.startsWith('kubectl')) return undefined;
  const [kind = '', name] = [textAt(object, 'kind'), textAt(object, 'metadata', 'name')];
  if (hasController(object)) return DERIVED_KINDS.get(kind);
  const managers = listAt(object, 'metadata', 'managedFields').map((one) => textAt(one, 'manager'));
  const isUntouched = (all: boolean) => all && managers.every((one) => one === CONTROLLER_MANAGER);
  if (kind === 'Endpoints' && isUntouched(managers.length > 0)) return 'endpoints';
  const isDefault =
    (kind === 'ServiceAccount' && name === 'default') ||
    (kind === 'ConfigMap' && name === 'kube-root-ca.crt');
  return isUntouched(isDefault && !(before && after)) ? 'namespace defaults' : undefined;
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

/** Returns the field manager of a write, if the managed fields tell it, and the time they name. */
export function writerOf(
  before: PlainObject | undefined,
  after: PlainObject,
): { readonly manager: string; readonly millis: number } | undefined {
  const old = listAt(before, 'metadata', 'managedFields');
  const entries = listAt(after, 'metadata', 'managedFields');
  const timeOf = (entry: PlainValue): number => Date.parse(textAt(entry, 'time') ?? '') || 0;
  const millis = Math.max(...[...old, ...entries].map(timeOf));
  const idOf = (entry: PlainValue) =>
    ['manager', 'operation', 'subresource'].map((field) => textAt(entry, field)).join();
  const fieldsOf = (entry: PlainValue | undefined): number =>
    JSON.stringify(valueAt(entry, 'fieldsV1') ?? '').length;
  // The entries of the others keep their times, and can only lose fields.
  const writers = entries.filter((entry) => {
    const earlier = old.find((other) => idOf(other) === idOf(entry));
    const isRenewed = earlier === undefined || timeOf(earlier) < millis;
    return timeOf(entry) === millis && (isRenewed || fieldsOf(entry) > fieldsOf(earlier));
  });
  const [manager, other] = new Set(writers.map((entry) => textAt(entry, 'manager')));
  return manager === undefined || other !== undefined ? undefined : { manager, millis };
}

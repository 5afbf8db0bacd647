import { isPlainList, isPlainObject, type PlainValue } from '../../../base/plain-value.js';
import { shownKey } from '../../../base/shown-key.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodedValue, type DecodeOptions, decodeValue } from '../decode-value.js';
import { DEFINITIONS_DIRECTORY } from '../definitions.js';
import type { Encryption } from '../encrypted-value.js';
import { type ObjectKey, objectText } from '../object-key.js';
import { builtInAt } from '../resources.js';

export const NAMESPACES = 'namespaces';
export const PODS = 'pods';
export const SERVICES = 'services/specs';
export const SLICES = 'endpointslices';
export const ADDRESSES = 'ipaddresses';
export const CLAIMS = 'persistentvolumeclaims';
export const VOLUMES = 'persistentvolumes';

/** The places of a pod's specification in the built-in kinds. */
const POD_SPECS = ['spec', 'spec.template.spec', 'spec.jobTemplate.spec.template.spec'];
/** For each directory of cluster-wide objects, the fields of built-in kinds that name one. */
const REFERENCES: Readonly<Record<string, readonly string[]>> = {
  [VOLUMES]: ['spec.volumeName'],
  storageclasses: ['spec.storageClassName', 'spec.volumeClaimTemplates.spec.storageClassName'],
  priorityclasses: POD_SPECS.map((spec) => `${spec}.priorityClassName`),
  runtimeclasses: POD_SPECS.map((spec) => `${spec}.runtimeClassName`),
  ingressclasses: ['spec.ingressClassName'],
};

export interface OwnerReference {
  readonly group: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

/** A stored value, and what a restore must know about the object in it. */
export interface StoredObject extends ObjectKey {
  /** The key without the registry prefix: `pods/shop/web-0`. */
  readonly path: string;
  readonly keyValue: KeyValue;
  /** The revision of the state from which it was read. */
  readonly revision: number;
  /** Why an API server could not read the value. */
  readonly fault: string | undefined;
  /** Set if the value was not decrypted. All following fields are then empty. */
  readonly hiddenBy: Encryption | undefined;
  readonly uid: string;
  readonly isTerminating: boolean;
  /** Whether its deletion waits until what it owns is deleted. */
  readonly awaitsDependents: boolean;
  readonly owners: readonly OwnerReference[];
  /** The paths of the cluster-wide objects that it names. */
  readonly references: readonly string[];
  /** Whether it is a ReplicaSet without pods, as those of earlier versions are. */
  readonly isScaledDown: boolean;
  /** The node of a pod. */
  readonly node: string | undefined;
  /** The node ports of a Service. */
  readonly ports: readonly number[];
  /** The cluster IPs of a Service. */
  readonly addresses: readonly string[];
  /** The path of the claim of a PersistentVolume, or of the Service of an IPAddress. */
  readonly holder: string | undefined;
  /** The UID of the claim of a PersistentVolume. */
  readonly holderUid: string | undefined;
  /** Whether the data of a PersistentVolume is erased when its claim is gone. */
  readonly isReclaimed: boolean;
  /** When Kubernetes deletes a finished Job, in ms since the epoch. */
  readonly expiresMillis: number | undefined;
}

export function storedObject(
  id: ObjectKey,
  keyValue: KeyValue,
  revision: number,
  options: DecodeOptions,
): StoredObject {
  const { directory, resource, namespace, name } = id;
  const decoded = decodeValue(keyValue.key, keyValue.value, options);
  const object = decoded?.object ?? {};
  /** The fields of a custom resource may have any meaning. */
  const builtIn = builtInAt(directory) === undefined ? {} : object;
  const of = (wanted: string): PlainValue => (directory === wanted ? object : {});
  const references = Object.entries(REFERENCES).flatMap(([target, fields]) =>
    fields.flatMap((field) => textsAt(builtIn, field).map((text) => `${target}/${text}`)),
  );
  if (textAt(builtIn, 'roleRef.kind') === 'ClusterRole') {
    references.push(`clusterroles/${textAt(builtIn, 'roleRef.name')}`);
  }
  const service = of(SERVICES);
  const ports = ['spec.ports.nodePort', 'spec.healthCheckNodePort']
    .flatMap((field) => valuesAt(service, field))
    .filter((port): port is number => typeof port === 'number' && port > 0);
  const addresses = ['spec.clusterIP', 'spec.clusterIPs']
    .flatMap((field) => textsAt(service, field))
    .filter((address) => address !== 'None');
  const volume = of(VOLUMES);
  const policy = textAt(volume, 'spec.persistentVolumeReclaimPolicy') ?? 'Retain';
  return {
    directory,
    resource,
    namespace,
    name,
    path: pathOf(directory, namespace, name),
    keyValue,
    revision,
    fault: faultOf(decoded, options),
    hiddenBy: decoded?.storage === 'encrypted' ? decoded.encryption : undefined,
    uid: textAt(object, 'metadata.uid') ?? '',
    isTerminating: textAt(object, 'metadata.deletionTimestamp') !== undefined,
    awaitsDependents: textsAt(object, 'metadata.finalizers').includes('foregroundDeletion'),
    owners: valuesAt(object, 'metadata.ownerReferences').map(ownerOf),
    references: [...new Set(references)],
    isScaledDown: valuesAt(of('replicasets'), 'spec.replicas')[0] === 0,
    node: textAt(of(PODS), 'spec.nodeName'),
    ports: [...new Set(ports)],
    addresses: [...new Set(addresses)],
    holder:
      pathAt(volume, 'spec.claimRef', CLAIMS) ?? pathAt(of(ADDRESSES), 'spec.parentRef', SERVICES),
    holderUid: textAt(volume, 'spec.claimRef.uid'),
    isReclaimed: policy !== 'Retain',
    expiresMillis: expiryOf(of('jobs')),
  };
}

export function pathOf(directory: string, namespace: string, name: string): string {
  return namespace === '' ? `${directory}/${name}` : `${directory}/${namespace}/${name}`;
}

/** Whether deleting the object deletes others that do not name it as their owner. */
export function isContainer({ directory }: ObjectKey): boolean {
  return directory === NAMESPACES || directory === DEFINITIONS_DIRECTORY;
}

/** Returns the paths of the namespace and the definition without which an object is not served. */
export function containersOf({ directory, resource, namespace }: ObjectKey): string[] {
  const isCustom = directory.includes('.') && builtInAt(directory) === undefined;
  return [
    ...(namespace === '' ? [] : [`${NAMESPACES}/${namespace}`]),
    ...(isCustom ? [`${DEFINITIONS_DIRECTORY}/${resource}`] : []),
  ];
}

/** Whether two values are versions of one object, even if it was deleted and restored between. */
export function isSameObject(a: StoredObject, b: StoredObject): boolean {
  if (a.uid !== '' && b.uid !== '') return a.uid === b.uid;
  const [left, right] = [a.keyValue, b.keyValue];
  return left.createRevision === right.createRevision || left.value.equals(right.value);
}

/** Whether an object has existed without a break from a past state to the present one. */
export function hasLivedOn(past: StoredObject, present: StoredObject | undefined): boolean {
  if (present === undefined || present.isTerminating) return false;
  const isSameKey = past.keyValue.createRevision === present.keyValue.createRevision;
  return isSameKey && isSameObject(past, present);
}

/** Returns `RESOURCE NAMESPACE/NAME` in a form that is safe on a terminal. */
export function shownObject(object: ObjectKey): string {
  return shownText(objectText(object));
}

export function shownText(text: string): string {
  return shownKey(Buffer.from(text));
}

function faultOf(decoded: DecodedValue | undefined, options: DecodeOptions): string | undefined {
  if (decoded === undefined) return 'the value is no Kubernetes object';
  if (decoded.damage !== undefined) return `the value is damaged: ${decoded.damage}`;
  const hasTried = options.decryption !== undefined && decoded.encryption?.provider !== 'kms';
  return hasTried ? decoded.notDecrypted : undefined;
}

function ownerOf(reference: PlainValue): OwnerReference {
  const version = textAt(reference, 'apiVersion') ?? '';
  return {
    group: version.slice(0, Math.max(0, version.indexOf('/'))),
    kind: textAt(reference, 'kind') ?? '',
    name: textAt(reference, 'name') ?? '',
    uid: textAt(reference, 'uid') ?? '',
  };
}

function expiryOf(job: PlainValue): number | undefined {
  const [seconds] = valuesAt(job, 'spec.ttlSecondsAfterFinished');
  const end = valuesAt(job, 'status.conditions').find(
    (condition) =>
      ['Complete', 'Failed'].includes(textAt(condition, 'type') ?? '') &&
      textAt(condition, 'status') === 'True',
  );
  if (typeof seconds !== 'number' || end === undefined) return undefined;
  return Date.parse(textAt(end, 'lastTransitionTime') ?? '') + 1000 * seconds;
}

function pathAt(object: PlainValue, field: string, directory: string): string | undefined {
  const name = textAt(object, `${field}.name`);
  return name && pathOf(directory, textAt(object, `${field}.namespace`) ?? '', name);
}

/** Returns the values at a path of field names. A list stands for each of its items. */
function valuesAt(object: PlainValue, path: string): PlainValue[] {
  let values = [object];
  for (const name of path.split('.')) {
    values = values.flatMap((value) => {
      const member = isPlainObject(value) ? value[name] : undefined;
      if (member === undefined) return [];
      return isPlainList(member) ? [...member] : [member];
    });
  }
  return values;
}

function textsAt(object: PlainValue, path: string): string[] {
  return valuesAt(object, path).filter(
    (text): text is string => typeof text === 'string' && !!text,
  );
}

function textAt(object: PlainValue, path: string): string | undefined {
  return textsAt(object, path)[0];
}

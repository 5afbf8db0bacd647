import { isDeepStrictEqual } from 'node:util';
import {
  isPlainList,
  isPlainObject,
  isSameValue,
  type PlainObject,
  type PlainValue,
} from '../../../base/plain-value.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodedValue, type DecodeOptions, decodeValue } from '../../decoding/decode-value.js';
import { DEFINITIONS_DIRECTORY } from '../../decoding/definitions.js';
import type { Encryption } from '../../decoding/encrypted-value.js';
import { type ObjectKey, objectText } from '../../decoding/object-key.js';
import { builtInAt } from '../../decoding/resources.js';
import { userContent } from '../../decoding/routine-changes.js';

/*
 * `StoredObject`, the form in which the files of this folder see a Kubernetes object: the stored
 * bytes, and the few facts about the object that decide how it is restored or deleted, such as its
 * owners. The facts are extracted once, so that the decoded object need not be kept in memory. The
 * functions that compare and name such objects are here too.
 */

// The directories in which an API server stores some resources, below its prefix.
export const NAMESPACES = 'namespaces';
export const PODS = 'pods';
export const JOBS = 'jobs';
export const NODES = 'minions';
export const SERVICES = 'services/specs';
export const SLICES = 'endpointslices';
export const ADDRESSES = 'ipaddresses';
export const CLAIMS = 'persistentvolumeclaims';
export const VOLUMES = 'persistentvolumes';
export const ACCOUNTS = 'serviceaccounts';
export const ENDPOINTS = 'services/endpoints';
/** A message names at most this many objects. If there are more, it counts them. */
export const MAX_NAMED = 5;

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
/** For each directory, the fields of a pod's specification that name an object of its namespace. */
const POD_REFERENCES: Readonly<Record<string, readonly string[]>> = {
  [ACCOUNTS]: ['serviceAccountName'],
  [CLAIMS]: ['volumes.persistentVolumeClaim.claimName'],
  configmaps: [
    'volumes.configMap.name',
    'volumes.projected.sources.configMap.name',
    ...variableSources('configMap'),
  ],
  secrets: [
    'imagePullSecrets.name',
    'volumes.secret.secretName',
    'volumes.projected.sources.secret.name',
    ...variableSources('secret'),
  ],
};
/**
 * For each directory, the fields of an Ingress that name an object of its namespace. These objects
 * go into {@link StoredObject.uses}, which protects them from deletion, but not into `references`,
 * so a restore of the Ingress does not ask for them.
 */
const INGRESS_REFERENCES: Readonly<Record<string, readonly string[]>> = {
  [SERVICES]: ['spec.defaultBackend.service.name', 'spec.rules.http.paths.backend.service.name'],
  secrets: ['spec.tls.secretName'],
};
const REMADE_DIRECTORIES = new Set(['events', 'leases', 'leasecandidates']);

/** What a CustomResourceDefinition demands of its objects. */
interface Definition {
  readonly kind: string | undefined;
  readonly scope: string | undefined;
  readonly versions: readonly string[];
  readonly storedVersions: readonly string[];
}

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
  /**
   * Set if an API server could not read the value, for example because it is damaged: the reason.
   */
  readonly fault: string | undefined;
  /**
   * Set if the value is encrypted and we have not decrypted it: its provider and key. The fields
   * below are then empty or false, because they come from the value.
   */
  readonly hiddenBy: Encryption | undefined;
  readonly uid: string;
  readonly kind: string;
  /** The version in which it is stored, without the group: `v1`. */
  readonly version: string;
  readonly isTerminating: boolean;
  readonly hasFinalizers: boolean;
  /** Whether it is a Job or a pod that has ended. */
  readonly isFinished: boolean;
  /** Whether it is in a foreground deletion, which waits until all that it owns is deleted. */
  readonly awaitsDependents: boolean;
  readonly owners: readonly OwnerReference[];
  /** The paths of the objects that it names and needs. */
  readonly references: readonly string[];
  /**
   * The paths in `references`, and those of other objects whose deletion would affect it: the
   * Services and Secrets of an Ingress, and the IPAddresses of a Service.
   */
  readonly uses: readonly string[];
  /**
   * The paths of the ServiceAccounts of a binding, or of the Services of a webhook or APIService.
   * `serviceaccounts/shop/` stands for all accounts of a namespace.
   */
  readonly subjects: readonly string[];
  readonly definition: Definition | undefined;
  /** Whether it is a ReplicaSet with 0 replicas, as a Deployment keeps for its earlier versions. */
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

/**
 * Decodes a value, and extracts the facts about its object.
 * @param revision the revision at which the value was read
 */
export function storedObject(
  id: ObjectKey,
  keyValue: KeyValue,
  revision: number,
  options: DecodeOptions,
): StoredObject {
  const { directory, resource, namespace, name } = id;
  const decoded = decodeValue(keyValue.key, keyValue.value, options);
  const object = decoded?.object ?? {};
  // References are looked for only in built-in kinds. In a custom resource, a field of the same
  // name may mean anything.
  const builtIn = builtInAt(directory) === undefined ? {} : object;
  // Returns the object if it is in the wanted directory, and otherwise one without any fields.
  const of = (wanted: string): PlainValue => (directory === wanted ? object : {});
  const isScaledDown = valuesAt(of('replicasets'), 'spec.replicas')[0] === 0;
  const service = of(SERVICES);
  const ports = ['spec.ports.nodePort', 'spec.healthCheckNodePort']
    .flatMap((field) => valuesAt(service, field))
    .filter((port): port is number => typeof port === 'number' && port > 0);
  const addresses = ['spec.clusterIP', 'spec.clusterIPs']
    .flatMap((field) => textsAt(service, field))
    .filter((address) => address !== 'None');
  const volume = of(VOLUMES);
  const policy = textAt(volume, 'spec.persistentVolumeReclaimPolicy') ?? 'Retain';
  const references = isScaledDown ? [] : referencesOf(builtIn, namespace);
  const jobEnd = endOf(of(JOBS));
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
    kind: decoded?.kind ?? '',
    version: decoded?.apiVersion.replace(/^.*\//, '') ?? '',
    isTerminating: textAt(object, 'metadata.deletionTimestamp') !== undefined,
    hasFinalizers: textsAt(object, 'metadata.finalizers').length > 0,
    isFinished:
      jobEnd !== undefined ||
      ['Succeeded', 'Failed'].includes(textAt(of(PODS), 'status.phase') ?? ''),
    awaitsDependents: textsAt(object, 'metadata.finalizers').includes('foregroundDeletion'),
    owners: valuesAt(object, 'metadata.ownerReferences').map(ownerOf),
    references,
    uses: [
      ...new Set([
        ...references,
        ...pathsIn(of('ingress'), INGRESS_REFERENCES, namespace),
        ...addresses.map((address) => pathOf(ADDRESSES, '', address)),
      ]),
    ],
    subjects: subjectsOf(builtIn, namespace),
    definition: directory === DEFINITIONS_DIRECTORY ? definitionOf(object) : undefined,
    isScaledDown,
    node: textAt(of(PODS), 'spec.nodeName'),
    ports: [...new Set(ports)],
    addresses: [...new Set(addresses)],
    holder:
      pathAt(volume, 'spec.claimRef', CLAIMS) ?? pathAt(of(ADDRESSES), 'spec.parentRef', SERVICES),
    holderUid: textAt(volume, 'spec.claimRef.uid'),
    isReclaimed: policy !== 'Retain',
    expiresMillis: expiryOf(of(JOBS), jobEnd),
  };
}

export function pathOf(directory: string, namespace: string, name: string): string {
  return namespace === '' ? `${directory}/${name}` : `${directory}/${namespace}/${name}`;
}

/**
 * Whether the object is a Namespace or a CustomResourceDefinition. This folder calls them
 * containers (which has nothing to do with those of a pod): deleting one deletes the objects in it,
 * although they do not name it as their owner.
 */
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
  // A value that is not decrypted has no known UID.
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

/**
 * Whether Kubernetes makes such an object again by itself, so that it need not be restored: Events,
 * Leases, and any key with an etcd lease.
 */
export function isRemade({ directory, keyValue }: StoredObject): boolean {
  return REMADE_DIRECTORIES.has(directory) || keyValue.lease !== 0n;
}

/**
 * Whether two versions of an object differ in what users write: not in the status, and not in
 * metadata other than labels and annotations. Values that are not decrypted count as a whole.
 */
export function hasChanged(a: StoredObject, b: StoredObject, options: DecodeOptions): boolean {
  if (a.keyValue.value.equals(b.keyValue.value)) return false;
  if (isRemade(a) || a.directory === ENDPOINTS || a.directory === SLICES) return false;
  const writtenPart = ({ keyValue: { key, value }, hiddenBy }: StoredObject): unknown => {
    const decoded = decodeValue(key, value, { ...options, showSecrets: true });
    if (decoded === undefined || hiddenBy !== undefined) return value;
    const { status: _, metadata = null, ...content } = decoded.object;
    return [content, valuesAt(metadata, 'labels'), valuesAt(metadata, 'annotations')];
  };
  return !isDeepStrictEqual(writtenPart(a), writtenPart(b));
}

/** Whether two versions of an object differ at most in what Kubernetes notes by itself. */
export function isSameObjectContent(a: KeyValue, b: KeyValue, decoding: DecodeOptions): boolean {
  if (a.value.equals(b.value)) return true;
  const [left, right] = [a, b].map(({ key, value }) => {
    const decoded = decodeValue(key, value, { ...decoding, showSecrets: true });
    return decoded?.storage === 'encrypted' || decoded?.damage ? undefined : decoded?.object;
  });
  return (
    left !== undefined && right !== undefined && isSameValue(userContent(left), userContent(right))
  );
}

/** Returns the UID of the object in a key; '' if it cannot be read, and undefined without a key. */
export function uidOf(keyValue: KeyValue | undefined, options: DecodeOptions): string | undefined {
  const object = keyValue && decodeValue(keyValue.key, keyValue.value, options)?.object;
  return keyValue && (textAt(object ?? {}, 'metadata.uid') ?? '');
}

/** Returns the whole object, with the contents of a Secret. */
export function contentOf(
  { keyValue: { key, value } }: StoredObject,
  options: DecodeOptions,
): PlainObject {
  return decodeValue(key, value, { ...options, showSecrets: true })?.object ?? {};
}

/**
 * Whether the object is a Secret or a ConfigMap. These have no status and no controller of their
 * own, so they can safely be written or deleted even if they are not decrypted.
 */
export function isSecretOrConfigMap({ directory }: ObjectKey): boolean {
  return directory === 'secrets' || directory === 'configmaps';
}

/** Returns a command for the user to paste, such as `kubectl delete pods web-0 -n shop`. */
export function kubectlCommand(
  verb: string,
  { resource, namespace, name }: ObjectKey,
  flags: readonly string[] = [],
): string {
  const options = [...(namespace === '' ? [] : ['-n', namespace]), ...flags];
  const words = name.startsWith('-') ? [...options, '--', name] : [name, ...options];
  return ['kubectl', verb, resource, ...words].map(shellWord).join(' ');
}

/** Returns `RESOURCE NAMESPACE/NAME` in a form that is safe on a terminal. */
export function shownObject(object: ObjectKey): string {
  return shownText(objectText(object));
}

/** Names a few objects, and counts many. */
export function summaryOf(objects: readonly ObjectKey[]): string {
  return objects.length > MAX_NAMED ? countsOf(objects) : objects.map(shownObject).join(', ');
}

/** Returns `secrets (3), pods (40)`. */
export function countsOf(objects: readonly ObjectKey[]): string {
  const counts = new Map<string, number>();
  for (const { resource } of objects) counts.set(resource, (counts.get(resource) ?? 0) + 1);
  return [...counts].map(([resource, count]) => `${shownText(resource)} (${count})`).join(', ');
}

function faultOf(decoded: DecodedValue | undefined, options: DecodeOptions): string | undefined {
  if (decoded === undefined) return 'the value is not a Kubernetes object';
  if (decoded.damage !== undefined) return `the value is damaged: ${decoded.damage}`;
  // A failure to decrypt is a fault only if we had the keys to try. We never have those of a KMS.
  const hasTried = options.decryption !== undefined && decoded.encryption?.provider !== 'kms';
  return hasTried ? decoded.notDecrypted : undefined;
}

/** Returns the fields by which containers take environment variables from a ConfigMap or Secret. */
function variableSources(kind: string): string[] {
  return ['containers', 'initContainers'].flatMap((list) => [
    `${list}.envFrom.${kind}Ref.name`,
    `${list}.env.valueFrom.${kind}KeyRef.name`,
  ]);
}

function pathsIn(object: PlainValue, table: typeof REFERENCES, namespace: string): string[] {
  return Object.entries(table).flatMap(([directory, fields]) =>
    fields.flatMap((field) =>
      textsAt(object, field).map((name) => pathOf(directory, namespace, name)),
    ),
  );
}

/** Returns the paths of the objects that an object of a built-in kind names and needs. */
export function referencesOf(object: PlainValue, namespace: string): string[] {
  const pods = POD_SPECS.flatMap((spec) => valuesAt(object, spec));
  const paths = [
    ...pathsIn(object, REFERENCES, ''),
    ...pods.flatMap((pod) => pathsIn(pod, POD_REFERENCES, namespace)),
  ];
  const [kind, role] = [textAt(object, 'roleRef.kind'), textAt(object, 'roleRef.name') ?? ''];
  if (kind === 'ClusterRole') paths.push(pathOf('clusterroles', '', role));
  if (kind === 'Role') paths.push(pathOf('roles', namespace, role));
  return [...new Set(paths)];
}

function subjectsOf(object: PlainValue, namespace: string): string[] {
  const accounts = valuesAt(object, 'subjects').flatMap((subject) => {
    const name = textAt(subject, 'name') ?? '';
    if (textAt(subject, 'kind') === 'ServiceAccount') {
      return pathOf(ACCOUNTS, textAt(subject, 'namespace') ?? namespace, name);
    }
    // An account can also be named as the user `system:serviceaccount:shop:web`, and all accounts
    // of a namespace as the group `system:serviceaccounts:shop`.
    const [, where, account = ''] = /^system:serviceaccounts?:([^:]+)(?::(.+))?$/.exec(name) ?? [];
    return where === undefined ? [] : pathOf(ACCOUNTS, where, account);
  });
  const services = ['spec', 'webhooks.clientConfig']
    .flatMap((field) => valuesAt(object, field))
    .flatMap((client) => pathAt(client, 'service', SERVICES) ?? []);
  return [...new Set([...accounts, ...services])];
}

function definitionOf(object: PlainValue): Definition {
  return {
    kind: textAt(object, 'spec.names.kind'),
    scope: textAt(object, 'spec.scope'),
    // An API server stores definitions as v1beta1, which may have only the single version.
    versions: [
      ...new Set(['spec.versions.name', 'spec.version'].flatMap((at) => textsAt(object, at))),
    ],
    storedVersions: textsAt(object, 'status.storedVersions'),
  };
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

/** Returns the condition with which a Job has ended. */
function endOf(job: PlainValue): PlainValue | undefined {
  return valuesAt(job, 'status.conditions').find(
    (condition) =>
      ['Complete', 'Failed'].includes(textAt(condition, 'type') ?? '') &&
      textAt(condition, 'status') === 'True',
  );
}

function expiryOf(job: PlainValue, end: PlainValue | undefined): number | undefined {
  const [seconds] = valuesAt(job, 'spec.ttlSecondsAfterFinished');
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
    const members: PlainValue[] = [];
    for (const value of values) {
      const member = isPlainObject(value) ? value[name] : undefined;
      if (isPlainList(member)) for (const item of member) members.push(item);
      else if (member !== undefined) members.push(member);
    }
    if (members.length === 0) return members;
    values = members;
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

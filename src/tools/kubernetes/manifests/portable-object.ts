import { isPlainObject, type PlainObject, type PlainValue } from '../../../base/plain-value.js';
import { listAt, objectAt, textAt, valueAt } from '../../decoding/object-fields.js';
import { definitionAsV1 } from './definition-version.js';
import { editedAt, withMembers, without } from './edit-object.js';

/** The annotations with which Kubernetes and kubectl keep track of an object in one cluster. */
const CLUSTER_ANNOTATIONS = [
  'batch.kubernetes.io/job-tracking',
  'deployment.kubernetes.io/revision',
  'deprecated.daemonset.template.generation',
  'endpoints.kubernetes.io/last-change-trigger-time',
  'kubectl.kubernetes.io/last-applied-configuration',
  'kubernetes.io/service-account.uid',
  'pv.kubernetes.io/bind-completed',
  'pv.kubernetes.io/bound-by-controller',
  'volume.beta.kubernetes.io/storage-provisioner',
  'volume.kubernetes.io/selected-node',
  'volume.kubernetes.io/storage-provisioner',
];
const JOB_LABELS = ['controller-uid', 'job-name'].flatMap((name) => [
  name,
  `batch.kubernetes.io/${name}`,
]);

/** The further edits that some resources need. They run while the object has all its metadata. */
const EDITS: ReadonlyMap<string, (object: PlainObject) => PlainObject> = new Map([
  [
    'apiservices.apiregistration.k8s.io',
    (object) => withMembers(object, { apiVersion: 'apiregistration.k8s.io/v1' }),
  ],
  ['customresourcedefinitions.apiextensions.k8s.io', definitionAsV1],
  ['endpoints', portableEndpoints],
  ['jobs', portableJob],
  ['namespaces', (object) => without(object, [], ['spec'])],
  ['persistentvolumes', portableVolume],
  [
    'pods',
    (object) =>
      without(
        object,
        ['spec'],
        ['nodeName', 'priority', 'preemptionPolicy', 'overhead', 'ephemeralContainers'],
      ),
  ],
  ['secrets', portableSecret],
  ['services', portableService],
]);

/**
 * Returns an object as `manifests` writes it: without what its cluster has assigned to it, such as
 * its UID, status, node and addresses, so that any cluster accepts it.
 * @param keepsStatus whether `status` is a part of the object that its author writes
 */
export function portableObject(
  resource: string,
  object: PlainObject,
  keepsStatus: boolean,
): PlainObject {
  const edited = EDITS.get(resource)?.(object) ?? object;
  const metadata = objectAt(
    without(edited, ['metadata', 'annotations'], CLUSTER_ANNOTATIONS),
    'metadata',
  );
  const filled = (name: string) =>
    Object.keys(objectAt(metadata, name)).length > 0 ? metadata[name] : undefined;
  // Owner references are among what is dropped. In another cluster the owner has another UID, so
  // the garbage collector would delete the object.
  const kept = {
    name: metadata.name,
    namespace: metadata.namespace,
    labels: filled('labels'),
    annotations: filled('annotations'),
  };
  return withMembers(edited, {
    metadata: withMembers({}, kept),
    status: keepsStatus ? edited.status : undefined,
  });
}

/**
 * Removes the selector and the labels that the API server has generated from the Job's UID and
 * name.
 */
function portableJob(job: PlainObject): PlainObject {
  if (valueAt(job, 'spec', 'manualSelector') === true) return job;
  const unselected = without(job, ['spec'], ['selector']);
  const unlabelled = without(unselected, ['metadata', 'labels'], JOB_LABELS);
  return without(unlabelled, ['spec', 'template', 'metadata', 'labels'], JOB_LABELS);
}

/**
 * Keeps a volume reserved for a claim of the same name, and sets its reclaim policy to Retain. Two
 * clusters may now know the same disk, so deleting the claim in one of them must not erase it.
 */
function portableVolume(volume: PlainObject): PlainObject {
  const reserved = without(volume, ['spec', 'claimRef'], ['uid', 'resourceVersion']);
  return editedAt(reserved, ['spec'], (spec) =>
    withMembers(spec, { persistentVolumeReclaimPolicy: 'Retain' }),
  );
}

/**
 * Removes the token from a ServiceAccount's token Secret. It is valid only in the cluster that made
 * it, and the other cluster fills in its own.
 */
function portableSecret(secret: PlainObject): PlainObject {
  const isToken = secret.type === 'kubernetes.io/service-account-token';
  return isToken ? without(secret, [], ['data']) : secret;
}

function portableEndpoints(endpoints: PlainObject): PlainObject {
  const addresses = (subset: PlainObject, name: string) =>
    subset[name] === undefined
      ? undefined
      : listAt(subset, name)
          .filter(isPlainObject)
          .map((address) => without(address, ['targetRef'], ['uid', 'resourceVersion']));
  const subsets = listAt(endpoints, 'subsets')
    .filter(isPlainObject)
    .map((subset) =>
      withMembers(subset, {
        addresses: addresses(subset, 'addresses'),
        notReadyAddresses: addresses(subset, 'notReadyAddresses'),
      }),
    );
  return withMembers(endpoints, { subsets: subsets.length > 0 ? subsets : undefined });
}

/**
 * Removes the cluster IPs of a Service, and the node ports that the cluster has assigned. A node
 * port that a client has asked for stays; `managedFields` shows which those are. If the Service has
 * no `managedFields`, all node ports stay.
 */
function portableService(service: PlainObject): PlainObject {
  const managers = listAt(service, 'metadata', 'managedFields');
  const isChosen = (...path: string[]) =>
    managers.length === 0 ||
    managers.some((manager) => valueAt(manager, 'fieldsV1', 'f:spec', ...path) !== undefined);
  const portOf = (port: PlainValue): PlainValue => {
    if (!isPlainObject(port)) return port;
    const id = `k:{"port":${port.port},"protocol":"${textAt(port, 'protocol') ?? 'TCP'}"}`;
    return isChosen('f:ports', id, 'f:nodePort') ? port : without(port, [], ['nodePort']);
  };
  return editedAt(service, ['spec'], (spec) =>
    withMembers(spec, {
      clusterIP: spec.clusterIP === 'None' ? 'None' : undefined,
      clusterIPs: undefined,
      healthCheckNodePort: isChosen('f:healthCheckNodePort') ? spec.healthCheckNodePort : undefined,
      ports: spec.ports === undefined ? undefined : listAt(spec, 'ports').map(portOf),
    }),
  );
}

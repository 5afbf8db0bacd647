/*
 * The resources that are built into Kubernetes, with the names that kubectl accepts for them and
 * the directories in which an API server stores them. A snapshot has no API server to ask, so this
 * table is what turns `--kind deploy` into the keys below `/registry/deployments/`.
 */

/** A type of objects, with the names that kubectl accepts for it. */
export interface Resource {
  readonly plural: string;
  /** Empty for the core group. */
  readonly group: string;
  readonly kind: string;
  /** The singular and the short names, in lower case. */
  readonly aliases: readonly string[];
  /** The part of a key between the registry prefix and the namespace or name. */
  readonly directory: string;
}

/** For each group, its kinds. The words after a kind are its short names. */
const KINDS: Readonly<Record<string, string>> = {
  '': 'ConfigMap cm, Endpoints ep, Event ev, LimitRange limits, Namespace ns, Node no, PersistentVolume pv, PersistentVolumeClaim pvc, Pod po, PodTemplate, ReplicationController rc, ResourceQuota quota, Secret, Service svc, ServiceAccount sa',
  'admissionregistration.k8s.io':
    'MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding, MutatingWebhookConfiguration, ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding, ValidatingWebhookConfiguration',
  'apiextensions.k8s.io': 'CustomResourceDefinition crd crds',
  'apiregistration.k8s.io': 'APIService',
  apps: 'ControllerRevision, DaemonSet ds, Deployment deploy, ReplicaSet rs, StatefulSet sts',
  autoscaling: 'HorizontalPodAutoscaler hpa',
  batch: 'CronJob cj, Job',
  'certificates.k8s.io': 'CertificateSigningRequest csr, ClusterTrustBundle, PodCertificateRequest',
  'coordination.k8s.io': 'Lease, LeaseCandidate',
  'discovery.k8s.io': 'EndpointSlice',
  'events.k8s.io': 'Event ev',
  'flowcontrol.apiserver.k8s.io': 'FlowSchema, PriorityLevelConfiguration',
  'internal.apiserver.k8s.io': 'StorageVersion',
  'networking.k8s.io': 'IPAddress ip, Ingress ing, IngressClass, NetworkPolicy netpol, ServiceCIDR',
  'node.k8s.io': 'RuntimeClass',
  policy: 'PodDisruptionBudget pdb, PodSecurityPolicy psp',
  'rbac.authorization.k8s.io': 'ClusterRole, ClusterRoleBinding, Role, RoleBinding',
  'resource.k8s.io':
    'DeviceClass, DeviceTaintRule, ResourceClaim, ResourceClaimTemplate, ResourceSlice',
  'scheduling.k8s.io': 'PriorityClass pc',
  'storage.k8s.io':
    'CSIDriver, CSINode, CSIStorageCapacity, StorageClass sc, VolumeAttachment, VolumeAttributesClass vac',
  'storagemigration.k8s.io': 'StorageVersionMigration',
};

const CLUSTER_WIDE_KINDS =
  /^(Cluster|Mutating|Validating|CSI(Driver|Node)|StorageVersion)|Class$|^(Namespace|Node|PersistentVolume|CustomResourceDefinition|APIService|CertificateSigningRequest|FlowSchema|PriorityLevelConfiguration|IPAddress|ServiceCIDR|PodSecurityPolicy|DeviceTaintRule|ResourceSlice|VolumeAttachment)$/;

/** The directories that are not named after the plural of their resource. */
const DIRECTORIES: ReadonlyMap<string, string> = new Map([
  ['apiservices', 'apiregistration.k8s.io/apiservices'],
  ['customresourcedefinitions', 'apiextensions.k8s.io/customresourcedefinitions'],
  ['endpoints', 'services/endpoints'],
  ['ingresses', 'ingress'],
  ['nodes', 'minions'],
  ['podsecuritypolicies', 'podsecuritypolicy'],
  ['replicationcontrollers', 'controllers'],
  ['services', 'services/specs'],
]);

/** The resources of Kubernetes itself, those of the core group first. */
export const BUILT_IN_RESOURCES: readonly Resource[] = Object.entries(KINDS).flatMap(
  ([group, kinds]) =>
    kinds.split(', ').map((line) => {
      const [kind = '', ...shortNames] = line.split(' ');
      const singular = kind.toLowerCase();
      const plural = kind === 'Endpoints' ? singular : pluralOf(singular);
      const directory = DIRECTORIES.get(plural) ?? plural;
      return { plural, group, kind, aliases: [singular, ...shortNames], directory };
    }),
);

const BY_DIRECTORY: ReadonlyMap<string, Resource> = new Map(
  BUILT_IN_RESOURCES.toReversed().map((resource) => [resource.directory, resource]),
);

/** Returns the built-in resource that is stored in a directory. */
export function builtInAt(directory: string): Resource | undefined {
  return BY_DIRECTORY.get(directory);
}

/** Whether the objects of a built-in resource are in no namespace. */
export function isClusterWide(resource: Resource | undefined): boolean {
  return resource !== undefined && CLUSTER_WIDE_KINDS.test(resource.kind);
}

/** Returns the regular English plural. */
export function pluralOf(singular: string): string {
  if (/(s|x|z|ch|sh)$/.test(singular)) return `${singular}es`;
  return /[^aeiou]y$/.test(singular) ? `${singular.slice(0, -1)}ies` : `${singular}s`;
}

/** A kind as a user spelled it: `deploy`, `Widget`, `widgets.example.com`, `jobs.v1.batch`. */
export class KindName {
  readonly typed: string;
  readonly #name: string;
  /**
   * The API groups that the text after the first dot may mean: `v1.batch` is a group of that name,
   * or version `v1` of `batch`. Undefined if the name has no dot.
   */
  readonly #groups: readonly string[] | undefined;

  constructor(typed: string) {
    const [name = '', ...rest] = typed.toLowerCase().split('.');
    const hasVersion = /^v\d+((alpha|beta)\d+)?$/.test(rest[0] ?? '');
    this.typed = typed;
    this.#name = name;
    this.#groups =
      rest.length === 0
        ? undefined
        : [rest.join('.'), ...(hasVersion ? [rest.slice(1).join('.')] : [])];
  }

  /** As in kubectl, a built-in resource comes before custom resources of the same name. */
  get builtIn(): Resource | undefined {
    return BUILT_IN_RESOURCES.find((resource) => this.means(resource));
  }

  means({ plural, group, aliases }: Pick<Resource, 'plural' | 'group' | 'aliases'>): boolean {
    if (this.#groups !== undefined && !this.#groups.includes(group)) return false;
    return plural === this.#name || aliases.includes(this.#name) || plural === pluralOf(this.#name);
  }
}

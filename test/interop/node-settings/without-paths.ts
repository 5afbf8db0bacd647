/*
 * The settings of the real programs whose values are texts, but name no file by themselves. Some may
 * hold anything, such as `args`. A backup treats all like unknown ones, so only the test needs this
 * list. Each is under the first program that has it.
 */

const ETCD = `
  advertise-client-urls allowed-cn allowed-hostname auto-compaction-mode auto-compaction-retention
  backend-batch-interval backend-bbolt-freelist-type bootstrap-defrag-threshold-megabytes
  cipher-suites client-cert-allowed-hostname compaction-sleep-interval cors discovery
  discovery-endpoints discovery-fallback discovery-password discovery-proxy discovery-srv
  discovery-srv-name discovery-token discovery-user distributed-tracing-address
  distributed-tracing-instance-id distributed-tracing-service-name downgrade-check-time
  enable-grpc-gateway endpoints experimental-backend-bbolt-freelist-type
  experimental-bootstrap-defrag-threshold-megabytes experimental-compaction-sleep-interval
  experimental-distributed-tracing-address experimental-distributed-tracing-instance-id
  experimental-distributed-tracing-service-name experimental-downgrade-check-time
  experimental-enable-v2v3 experimental-memory-mlock experimental-snapshot-catchup-entries
  experimental-stop-grpc-service-on-defrag feature-gates host-whitelist initial-advertise-peer-urls
  initial-cluster initial-cluster-state initial-cluster-token listen-client-http-urls
  listen-client-urls listen-metrics-urls listen-peer-urls log-format log-level log-package-levels
  log-rotation-config-json logger max-concurrent-streams memory-mlock metrics name password
  peer-cert-allowed-cn peer-cert-allowed-hostname proxy server-name snapshot-catchup-entries
  tls-max-version tls-min-version token username v2-deprecation`;

const API_SERVER = `
  admission-control advertise-address allow-metric-labels api-audiences api-group api-version args
  as as-groups as-uid as-user-extra audience-match-policy audiences audit audit-log-format
  audit-log-mode audit-log-version audit-version audit-webhook-mode audit-webhook-version
  authentication-token-webhook-version authorization-mode authorization-webhook-version bind-address
  claim cluster component content-encoding content-type cors-allowed-origins current-context
  disable-admission-plugins disabled-metrics discovery-url effect egress-selector-type
  emulated-version enable-admission-plugins endpoint endpoint-reconciler-type enforce
  enforce-version etcd-prefix etcd-servers etcd-servers-overrides expression external-hostname
  failure-policy group install-hint interactive-mode key kind kubelet-preferred-address-types
  leader-name level log-json-info-buffer-size log-text-info-buffer-size logging-format
  match-condition-subject-access-review-version match-contains message namespace namespaces
  non-resource-path non-resource-urls oidc-client-id oidc-groups-claim oidc-groups-prefix
  oidc-issuer-url oidc-required-claim oidc-signing-algs oidc-username-claim oidc-username-prefix
  omit-stages operator path peer-advertise-ip peer-advertise-port prefix proxy-protocol proxy-url
  requestheader-allowed-names requestheader-extra-headers-prefix requestheader-group-headers
  requestheader-uid-headers requestheader-username-headers required-value resource resource-lock
  resource-names resources runtime-classes scope-name secret server service-account-issuer
  service-account-jwks-uri service-cluster-ip-range service-node-port-range
  show-hidden-metrics-for-version storage-backend storage-media-type
  strict-transport-security-directives subject-access-review-version tls-cipher-suites
  tls-server-name type url user user-groups usernames users v value value-expression values verbs
  version vmodule warn warn-version watch-cache-sizes`;

const CONTROLLER_MANAGER_AND_SCHEDULER = `
  accept-content-types authorization-always-allow-paths bind-verb cidr-allocator-type cloud-provider
  cluster-cidr cluster-name controllers defaulting-type external-cloud-volume-plugin filter-verb
  ignored-resource-groups ignored-resources kube-api-content-type leader-elect-resource-lock
  leader-elect-resource-name leader-elect-resource-namespace master match-label-keys match-labels
  node-affinity-policy node-taints-policy preempt-verb prioritize-verb resource-name
  resource-namespace scheduler-name topology-key url-prefix when-unsatisfiable`;

const KUBELET = `
  address allowed-unsafe-sysctls cache-type cgroup-driver cgroup-root cluster-dns cluster-domain
  config-map-and-secret-change-detection-strategy container-log-max-size containerd-namespace
  cpu-manager-policy cpu-manager-policy-options enforce-node-allocatable event-storage-age-limit
  event-storage-event-limit eviction-hard eviction-minimum-reclaim eviction-soft
  eviction-soft-grace-period file-pattern format hairpin-mode healthz-bind-address hostname-override
  image-pull-credentials-verification-policy info-buffer-size kube-reserved kube-reserved-cgroup
  kubelet-cgroups limits manifest-url manifest-url-header match-images memory-manager-policy mode
  node-ip node-labels optional-service-account-annotation-keys pod-cidr pod-infra-container-image
  preloaded-images-verification-allowlist provider-id qos-reserved register-with-taints
  required-service-account-annotation-keys reserved-cpus reserved-memory reserved-system-cpus
  runtime-cgroups seccomp-default service-account-token-audience static-pod-url static-pod-urlheader
  storage-driver-db storage-driver-host storage-driver-password storage-driver-table
  storage-driver-user swap-behavior system-cgroups system-reserved system-reserved-cgroup
  topology-manager-policy topology-manager-policy-options topology-manager-scope`;

export const WITHOUT_PATHS: ReadonlySet<string> = new Set(
  [ETCD, API_SERVER, CONTROLLER_MANAGER_AND_SCHEDULER, KUBELET].flatMap((names) =>
    names.trim().split(/\s+/),
  ),
);

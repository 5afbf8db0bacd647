/*
 * The flags and fields with which etcd, the API server, the controller manager, the scheduler and the
 * kubelet name paths. `test/interop/node-settings` takes all settings from the real programs, and fails
 * for one that is neither here nor known to name no path.
 *
 * A field has the form of a flag. If its name alone is too common, that of its parent precedes it.
 */

/** The controller manager has a certificate and a key for each of these signers. */
const SIGNERS = [
  '',
  'kube-apiserver-client-',
  'kubelet-client-',
  'kubelet-serving-',
  'legacy-unknown-',
];

const SETTINGS = {
  /** The program fails without it. */
  input: [
    // etcd
    ...['cert-file', 'key-file', 'client-cert-file', 'client-key-file', 'trusted-ca-file'].flatMap(
      (name) => [name, `peer-${name}`],
    ),
    ...['auth-token', 'client-crl-file', 'config-file', 'peer-crl-file'],
    // Several programs of Kubernetes
    ...['allow-metric-labels-manifest', 'client-ca-file', 'cloud-config', 'config', 'kubeconfig'],
    ...['authentication-kubeconfig', 'authorization-kubeconfig', 'requestheader-client-ca-file'],
    ...['tls-cert-file', 'tls-private-key-file', 'tls-sni-cert-key'],
    // The API server
    ...['admission-control-config-file', 'egress-selector-config-file', 'tracing-config-file'],
    ...['audit-policy-file', 'audit-webhook-config-file', 'encryption-provider-config'],
    ...['authentication-config', 'authentication-token-webhook-config-file', 'token-auth-file'],
    ...['authorization-config', 'authorization-policy-file', 'authorization-webhook-config-file'],
    ...['etcd-cafile', 'etcd-certfile', 'etcd-keyfile', 'oidc-ca-file', 'peer-ca-file'],
    ...['kubelet-certificate-authority', 'kubelet-client-certificate', 'kubelet-client-key'],
    ...['proxy-client-cert-file', 'proxy-client-key-file'],
    ...['service-account-key-file', 'service-account-signing-key-file'],
    ...['ca-bundle', 'client-cert', 'kube-config-file', 'plugins-path'],
    // The controller manager
    ...SIGNERS.flatMap((name) => ['cert', 'key'].map((of) => `cluster-signing-${name}${of}-file`)),
    ...['leader-migration-config', 'root-ca-file', 'service-account-private-key-file'],
    ...['pv-recycler-pod-template-filepath-hostpath', 'pv-recycler-pod-template-filepath-nfs'],
    // The scheduler
    'ca-file',
    // The kubelet
    ...['client-cafile', 'config-dir', 'image-credential-provider-config', 'resolv-conf'],
    // A kubeconfig
    ...['certificate-authority', 'client-certificate', 'client-key', 'token-file'],
  ],
  /** It may be missing, or is read only at the first start. */
  'optional-input': [
    ...['bootstrap-kubeconfig', 'container-hints'],
    ...['discovery-cacert', 'discovery-cert', 'discovery-key'],
    ...['secure-cacert', 'secure-cert', 'secure-key'],
  ],
  /** The program reads what it finds there. */
  directory: ['cert-dir', 'pod-manifest-path', 'static-pod-path'],
  /** The program creates it. */
  output: [
    ...[
      'data-dir',
      'wal-dir',
      'log-output',
      'log-outputs',
      'audit-log-path',
      'log-dir',
      'log-file',
    ],
    ...['debug-socket-path', 'lock-file', 'pod-logs-dir', 'root-dir', 'write-config-to'],
    ...['flex-volume-plugin-dir', 'volume-plugin-dir'],
    // The program that serves this socket may come later.
    'uds-name',
  ],
  /** Another program must serve it. */
  socket: [
    ...['container-runtime-endpoint', 'containerd', 'image-service-endpoint'],
    ...['kms-endpoint', 'service-account-signing-endpoint'],
  ],
  /** The program runs it, or what is in it. */
  program: ['exec-command', 'experimental-mounter-path', 'image-credential-provider-bin-dir'],
  /** In spite of its name, it is no file that another machine could use. */
  none: ['boot-id-file', 'machine-id-file', 'runtime-config', 'issuer-certificate-authority'],
} as const;

/** The settings whose file is YAML. The EncryptionConfiguration has a check of its own. */
export const YAML_SETTINGS: ReadonlySet<string> = new Set([
  ...['config', 'config-dir', 'config-file', 'image-credential-provider-config'],
  ...['kubeconfig', 'authentication-kubeconfig', 'authorization-kubeconfig'],
  ...['admission-control-config-file', 'egress-selector-config-file', 'tracing-config-file'],
  ...['audit-policy-file', 'audit-webhook-config-file', 'authentication-config'],
  ...['authentication-token-webhook-config-file', 'authorization-config'],
  ...['authorization-webhook-config-file', 'leader-migration-config'],
  // k3s and RKE2
  ...['private-registry', 'pod-security-admission-config-file'],
]);

export type KnownUse = keyof typeof SETTINGS;

export const KNOWN_USES: ReadonlyMap<string, KnownUse> = new Map(
  Object.entries(SETTINGS).flatMap(([use, names]) =>
    names.map((name) => [name, use as KnownUse] as const),
  ),
);

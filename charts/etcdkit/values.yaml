# The image that the Containerfile builds. An empty tag means the chart's appVersion.
image:
  repository: etcdkit
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# helm upgrade can raise this. To lower it, see removedMember.
replicas: 3
# The last pod, such as RELEASE-2, after "etcdctl member remove". Allows one replica less.
removedMember: ""
clusterDomain: cluster.local

# Clients and members must present certificates. A Secret has the keys tls.crt, tls.key and ca.crt.
tls:
  enabled: true
  # Empty: RELEASE-tls.
  secretName: ""
  # Required. For connections between members. Whoever has a certificate of its authority can act
  # as a member, so that authority must sign nothing else.
  peerSecretName: ""

storage:
  size: 8Gi
  # Empty: the default class.
  className: ""

# The leader makes the backups.
backup:
  enabled: true
  # The URL of a bucket, or a path in extraVolumeMounts. Empty: a second volume of each member.
  to: ""
  schedule: "0 * * * *"
  keep: 1h:24,1d:14
  # The second volume.
  storage:
    size: 16Gi
    className: ""

# Fills the empty volume of a new release from backups. It needs replicas: 1. When that member is
# ready, empty "from" and raise replicas.
restore:
  # The URL of a bucket, or a path in extraVolumeMounts.
  from: ""
  # Further flags of "backup restore", such as --time=2026-01-31T12:00:00Z or --for=kubernetes.
  extraArgs: []

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  # Empty: that of Prometheus.
  interval: ""
  labels: {}

# Further flags of the server, such as --quota-backend-bytes=4294967296.
extraArgs: []
# Sources of variables, such as a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the
# bucket, or with ETCD_JOIN_USER=root:PASSWORD if authentication is enabled.
envFrom: []
extraVolumes: []
extraVolumeMounts: []

podAnnotations: {}
podLabels: {}
# Where the platform assigns users, as OpenShift does, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

resources:
  requests:
    cpu: 250m
    memory: 512Mi
# Empty: the namespace's default account, whose token is not mounted.
serviceAccountName: ""
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Empty: the members prefer different nodes.
affinity: {}

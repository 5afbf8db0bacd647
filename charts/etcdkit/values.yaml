# The image that the Containerfile builds. An empty tag means the chart's appVersion.
image:
  repository: etcdkit
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

replicas: 3
clusterDomain: cluster.local

# Clients and members must present certificates. A Secret has the keys tls.crt, tls.key and ca.crt.
tls:
  enabled: true
  # Empty: RELEASE-tls.
  secretName: ""
  # For connections between members. Whoever has a certificate of its authority can act as a
  # member, so give it an authority of its own. Empty: the Secret of secretName.
  peerSecretName: ""

storage:
  size: 8Gi
  # Empty: the default class.
  className: ""

# The leader makes the backups.
backup:
  enabled: true
  # s3://BUCKET/PREFIX. Empty: a second volume of each member.
  to: ""
  schedule: "0 * * * *"
  keep: 1h:24,1d:14
  # The second volume.
  storage:
    size: 16Gi
    className: ""

# Further flags of the server, such as --quota-backend-bytes=4294967296.
extraArgs: []
# Sources of variables, such as a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the
# bucket, or with ETCD_JOIN_USER=root:PASSWORD if authentication is enabled.
envFrom: []

resources:
  requests:
    cpu: 250m
    memory: 512Mi
# Empty: the namespace's default account, whose token is not mounted.
serviceAccountName: ""
nodeSelector: {}
tolerations: []
# Empty: the members prefer different nodes.
affinity: {}

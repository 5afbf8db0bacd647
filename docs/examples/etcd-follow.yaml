# Continuous backup of a kubeadm control plane, encrypted, kept two weeks. See ../backups.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: etcd-follow
  namespace: kube-system
spec:
  selector:
    matchLabels: { app: etcd-follow }
  template:
    metadata:
      labels: { app: etcd-follow }
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      priorityClassName: system-cluster-critical
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""
      tolerations:
        - { key: node-role.kubernetes.io/control-plane, effect: NoSchedule }
      containers:
        - name: follow
          image: registry.example.com/etcdkit:0.4.0-dev
          command:
            - etcdkit
            - backup
            - follow
            - --to=$(BACKUP_TO)
            - --recipient=$(BACKUP_RECIPIENT)
            - --keep-within=14d
            - --keep=1M:12
            - --metrics-file=/var/lib/node_exporter/etcd-backup.prom
            - --kubeadm
            - --include-control-plane
          # BACKUP_TO, BACKUP_RECIPIENT and the credentials of the bucket
          envFrom:
            - secretRef: { name: etcd-follow }
          env:
            - { name: HOME, value: /tmp }
          resources:
            requests: { cpu: 50m, memory: 256Mi }
          securityContext:
            # kubeadm's keys belong to root.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # If the static pods read files in other places, mount those too, at the same paths.
          volumeMounts:
            - { name: kubernetes, mountPath: /etc/kubernetes, readOnly: true }
            - { name: kubelet-pki, mountPath: /var/lib/kubelet/pki, readOnly: true }
            - { name: kubelet-config, mountPath: /var/lib/kubelet/config.yaml, readOnly: true }
            - { name: kubelet-flags, mountPath: /var/lib/kubelet/kubeadm-flags.env, readOnly: true }
            - name: kubelet-instance
              mountPath: /var/lib/kubelet/instance-config.yaml
              readOnly: true
            - { name: metrics, mountPath: /var/lib/node_exporter }
            - { name: temporary, mountPath: /tmp }
      volumes:
        - name: kubernetes
          hostPath: { path: /etc/kubernetes, type: Directory }
        # Not all of /var/lib/kubelet, which has the volumes of other pods.
        - name: kubelet-pki
          hostPath: { path: /var/lib/kubelet/pki, type: Directory }
        - name: kubelet-config
          hostPath: { path: /var/lib/kubelet/config.yaml, type: File }
        - name: kubelet-flags
          hostPath: { path: /var/lib/kubelet/kubeadm-flags.env, type: File }
        # Remove this volume and its mount if the nodes lack the file, as before Kubernetes 1.34.
        - name: kubelet-instance
          hostPath: { path: /var/lib/kubelet/instance-config.yaml, type: File }
        - name: metrics
          hostPath: { path: /var/lib/node_exporter, type: DirectoryOrCreate }
        - name: temporary
          emptyDir: {}

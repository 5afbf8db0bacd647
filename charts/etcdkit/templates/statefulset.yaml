{{- $name := include "etcdkit.name" . }}
{{- $domain := include "etcdkit.domain" . }}
{{- $scheme := ternary "https" "http" .Values.tls.enabled }}
{{- $secret := .Values.tls.secretName | default (printf "%s-tls" $name) }}
{{- $hasBackupVolume := and .Values.backup.enabled (not .Values.backup.to) }}
{{- $peers := list }}
{{- $endpoints := list }}
{{- range until (int .Values.replicas) }}
{{- $peers = append $peers (printf "%s-%d=%s://%s-%d.%s:2380" $name . $scheme $name . $domain) }}
{{- $endpoints = append $endpoints (printf "%s://%s-%d.%s:2379" $scheme $name . $domain) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  labels: {{- include "etcdkit.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-members
  # No member is ready until the others run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "etcdkit.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "etcdkit.labels" . | nindent 8 }}
    spec:
      # A Service named etcd would set ETCD_* variables, which the server reads as flags.
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "etcdkit.selector" . | nindent 20 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: etcd
          image: {{ printf "%s:%v" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/local/bin/etcd]
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls={{ $scheme }}://$(POD_NAME).{{ $domain }}:2379
            - --initial-advertise-peer-urls={{ $scheme }}://$(POD_NAME).{{ $domain }}:2380
            - --initial-cluster={{ join "," $peers }}
            - --initial-cluster-token={{ $domain }}
            # A member with an empty volume replaces its former self in the running cluster. A new
            # cluster is formed only if all members say that they have no data.
            - --join={{ join "," $endpoints }}
            - --join-or-create
            - --replace=$(POD_NAME)
            {{- if .Values.tls.enabled }}
            - --client-cert-auth
            - --cert-file=/etc/etcd/tls/tls.crt
            - --key-file=/etc/etcd/tls/tls.key
            - --trusted-ca-file=/etc/etcd/tls/ca.crt
            - --join-cert=/etc/etcd/tls/tls.crt
            - --join-key=/etc/etcd/tls/tls.key
            - --join-cacert=/etc/etcd/tls/ca.crt
            - --peer-client-cert-auth
            - --peer-cert-file=/etc/etcd/peer-tls/tls.crt
            - --peer-key-file=/etc/etcd/peer-tls/tls.key
            - --peer-trusted-ca-file=/etc/etcd/peer-tls/ca.crt
            # A pod's address changes, and its reverse DNS name may be that of either Service.
            - --peer-skip-client-san-verification
            {{- end }}
            {{- if .Values.backup.enabled }}
            - {{ printf "--backup-to=%s" (.Values.backup.to | default "/var/lib/etcd-backups/backups") | quote }}
            - {{ printf "--backup-schedule=%s" .Values.backup.schedule | quote }}
            {{- with .Values.backup.keep }}
            - {{ printf "--backup-keep=%s" . | quote }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          envFrom: {{ toJson .Values.envFrom }}
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          # A starting member answers no probe while it waits for a majority or imports a snapshot.
          # A restart would not help, so it gets a day.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 17280
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 15
            failureThreshold: 8
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: tmp, mountPath: /tmp}
            {{- if $hasBackupVolume }}
            - {name: backups, mountPath: /var/lib/etcd-backups}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/etcd/tls, readOnly: true}
            - {name: peer-tls, mountPath: /etc/etcd/peer-tls, readOnly: true}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ $secret | quote }}
            defaultMode: 288 # 0440
        - name: peer-tls
          secret:
            secretName: {{ .Values.tls.peerSecretName | default $secret | quote }}
            defaultMode: 288 # 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "etcdkit.claim" .Values.storage | nindent 8 }}
    {{- if $hasBackupVolume }}
    - metadata:
        name: backups
      spec: {{- include "etcdkit.claim" .Values.backup.storage | nindent 8 }}
    {{- end }}

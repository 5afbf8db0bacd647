{{- $name := include "etcdkit.name" . }}
{{- $domain := include "etcdkit.domain" . }}
{{- $scheme := ternary "https" "http" .Values.tls.enabled }}
{{- $secret := .Values.tls.secretName | default (printf "%s-tls" $name) }}
{{- include "etcdkit.checkValues" . }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $claims := dict "data" .Values.storage }}
{{- if and .Values.backup.enabled (not .Values.backup.to) }}
{{- $_ := set $claims "backups" .Values.backup.storage }}
{{- end }}
{{- /* A StatefulSet cannot lose a volume, and the earlier backups stay readable. */}}
{{- range ($installed.spec).volumeClaimTemplates }}
{{- if eq .metadata.name "backups" }}
{{- $_ := set $claims "backups" $.Values.backup.storage }}
{{- end }}
{{- end }}
{{- $hasBackupVolume := hasKey $claims "backups" }}
{{- include "etcdkit.checkChange" (dict "chart" . "installed" $installed "claims" $claims) }}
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
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      # A Service named etcd would set ETCD_* variables, which the server reads as flags.
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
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
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- if .Values.restore.from }}
      {{- $peerUrl := printf "%s://%s-0.%s:2380" $scheme $name $domain }}
      initContainers:
        - name: restore
          {{- include "etcdkit.container" . | nindent 10 }}
          command: [/usr/local/bin/etcdkit]
          args:
            - backup
            - restore
            - {{ .Values.restore.from | quote }}
            - --if-missing
            - --data-dir=/var/lib/etcd/data
            - --name={{ $name }}-0
            - --initial-cluster={{ $name }}-0={{ $peerUrl }}
            - --initial-advertise-peer-urls={{ $peerUrl }}
            - --initial-cluster-token={{ $domain }}
            {{- range .Values.restore.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          volumeMounts: {{- include "etcdkit.mounts" . | nindent 12 }}
      {{- end }}
      containers:
        - name: etcd
          {{- include "etcdkit.container" . | nindent 10 }}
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
          volumeMounts: {{- include "etcdkit.mounts" . | nindent 12 }}
            {{- if $hasBackupVolume }}
            - {name: backups, mountPath: /var/lib/etcd-backups}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/etcd/tls, readOnly: true}
            - {name: peer-tls, mountPath: /etc/etcd/peer-tls, readOnly: true}
            {{- end }}
      volumes:
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
        - name: tmp
          emptyDir: {}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ $secret | quote }}
            defaultMode: 288 # 0440
        - name: peer-tls
          secret:
            secretName: {{ .Values.tls.peerSecretName | quote }}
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

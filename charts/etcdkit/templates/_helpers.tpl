{{/* The name of the objects. It is part of Service names, and of labels that add a hash to it. */}}
{{- define "etcdkit.name" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) -}}
{{- fail "the release name must begin with a letter, and have no dots and at most 52 characters" -}}
{{- end -}}
{{- .Release.Name -}}
{{- end -}}

{{- define "etcdkit.selector" -}}
app.kubernetes.io/name: etcdkit
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "etcdkit.labels" -}}
{{ include "etcdkit.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The domain below which each member has a DNS name. */}}
{{- define "etcdkit.domain" -}}
{{ include "etcdkit.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The spec of a claim, from a size and a className. */}}
{{- define "etcdkit.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .size | quote }}
{{- end -}}

{{/* What the server's container and the one that restores have in common. */}}
{{- define "etcdkit.container" -}}
image: {{ printf "%s:%v" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
envFrom: {{ toJson .Values.envFrom }}
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{- define "etcdkit.mounts" -}}
- {name: data, mountPath: /var/lib/etcd}
- {name: tmp, mountPath: /tmp}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end -}}

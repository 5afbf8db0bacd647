{{/* Refuses values that contradict each other. */}}
{{- define "etcdkit.checkValues" -}}
{{- $name := include "etcdkit.name" . }}
{{- if not (hasKey .Values "restore") }}
{{- fail "--reuse-values hides the defaults of this chart: use --reset-then-reuse-values" }}
{{- end }}
{{- range $value, $path := dict "backup.to" .Values.backup.to "restore.from" .Values.restore.from }}
{{- $isReachable := not (hasPrefix "/" ($path | default "")) }}
{{- range $.Values.extraVolumeMounts }}
{{- $isReachable = or $isReachable (hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" (clean $path))) }}
{{- end }}
{{- if not $isReachable }}
{{- fail (printf "%s is a path in none of extraVolumeMounts" $value) }}
{{- end }}
{{- end }}
{{- /* The server refuses it too, but only after a member has been restarted with it. */}}
{{- if regexMatch "[0-9]m:" (.Values.backup.keep | default "") }}
{{- fail (printf "backup.keep=%s could mean months or minutes: write mo or min for m" .Values.backup.keep) }}
{{- end }}
{{- /* Beside other members, one that lost its volume would restore a second cluster. */}}
{{- if and .Values.restore.from (gt (int .Values.replicas) 1) }}
{{- fail "restore.from needs replicas=1. When that member is ready, upgrade with --set restore.from=,replicas=3, and the others join it" }}
{{- end }}
{{- with .Values.removedMember }}
{{- if ne . (printf "%s-%d" $name (int $.Values.replicas)) }}
{{- fail (printf "removedMember=%s does not fit replicas=%d. Unless you remove a member now, upgrade with --set removedMember=" . (int $.Values.replicas)) }}
{{- end }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.tls.peerSecretName) }}
{{- fail (printf "tls.peerSecretName must name a Secret from another authority than that of the clients, or every client can act as a member. Members that run without one must first keep their Secret, with --set tls.peerSecretName=%s; see \"Separate the peers' CA\" in docs/operating.md" (.Values.tls.secretName | default (printf "%s-tls" $name))) }}
{{- end }}
{{- end -}}

{{/*
Refuses what the apiserver would reject or the cluster would not survive, with the steps that work.
It takes the chart, the installed StatefulSet and the wanted claims. "helm template" and
"helm rollback" do not look at what is installed.
*/}}
{{- define "etcdkit.checkChange" -}}
{{- include "etcdkit.checkOldVolumes" . }}
{{- if .installed }}
{{- include "etcdkit.checkAddresses" . }}
{{- include "etcdkit.checkReplicas" . }}
{{- include "etcdkit.checkClaims" . }}
{{- $had := .installed.spec.template.spec.securityContext }}
{{- $wanted := .chart.Values.podSecurityContext }}
{{- if and (ne (int64 $had.runAsUser) (int64 $wanted.runAsUser)) (eq ($wanted.fsGroupChangePolicy | default "") "OnRootMismatch") }}
{{- fail "another user cannot read the members' files: upgrade with --set podSecurityContext.fsGroupChangePolicy=Always" }}
{{- end }}
{{- end }}
{{- end -}}

{{/* A pod with an old volume starts as its old self, whatever cluster the others are. */}}
{{- define "etcdkit.checkOldVolumes" -}}
{{- $name := include "etcdkit.name" .chart }}
{{- $namespace := .chart.Release.Namespace }}
{{- $values := .chart.Values }}
{{- $running := int (.installed.spec).replicas }}
{{- $restored := "" }}
{{- range (((.installed.spec).template).spec).initContainers }}
{{- if eq .name "restore" }}{{ $restored = index .args 2 }}{{ end }}
{{- end }}
{{- if and $values.restore.from .installed (ne $restored $values.restore.from) }}
{{- fail (printf "restore.from fills only the empty volume of a new release. Install another release, or discard this one's data first:\n  helm -n %s uninstall %s\n  kubectl -n %s delete pvc%s" $namespace $name $namespace (include "etcdkit.dataClaims" (list $name 0 $running))) }}
{{- end }}
{{- $old := "" }}
{{- if or $running $values.restore.from }}
{{- range untilStep $running (int $values.replicas) 1 }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $namespace $claim }}{{ $old = printf "%s %s" $old $claim }}{{ end }}
{{- end }}
{{- end }}
{{- if $old }}
{{- $revive := ternary "" (printf " If these pods were stopped without \"member remove\", first start them again with \"kubectl -n %s scale statefulset %s --replicas=%d\"." $namespace $name (int $values.replicas)) (eq $running 0) }}
{{- fail (printf "a new member needs an empty volume.%s If the earlier members have left the cluster and you do not need their data, delete it and try again:\n  kubectl -n %s delete pvc%s" $revive $namespace $old) }}
{{- end }}
{{- end -}}

{{/* The claims of some pods, each after a space, from a name, the first number and the end. */}}
{{- define "etcdkit.dataClaims" -}}
{{- range untilStep (index . 1) (index . 2) 1 }} data-{{ index $ 0 }}-{{ . }}{{ end }}
{{- end -}}

{{/* The cluster stores the peer URLs of its members. */}}
{{- define "etcdkit.checkAddresses" -}}
{{- $scheme := ternary "https" "http" .chart.Values.tls.enabled }}
{{- $flag := printf "--initial-advertise-peer-urls=%s://$(POD_NAME).%s:2380" $scheme (include "etcdkit.domain" .chart) }}
{{- if not (has $flag (index .installed.spec.template.spec.containers 0).args) }}
{{- fail "the members would not find each other after a change of tls.enabled or clusterDomain. Make a backup, and install another release with restore.from" }}
{{- end }}
{{- end -}}

{{- define "etcdkit.checkReplicas" -}}
{{- $name := include "etcdkit.name" .chart }}
{{- $namespace := .chart.Release.Namespace }}
{{- $values := .chart.Values }}
{{- $fewer := sub (int .installed.spec.replicas) 1 }}
{{- $wanted := int64 $values.replicas }}
{{- if or (lt $wanted $fewer) (and (eq $wanted $fewer) (not $values.removedMember)) }}
{{- $etcdctl := printf "kubectl -n %s exec %s-0 -c etcd -- etcdctl" $namespace $name }}
{{- if $values.tls.enabled }}
{{- $etcdctl = printf "%s --endpoints=https://%s-0.%s:2379 --cacert=/etc/etcd/tls/ca.crt --cert=/etc/etcd/tls/tls.crt --key=/etc/etcd/tls/tls.key" $etcdctl $name (include "etcdkit.domain" .chart) }}
{{- end }}
{{- fail (printf "a stopped member still counts for the majority. Remove one member at a time, first %s-%d:\n  %s member list\n  %s member remove ID\nThen upgrade with --set replicas=%d,removedMember=%s-%d and delete its data:\n  kubectl -n %s delete pvc data-%s-%d" $name $fewer $etcdctl $etcdctl $fewer $name $fewer $namespace $name $fewer) }}
{{- end }}
{{- end -}}

{{/* The apiserver allows no change to the claims of a StatefulSet. */}}
{{- define "etcdkit.checkClaims" -}}
{{- $name := include "etcdkit.name" .chart }}
{{- $kubectl := printf "kubectl -n %s" .chart.Release.Namespace }}
{{- $orphan := printf "%s delete statefulset %s --cascade=orphan" $kubectl $name }}
{{- $had := dict }}
{{- range .installed.spec.volumeClaimTemplates }}
{{- $_ := set $had .metadata.name .spec }}
{{- end }}
{{- range $claim, $wanted := .claims }}
{{- $spec := get $had $claim }}
{{- if not $spec }}
{{- fail (printf "a StatefulSet cannot get a volume for backups. Set backup.to, or delete it, which keeps the pods running:\n  %s\nThen upgrade again, and delete one pod at a time while the others are ready" $orphan) }}
{{- else if ne ($spec.storageClassName | default "") ($wanted.className | default "") }}
{{- fail (printf "a StatefulSet cannot change the class of its %s volumes. Delete it, which keeps the pods running:\n  %s\nThen upgrade again. With three or more members, replace one volume at a time while the others are ready: delete its claim, which discards its contents, and its pod. With fewer, use a backup and restore.from" $claim $orphan) }}
{{- else if ne (include "etcdkit.bytes" $spec.resources.requests.storage) (include "etcdkit.bytes" $wanted.size) }}
{{- $steps := "" }}
{{- range until (int $.installed.spec.replicas) }}
{{- $steps = printf "%s\n  %s patch pvc %s-%s-%d -p '{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"%v\"}}}}'" $steps $kubectl $claim $name . $wanted.size }}
{{- end }}
{{- fail (printf "a StatefulSet cannot change the size of its %s volumes, and a volume cannot shrink. Enlarge the volumes, and delete the StatefulSet, which keeps the pods running:%s\n  %s\nThen upgrade again" $claim $steps $orphan) }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The bytes of a quantity. The apiserver returns 1024Mi as 1Gi. */}}
{{- define "etcdkit.bytes" -}}
{{- $text := toString . }}
{{- $unit := regexFind "[A-Za-z]+$" $text }}
{{- $units := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (trimSuffix $unit $text) (get $units $unit | default 1) | int64 }}
{{- end -}}

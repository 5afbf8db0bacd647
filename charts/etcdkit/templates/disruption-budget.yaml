apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "etcdkit.name" . | quote }}
  labels: {{- include "etcdkit.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "etcdkit.selector" . | nindent 6 }}

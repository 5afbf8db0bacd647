apiVersion: v1
kind: Service
metadata:
  name: {{ include "etcdkit.name" . | quote }}
  labels: {{- include "etcdkit.labels" . | nindent 4 }}
spec:
  selector: {{- include "etcdkit.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etcdkit.name" . }}-members
  labels: {{- include "etcdkit.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "etcdkit.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
    - name: peer
      port: 2380
      targetPort: peer
    - name: metrics
      port: 2381
      targetPort: metrics

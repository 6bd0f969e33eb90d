# Gives each pod a name. Pods must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rainstorm.name" . }}-nodes
  labels: {{- include "rainstorm.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "rainstorm.selector" . | nindent 4 }}
  ports:
    - { name: nodes, port: 4600, protocol: TCP }
    - { name: gossip, port: 4600, protocol: UDP }
    - { name: metrics, port: 9600, protocol: TCP }
{{- if .Values.tlsSecret }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rainstorm.name" . }}
  labels: {{- include "rainstorm.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "rainstorm.selector" . | nindent 4 }}
    app.kubernetes.io/component: master
  ports:
    - { name: https, port: 4680, targetPort: http }
    - { name: postgres, port: 5432, targetPort: postgres }
{{- end }}

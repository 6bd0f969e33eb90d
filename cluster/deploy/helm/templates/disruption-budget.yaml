# Masters and workers both store chunks, so they share one budget.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "rainstorm.name" . }}
  labels: {{- include "rainstorm.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "rainstorm.selector" . | nindent 6 }}

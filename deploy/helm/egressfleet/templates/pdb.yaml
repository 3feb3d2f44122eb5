{{- if .Values.podDisruptionBudget.enabled }}
{{- range (include "egressfleet.parts" . | fromYaml).parts }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "egressfleet.fullname" $ }}-{{ .name }}
  labels: {{- include "egressfleet.labels" $ | nindent 4 }}
spec:
  # With one replica, minAvailable would block node drains.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "egressfleet.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ .name }}
{{- end }}
{{- end }}

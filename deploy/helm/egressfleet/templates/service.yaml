apiVersion: v1
kind: Service
metadata:
  name: {{ include "egressfleet.fullname" . }}-api
  labels: {{- include "egressfleet.labels" . | nindent 4 }}
  {{- with .Values.api.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.api.service.type }}
  selector:
    {{- include "egressfleet.selector" . | nindent 4 }}
    egressfleet/api: "true"
  ports:
    - {name: api, port: {{ .Values.api.port }}, targetPort: api}
---
# Headless, because Prometheus scrapes each Pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "egressfleet.fullname" . }}-metrics
  labels:
    {{- include "egressfleet.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  # The metrics of unready Pods are needed to diagnose them.
  publishNotReadyAddresses: true
  selector: {{- include "egressfleet.selector" . | nindent 4 }}
  ports:
    - {name: metrics, port: {{ .Values.metrics.port }}, targetPort: metrics}

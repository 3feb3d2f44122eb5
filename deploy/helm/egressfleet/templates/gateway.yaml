{{- /* deployment.yaml and pdb.yaml render the gateway's other objects. */ -}}
{{- if (.Values.gateway).enabled }}
{{- range $setting, $value := dict "port" "port" "shutdownGrace" "shutdownGraceSeconds" }}
{{- if hasKey (($.Values.config).gateway | default dict) $setting }}
{{- fail (printf "config.gateway.%s would not match the Pod; set gateway.%s instead" $setting $value) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "egressfleet.fullname" . }}-gateway
  labels: {{- include "egressfleet.labels" . | nindent 4 }}
  {{- with .Values.gateway.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.gateway.service }}
  type: {{ .type }}
  {{- /* A load balancer that refuses affinity would stop following the Service's changes. */}}
  {{- $affinity := .sessionAffinity | default (eq .type "LoadBalancer" | ternary "None" "ClientIP") }}
  sessionAffinity: {{ $affinity }}
  {{- if eq $affinity "ClientIP" }}
  # The most that Kubernetes allows. It counts from a client's last new connection, whereas gateway.sessionTimeout counts
  # from a sticky id's last request, which may come hours later on the same connection.
  sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}
  {{- end }}
  {{- if ne .type "ClusterIP" }}
  externalTrafficPolicy: {{ .externalTrafficPolicy }}
  {{- end }}
  {{- with .loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector:
    {{- include "egressfleet.selector" . | nindent 4 }}
    app.kubernetes.io/component: gateway
  ports:
    # appProtocol stops a service mesh from treating proxy requests as ordinary HTTP.
    - {name: gateway, port: {{ .Values.gateway.port }}, targetPort: gateway, appProtocol: tcp}
---
# The API asks every gateway for its traffic, and the gateways share their limits. It includes unready Pods, because
# they are the ones to report, and a gateway must meet the others before it gets clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "egressfleet.fullname" . }}-peers
  labels: {{- include "egressfleet.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "egressfleet.selector" . | nindent 4 }}
    app.kubernetes.io/component: gateway
  ports:
    - {name: gateway, port: {{ .Values.gateway.port }}, targetPort: gateway, appProtocol: tcp}
{{- if .Values.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "egressfleet.gatewayServiceAccount" . }}
  labels: {{- include "egressfleet.labels" . | nindent 4 }}
automountServiceAccountToken: false
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
# Adds to the release's policy, which covers the gateway's metrics and egress.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "egressfleet.fullname" . }}-gateway
  labels: {{- include "egressfleet.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "egressfleet.selector" . | nindent 6 }}
      app.kubernetes.io/component: gateway
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: gateway, protocol: TCP}]
      {{- with .Values.networkPolicy.gatewayFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: gateway, protocol: TCP}]
      from:
        - podSelector:
            matchLabels:
              {{- include "egressfleet.selector" . | nindent 14 }}
              egressfleet/api: "true"
        - podSelector:
            matchLabels:
              {{- include "egressfleet.selector" . | nindent 14 }}
              app.kubernetes.io/component: gateway
{{- if .Values.networkPolicy.egress }}
{{- $callers := dict "peers" (dict "egressfleet/api" "true") "gateway-peers" (dict "app.kubernetes.io/component" "gateway") }}
{{- range $name, $label := $callers }}
---
# Adds to networkPolicy.egress. Without that value, this policy would forbid these Pods' other traffic.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "egressfleet.fullname" $ }}-{{ $name }}
  labels: {{- include "egressfleet.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "egressfleet.selector" $ | nindent 6 }}
      {{- toYaml $label | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - ports: [{port: {{ $.Values.gateway.port }}, protocol: TCP}]
      to:
        - podSelector:
            matchLabels:
              {{- include "egressfleet.selector" $ | nindent 14 }}
              app.kubernetes.io/component: gateway
{{- end }}
{{- end }}
{{- end }}
{{- end }}

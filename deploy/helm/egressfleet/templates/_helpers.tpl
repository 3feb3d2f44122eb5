{{- define "egressfleet.fullname" -}}
{{- if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | trunc 50 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | trunc 50 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "egressfleet.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "egressfleet.labels" -}}
{{ include "egressfleet.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end -}}

{{- define "egressfleet.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- .Values.serviceAccount.name | default (include "egressfleet.fullname" .) -}}
{{- else -}}
{{- .Values.serviceAccount.name | default "default" -}}
{{- end -}}
{{- end -}}

{{/* The worker's account may be bound to a cloud identity, so the gateway does not share it. */}}
{{- define "egressfleet.gatewayServiceAccount" -}}
{{- .Values.serviceAccount.create | ternary (printf "%s-gateway" (include "egressfleet.fullname" .)) "default" -}}
{{- end -}}

{{/* Lists the Deployments and their roles under "parts". */}}
{{- define "egressfleet.parts" -}}
parts:
{{- if .Values.together }}
  - {name: worker, roles: "api,worker", worker: true, api: true}
{{- else }}
  - {name: worker, roles: worker, worker: true, api: false}
  - {name: api, roles: api, worker: false, api: true}
{{- end }}
{{- /* The parentheses allow "helm upgrade --reuse-values" from a chart without gateway values. */}}
{{- if (.Values.gateway).enabled }}
  - {name: gateway, roles: gateway, worker: false, api: false, gateway: true}
{{- end }}
{{- if .Values.outside.enabled }}
  - {name: outside, roles: outside, worker: false, api: false}
{{- end }}
{{- end -}}

{{/* Non-empty if a provider uses in-cluster credentials, the only reason to mount the service account token. */}}
{{- define "egressfleet.inCluster" -}}
{{- range .Values.providers -}}
{{- if and (eq .type "kubernetes") (not (dig "kubernetes" "kubeconfig" "" .)) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* Selects the release's Pods that connect to proxies. The outside prober must stay locked out. */}}
{{- define "egressfleet.proxyClients" -}}
namespaceSelector:
  matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}}
podSelector:
  matchLabels: {{- include "egressfleet.selector" . | nindent 4 }}
  matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [worker, gateway]}]
{{- end -}}

{{/*
Non-empty if the user's values have the setting gateway.KEY: nested in config, as a dotted key there, or as a variable
in env. It takes "root", "key" and "variable". An empty string counts as set, and an empty list does not.
*/}}
{{- define "egressfleet.hasGatewaySetting" -}}
{{- $config := .root.Values.config | default dict -}}
{{- range list (dig .key nil ($config.gateway | default dict)) (dig (printf "gateway.%s" .key) nil $config) -}}
{{- if or . (kindIs "string" .) -}}true{{- end -}}
{{- end -}}
{{- range .root.Values.env -}}
{{- if eq .name $.variable -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* Renders the shared worker.yaml. Each Deployment sets its roles through the environment. */}}
{{- define "egressfleet.config" -}}
installation: {{ required "installation is required; set it to a DNS label, one per Temporal namespace" .Values.installation | quote }}
{{- if or .Values.cloudInitSecrets .Values.namespaceSecrets }}
secretsDir: /etc/egressfleet/secrets
{{- end }}
api:
  host: "0.0.0.0"
  port: {{ .Values.api.port }}
  tokensFile: /etc/egressfleet/api-tokens/{{ .Values.api.tokensFile.key }}
{{- if .Values.api.tls.secret }}
  tls: {certificate: /etc/egressfleet/api-tls/tls.crt, key: /etc/egressfleet/api-tls/tls.key}
{{- end }}
{{- if or ((.Values.config).gateway).upstreamsURL (get (.Values.config | default dict) "gateway.upstreamsURL") }}
{{- fail "config.gateway.upstreamsURL would put a secret in a ConfigMap; name a Secret in gateway.upstreamsURL.secret" }}
{{- end }}
{{- if (.Values.gateway).enabled }}
{{- with .Values.gateway }}
{{- if and .upstreamsFile.secret (.upstreamsURL).secret }}
{{- fail "gateway.upstreamsURL.secret conflicts with gateway.upstreamsFile.secret; set only one" }}
{{- end }}
gateway:
  host: "0.0.0.0"
  port: {{ .port }}
  shutdownGrace: {{ .shutdownGraceSeconds }}s
  {{- if .upstreamsFile.secret }}
  upstreamsFile: /etc/egressfleet/gateway-upstreams/{{ .upstreamsFile.key }}
  {{- end }}
  {{- if .tls.secret }}
  tls: {certificate: /etc/egressfleet/gateway-tls/tls.crt, key: /etc/egressfleet/gateway-tls/tls.key}
  {{- end }}
  {{- if (.intercept).secret }}
  intercept:
    certificate: /etc/egressfleet/gateway-intercept/tls.crt
    key: /etc/egressfleet/gateway-intercept/tls.key
    {{- with .intercept.siteCAKey }}
    siteCA: /etc/egressfleet/gateway-intercept/{{ . }}
    {{- end }}
  {{- else if (.intercept).siteCAKey }}
  {{- fail "gateway.intercept.siteCAKey needs gateway.intercept.secret; set it to the Secret with the CA and that key" }}
  {{- end }}
{{- end }}
{{- end }}
metrics:
  host: "0.0.0.0"
  port: {{ .Values.metrics.port }}
log: {format: json}
{{- with .Values.codec }}
{{- if .keysSecret }}
codec:
  keys: /etc/egressfleet/codec-keys
  {{- with .current }}
  current: {{ . | quote }}
  {{- end }}
  {{- if .tokensSecret.name }}
  tokensFile: /etc/egressfleet/codec-tokens/{{ .tokensSecret.key }}
  origins: {{ .origins | toJson }}
  {{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Renders .Values.config without the settings that a running gateway reloads. */}}
{{- define "egressfleet.startupConfig" -}}
{{- $config := deepCopy (.Values.config | default dict) -}}
{{- $gateway := $config.gateway | default dict -}}
{{- range list "attemptTimeout" "budgets" "headerTimeout" "identity" "identity.agent" "identity.directory" "identity.keys" "identity.userAgent" "idleTimeout" "maxConnections" "maxConnectionsPerToken" "maxHeaderBytes" "maxSessions" "maxSites" "maxStale" "maxTunnelAge" "sessionTimeout" "sharedRate" "siteRate" "siteWait" "sites" "spareConnections" "wakeTimeout" -}}
{{- $_ := unset $gateway . -}}
{{- $_ := unset $config (printf "gateway.%s" .) -}}
{{- end -}}
{{- if not $gateway -}}
{{- $_ := unset $config "gateway" -}}
{{- end -}}
{{- toJson $config -}}
{{- end -}}

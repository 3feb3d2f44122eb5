{{- define "egressfleet.temporal" -}}
{{- with .Values.temporal -}}
- {name: TEMPORAL_ADDRESS, value: {{ required "temporal.address is required; set it to the host:port of the Temporal server" .address | quote }}}
- {name: TEMPORAL_NAMESPACE, value: {{ .namespace | quote }}}
{{- if .apiKeySecret.name }}
- name: TEMPORAL_API_KEY
  valueFrom:
    secretKeyRef: {name: {{ .apiKeySecret.name }}, key: {{ .apiKeySecret.key }}}
{{- end }}
{{- if .tls.enabled }}
- {name: TEMPORAL_TLS, value: "true"}
{{- if .tls.secret }}
- {name: TEMPORAL_TLS_CLIENT_CERT_PATH, value: /etc/egressfleet/temporal-tls/tls.crt}
- {name: TEMPORAL_TLS_CLIENT_KEY_PATH, value: /etc/egressfleet/temporal-tls/tls.key}
{{- if .tls.serverCA }}
- {name: TEMPORAL_TLS_SERVER_CA_CERT_PATH, value: /etc/egressfleet/temporal-tls/ca.crt}
{{- end }}
{{- end }}
{{- with .tls.serverName }}
- {name: TEMPORAL_TLS_SERVER_NAME, value: {{ . | quote }}}
{{- end }}
{{- end }}
{{- end -}}
{{- end -}}

{{/*
Lists a Pod's Secrets under "secrets", with paths relative to /etc/egressfleet. Only the worker role gets
backend Secrets. The gateway also gets those that a spec can reference, since they hold the proxies' logins.
*/}}
{{- define "egressfleet.secrets" -}}
{{- $part := .part -}}
secrets:
{{- with .root.Values }}
{{- if and .temporal.tls.enabled .temporal.tls.secret }}
  - {volume: temporal-tls, secret: {{ .temporal.tls.secret }}, path: temporal-tls}
{{- end }}
{{- if .codec.keysSecret }}
  - {volume: codec-keys, secret: {{ .codec.keysSecret }}, path: codec-keys}
{{- end }}
{{- if or $part.api $part.gateway }}
  - {volume: api-tokens, secret: {{ .api.tokensFile.secret }}, path: api-tokens}
{{- end }}
{{- if $part.gateway }}
{{- with .gateway.tls.secret }}
  - {volume: gateway-tls, secret: {{ . }}, path: gateway-tls}
{{- end }}
{{- with (.gateway.intercept).secret }}
  - {volume: gateway-intercept, secret: {{ . }}, path: gateway-intercept}
{{- end }}
{{- with (.gateway.identity).secret }}
  - {volume: gateway-identity, secret: {{ . }}, path: gateway-identity}
{{- end }}
{{- with .gateway.upstreamsFile.secret }}
  - {volume: gateway-upstreams, secret: {{ . }}, path: gateway-upstreams}
{{- end }}
{{- end }}
{{- if $part.api }}
{{- if .api.tls.secret }}
  - {volume: api-tls, secret: {{ .api.tls.secret }}, path: api-tls}
{{- end }}
{{- if and (.gateway).enabled ((.gateway).tls).secret }}
  {{- /* The API verifies the gateways with their certificate, and must not get their key. */}}
  - {volume: gateway-tls, secret: {{ .gateway.tls.secret }}, path: gateway-tls, only: tls.crt, optional: true}
{{- end }}
{{- if .codec.tokensSecret.name }}
  - {volume: codec-tokens, secret: {{ .codec.tokensSecret.name }}, path: codec-tokens}
{{- end }}
{{- end }}
{{- if $part.worker }}
{{- range .providers }}
{{- if .secret }}
  - {volume: provider-{{ .name }}, secret: {{ .secret }}, path: providers/{{ .name }}, optional: true}
{{- end }}
{{- end }}
{{- end }}
{{- if or $part.worker $part.gateway }}
{{- range $i, $name := .cloudInitSecrets }}
  - {volume: cloud-init-{{ $i }}, secret: {{ $name }}, path: secrets/{{ $name }}, optional: true}
{{- end }}
{{- range $i, $s := .namespaceSecrets }}
  - {volume: namespace-secret-{{ $i }}, secret: {{ $s.secret }}, path: "secrets/@{{ $s.namespace }}/{{ $s.name }}", optional: true}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The path of the emptyDir for a gateway's state. Empty for other Pods, and if the user has set gateway.stateDir. */}}
{{- define "egressfleet.stateDir" -}}
{{- $setting := dict "root" .root "key" "stateDir" "variable" "EGRESSFLEET_GATEWAY_STATE_DIR" -}}
{{- if and .part.gateway (not (include "egressfleet.hasGatewaySetting" $setting)) -}}
/var/lib/egressfleet-gateway
{{- end -}}
{{- end -}}

{{- define "egressfleet.mounts" -}}
- {name: tmp, mountPath: /tmp}
{{- with include "egressfleet.stateDir" . }}
- {name: gateway-state, mountPath: {{ . }}}
{{- end }}
- {name: config, mountPath: /etc/egressfleet/config, readOnly: true}
{{- range (include "egressfleet.secrets" . | fromYaml).secrets }}
- {name: {{ .volume }}, mountPath: /etc/egressfleet/{{ .path }}, readOnly: true}
{{- end }}
{{- end -}}

{{- define "egressfleet.volumes" -}}
- {name: tmp, emptyDir: {sizeLimit: 64Mi}}
{{- if include "egressfleet.stateDir" . }}
{{- /*
The kubelet evicts a Pod that exceeds the limit, so it leaves room for the largest tables, and for the second copy that
a save writes. The volume is on disk, because one in memory would count against the limit that sizes those tables.
*/}}
- {name: gateway-state, emptyDir: {sizeLimit: 1Gi}}
{{- end }}
- {name: config, configMap: {name: {{ include "egressfleet.fullname" .root }}}}
{{- range (include "egressfleet.secrets" . | fromYaml).secrets }}
# The worker rejects world-readable keys. It reads these through the Pod's fsGroup.
- {name: {{ .volume }}, secret: {secretName: {{ .secret }}, defaultMode: 0440{{ if .optional }}, optional: true{{ end }}{{ with .only }}, items: [{key: {{ . }}, path: {{ . }}}]{{ end }}}}
{{- end }}
{{- end -}}

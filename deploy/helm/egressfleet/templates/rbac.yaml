{{- /* These rules must match deploy/kubernetes; a test compares them. */ -}}
{{- $fullname := include "egressfleet.fullname" . -}}
{{- range $provider := .Values.providers }}
{{- if and (eq .type "kubernetes") (dig "rbac" "create" false .) }}
{{- $block := .kubernetes }}
{{- $namespaces := concat (list $block.namespace) ($block.formerNamespaces | default list) }}
{{- range $machine := $block.machineTypes }}
{{- with $machine.namespace }}{{ $namespaces = append $namespaces . }}{{ end }}
{{- end }}
{{- range $namespace := $namespaces | uniq }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $fullname }}-{{ $provider.name }}
  namespace: {{ $namespace }}
  labels: {{- include "egressfleet.labels" $ | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [create, get, list, delete]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [egressfleet.{{ $.Values.installation }}]
    verbs: [get]
  {{- if ne ($block.networkPolicy | default "managed") "none" }}
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [create]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    resourceNames: [egressfleet.{{ $.Values.installation }}.{{ $provider.name }}]
    verbs: [get, update]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $fullname }}-{{ $provider.name }}
  namespace: {{ $namespace }}
  labels: {{- include "egressfleet.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $fullname }}-{{ $provider.name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "egressfleet.serviceAccount" $ }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- if dig "rbac" "nodes" false . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $.Release.Namespace }}-{{ $fullname }}-{{ $provider.name }}-nodes
  labels: {{- include "egressfleet.labels" $ | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $.Release.Namespace }}-{{ $fullname }}-{{ $provider.name }}-nodes
  labels: {{- include "egressfleet.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $.Release.Namespace }}-{{ $fullname }}-{{ $provider.name }}-nodes
subjects:
  - kind: ServiceAccount
    name: {{ include "egressfleet.serviceAccount" $ }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- end }}
{{- end }}

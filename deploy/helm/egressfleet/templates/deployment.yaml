{{- $fullname := include "egressfleet.fullname" . -}}
{{- $inCluster := include "egressfleet.inCluster" . | contains "true" -}}
{{- range (include "egressfleet.parts" . | fromYaml).parts }}
{{- $part := . }}
{{- with $ }}
{{- $own := get .Values $part.name }}
{{- $preStop := 0 }}
{{- if $part.gateway }}
{{- $preStop = $own.preStopSeconds }}
{{- else if $part.api }}
{{- $preStop = .Values.api.preStopSeconds }}
{{- end }}
{{- if and $part.api (not .Values.api.tokensFile.secret) }}
{{- fail "api.tokensFile.secret is required because the API listens beyond loopback; set it to the Secret with the tokens file" }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $fullname }}-{{ $part.name }}
  labels:
    {{- include "egressfleet.labels" . | nindent 4 }}
    app.kubernetes.io/component: {{ $part.name }}
spec:
  replicas: {{ $own.replicas }}
  selector:
    matchLabels:
      {{- include "egressfleet.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $part.name }}
  template:
    metadata:
      labels:
        {{- include "egressfleet.selector" . | nindent 8 }}
        app.kubernetes.io/component: {{ $part.name }}
        egressfleet/api: {{ $part.api | quote }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # A change must roll the Pods, unless they reload it, as they do the providers file and site rules.
        checksum/config: {{ list (include "egressfleet.config" .) (include "egressfleet.startupConfig" .) | toJson | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- if $part.gateway }}
      serviceAccountName: {{ include "egressfleet.gatewayServiceAccount" . }}
      # The last 15 seconds are for flushing ban reports and telemetry.
      terminationGracePeriodSeconds: {{ add $preStop $own.shutdownGraceSeconds 15 }}
      {{- else }}
      serviceAccountName: {{ include "egressfleet.serviceAccount" . }}
      # On shutdown the worker waits up to a minute for its activities.
      terminationGracePeriodSeconds: {{ add $preStop 75 }}
      {{- end }}
      automountServiceAccountToken: {{ and $part.worker $inCluster }}
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $part.gateway }}
      topologySpreadConstraints:
        {{- $selector := include "egressfleet.selector" . | fromYaml | merge (dict "app.kubernetes.io/component" $part.name) }}
        {{- $defaults := dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" }}
        {{- /* The default is here and not in values.yaml, so that an upgrade with --reuse-values gets it too. */}}
        {{- range $own.topologySpreadConstraints | default (list (dict "topologyKey" "kubernetes.io/hostname")) }}
        {{- $constraint := merge (deepCopy .) $defaults }}
        {{- if not .labelSelector }}
        {{- $_ := set $constraint "labelSelector" (dict "matchLabels" $selector) }}
        {{- /* Otherwise a rollout counts the Pods that it is about to remove, and can leave the new ones on one node. */}}
        {{- if semverCompare ">=1.27.0-0" $.Capabilities.KubeVersion.Version }}
        {{- $_ := merge $constraint (dict "matchLabelKeys" (list "pod-template-hash")) }}
        {{- end }}
        {{- end }}
        - {{ toJson $constraint }}
        {{- end }}
      {{- end }}
      containers:
        - name: worker
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [--config, /etc/egressfleet/config/worker.yaml]
          env:
            - {name: EGRESSFLEET_ROLES, value: {{ $part.roles | quote }}}
            {{- if $part.worker }}
            # Other roles have no backend credentials, so they cannot load this file.
            - {name: EGRESSFLEET_PROVIDERS_FILE, value: /etc/egressfleet/config/providers.yaml}
            {{- end }}
            {{- if and $part.gateway ((.Values.gateway).upstreamsURL).secret }}
            - name: EGRESSFLEET_GATEWAY_UPSTREAMS_URL
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.gateway.upstreamsURL.secret | quote }}
                  key: {{ .Values.gateway.upstreamsURL.key | default "url" | quote }}
            {{- end }}
            {{- $hasPeers := or ((.Values.config).gateway).peers (get (.Values.config | default dict) "gateway.peers") }}
            {{- if and (or $part.api $part.gateway) (.Values.gateway).enabled (not $hasPeers) }}
            # Not in worker.yaml, because an older image rejects an unknown key but only warns about a variable.
            - {name: EGRESSFLEET_GATEWAY_PEERS, value: "{{ $fullname }}-peers.{{ .Release.Namespace }}.svc:{{ .Values.gateway.port }}"}
            {{- end }}
            {{- with include "egressfleet.stateDir" (dict "root" . "part" $part) }}
            # Not in worker.yaml, because the directory has the last good settings for when that file is invalid.
            - {name: EGRESSFLEET_GATEWAY_STATE_DIR, value: {{ . }}}
            {{- end }}
            {{- include "egressfleet.temporal" . | nindent 12 }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- if $part.api }}
            - {name: api, containerPort: {{ .Values.api.port }}}
            {{- end }}
            {{- if $part.gateway }}
            - {name: gateway, containerPort: {{ $own.port }}}
            {{- end }}
            - {name: metrics, containerPort: {{ .Values.metrics.port }}}
          {{- if and $preStop (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
          # Connections keep arriving until every node has removed the Pod from the Service.
          lifecycle:
            preStop: {sleep: {seconds: {{ $preStop }}}}
          {{- end }}
          {{- $probes := dict "livenessProbe" (dict "path" "/healthz" "period" 10 "failures" 6) }}
          {{- if $part.api }}
          {{- /*
          The API's /readyz fails whenever Temporal is unreachable. As a readiness probe, it would empty the Service
          just when "status" is needed. As a startup probe it must succeed only once, which still keeps a rollout from
          replacing good Pods by ones that have never read the fleet.
          */}}
          {{- $_ := set $probes "startupProbe" (dict "path" "/readyz" "period" 5 "failures" 120) }}
          {{- $_ := set $probes "readinessProbe" (dict "path" "/healthz" "period" 10 "failures" 3) }}
          {{- else }}
          {{- $_ := set $probes "readinessProbe" (dict "path" "/readyz" "period" 10 "failures" 3) }}
          {{- end }}
          {{- range $kind, $probe := $probes }}
          {{ $kind }}:
            httpGet:
              path: {{ $probe.path }}
              port: {{ $part.api | ternary "api" "metrics" }}
              scheme: {{ and $part.api $.Values.api.tls.secret | empty | ternary "HTTP" "HTTPS" }}
            periodSeconds: {{ $probe.period }}
            timeoutSeconds: 5
            failureThreshold: {{ $probe.failures }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml $own.resources | nindent 12 }}
          volumeMounts: {{- include "egressfleet.mounts" (dict "root" . "part" $part) | nindent 12 }}
      volumes: {{- include "egressfleet.volumes" (dict "root" . "part" $part) | nindent 8 }}
{{- end }}
{{- end }}

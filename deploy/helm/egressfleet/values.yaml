# Everything that the chart knows. values.schema.json refuses a key that is not here.

# A DNS label, one per Temporal namespace. Required.
installation: ""

image:
  repository: ghcr.io/egressfleet/worker
  tag: "" # the chart's appVersion where it is empty
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

temporal:
  address: "" # host:port; required
  namespace: default
  apiKeySecret: # a Secret with the API key; none where the name is empty
    name: ""
    key: api-key
  tls:
    enabled: false
    secret: "" # a Secret with tls.crt and tls.key for mutual TLS, and ca.crt; without, the system's authorities
    serverCA: false # the Secret has ca.crt, and the server is verified by it
    serverName: ""

# One Deployment that plays worker and api, or one for each.
together: true

worker:
  replicas: 2
  resources: # GOMEMLIMIT, and how much is done at one time, follow from the memory limit: docs/operations/memory.md
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 128Mi}

api:
  replicas: 2 # where it is apart
  port: 8080
  tokensFile: # the Secret with the file of tokens: the API is reached from elsewhere, and needs it
    secret: ""
    key: tokens.yaml
  tls:
    secret: "" # of the type kubernetes.io/tls; plain HTTP where it is empty
  service:
    type: ClusterIP
    annotations: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 128Mi}

# The second prober. It has to run where its address is none that the proxies serve: mostly in another cluster.
outside:
  enabled: false
  replicas: 1
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {memory: 128Mi}

metrics:
  port: 9464

# The entries of the providers file, as docs/providers has them. Three keys are the chart's, and do not reach the file:
#   secret  name of a Secret that the worker finds at /etc/egressfleet/providers/NAME; the worker starts without it,
#           and calls of the provider are tried again until it is there
#   rbac    for the type kubernetes in this cluster: the Role of deploy/kubernetes in each of its namespaces
#           (they have to be there), and with nodes the right to see whether a node is gone
# A provider that runs in this cluster without rbac.create gets its rights from you; see deploy/kubernetes.
providers: []
# - name: gcp
#   type: gcp
#   secret: gcp-key
#   gcp: {project: example-proj, credentialsFile: /etc/egressfleet/providers/gcp/key.json}
# - name: kubernetes
#   type: kubernetes
#   rbac: {create: true, nodes: false}
#   kubernetes: {namespace: egress, clusterRanges: [10.244.0.0/16]}

# Shared secrets, for cloudInit.secretRef and healthCheck.proxyAuthRef: docs/guides/secrets.md.
cloudInitSecrets: [] # names
# Secrets that only the proxies of one egressfleet namespace may use.
namespaceSecrets: []
# - {namespace: shop, name: probe, secret: shop-probe} # secret: a Secret in the release's namespace

# docs/runbooks/encryption.md
codec:
  keysSecret: "" # one key a file; nothing is encrypted without
  current: ""
  tokensSecret: # who may have it decrypted by the API
    name: ""
    key: tokens
  origins: []

# Any other setting of the worker, as "worker config" lists them: laid over what the chart writes.
config: {}
# stickyCacheSize: 500 # else as many as worker.resources.limits.memory is enough for; so are
# maxConcurrentActivities: 100 # and
# maxConcurrentWorkflowTasks: 50
# health: {target: probe.example:8443}
# log: {level: info, format: json}

# More variables of every container, such as OTEL_EXPORTER_OTLP_ENDPOINT.
env: []

serviceAccount:
  create: true
  name: "" # of one that is there, where it is not created
  annotations: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

podDisruptionBudget:
  enabled: true

# What may reach the Pods. What they reach is not bounded unless egress says it: Temporal, the backends and, where
# proxies are probed, every proxy.
networkPolicy:
  enabled: false
  apiFrom: [] # peers of a NetworkPolicy; any where it is empty
  metricsFrom: []
  egress: [] # rules of a NetworkPolicy

# Both need the CRDs of the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# The alerts of rules.yaml: docs/operations/alerts.md.
prometheusRule:
  enabled: false
  labels: {}
  groups: [] # of your own, beside them

# The dashboard of dashboard.json in a ConfigMap, which Grafana's sidecar finds by its label.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# All chart values. values.schema.json rejects unknown keys.

# A DNS label, one per Temporal namespace. Required. The worker refuses to start after a change, because the fleet's
# instances would count as someone else's. Keep the release's name too: it is in the Deployments' immutable selectors.
installation: ""

# No image is published. docs/operations/helm.md shows how to build one.
image:
  repository: ghcr.io/egressfleet/worker
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

temporal:
  address: "" # host:port; required
  namespace: default
  apiKeySecret: # optional Secret that holds the API key
    name: ""
    key: api-key
  tls:
    enabled: false
    secret: "" # Secret with tls.crt and tls.key, for mutual TLS
    serverCA: false # verify the server with ca.crt from that Secret instead of the system roots
    serverName: ""

# Run the worker and api roles in one Deployment. If false, each gets its own.
together: true

worker:
  replicas: 2
  resources: # the memory limit determines GOMEMLIMIT and concurrency; see docs/operations/sizing.md
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 128Mi}

api:
  replicas: 2 # used only if together is false
  port: 8080
  tokensFile: # Secret with the tokens file; required, because the API listens beyond loopback
    secret: ""
    key: tokens.yaml
  tls:
    secret: "" # Secret of type kubernetes.io/tls; if empty, the API serves plain HTTP
  preStopSeconds: 10 # how long a terminating Pod still accepts connections; needs Kubernetes 1.30
  service:
    type: ClusterIP
    annotations: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 128Mi}

# One proxy URL for the whole fleet; see docs/guides/gateway.md. Clients log in with a token from api.tokensFile.
# Put its site rules and other settings under config.gateway, as in the example there. The replicas share each
# site's rate and pauses, and the budgets. Each keeps its state in an emptyDir, unless config.gateway.stateDir is set.
#
# The chart sets gateway.peers to a headless Service of all replicas. To list other gateways, set config.gateway.peers.
# The gateway's Pods mount no provider's Secret. They do mount cloudInitSecrets and namespaceSecrets, which hold the
# proxies' logins. They have their own service account, or use "default" if serviceAccount.create is false.
gateway:
  enabled: false
  replicas: 2
  # If empty, the replicas prefer different nodes, and share one if they have to. An entry needs only its topologyKey,
  # such as topology.kubernetes.io/zone. By default it selects the gateway's Pods, with maxSkew: 1 and
  # whenUnsatisfiable: ScheduleAnyway.
  topologySpreadConstraints: []
  port: 8888
  upstreamsFile: # optional Secret with bought proxies; see docs/guides/proxy-lists.md
    secret: ""
    key: proxies.txt
  upstreamsURL: # instead of upstreamsFile: a Secret with the URL from which to download the list
    secret: ""
    key: url
  # The API's Pods get this certificate too, but not its key. After a private CA renews the certificate, a gateway can
  # be reported as not answering until the kubelet updates the Secret in both Pods.
  tls:
    secret: "" # Secret of type kubernetes.io/tls; if empty, tokens cross the network unencrypted
  intercept: # for clients with tls-intercept in their user name
    secret: "" # Secret of type kubernetes.io/tls with the CA; if empty, they are refused
    siteCAKey: "" # optional key in that Secret with more roots for sites
  identity: # for signed requests; see docs/guides/signing.md
    secret: "" # Secret with the keys; config.gateway.identity.keys names each as /etc/egressfleet/gateway-identity/KEY
  preStopSeconds: 10 # how long a terminating Pod still accepts connections; needs Kubernetes 1.30
  shutdownGraceSeconds: 30 # how long its open tunnels then have to finish
  service:
    type: ClusterIP
    annotations: {}
    # ClientIP keeps a client on one replica, so that its sticky ids hold. None spreads its connections over all
    # replicas. Empty is ClientIP, except for a LoadBalancer, because some, such as AWS's classic one, accept only None.
    sessionAffinity: ""
    externalTrafficPolicy: Local # preserves client addresses for config.gateway.sources; unused with ClusterIP
    loadBalancerSourceRanges: []
  resources: # the memory limit determines maxConnections, maxSessions and maxSites
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 512Mi}

# The open-proxy prober. It must run from an address that the proxies should reject, usually in another cluster.
outside:
  enabled: false
  replicas: 1
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {memory: 128Mi}

metrics:
  port: 9464

# Entries of the providers file; see docs/providers/README.md. The chart consumes two extra keys:
#   secret  a Secret to mount at /etc/egressfleet/providers/NAME. The worker starts without it
#           and retries the provider's calls until it exists.
#   rbac    for type kubernetes in this cluster. create adds the Role from deploy/kubernetes to each of the
#           provider's namespaces, which must exist. nodes also allows checking whether a node is gone.
# Without rbac.create, grant these permissions yourself; see deploy/kubernetes.
# Adding the first kubernetes provider without a kubeconfig replaces the worker's Pods, to mount their account's token.
# If a provider in this cluster sets allowedPods, the chart adds its own worker and gateway Pods to the list.
providers: []
# - name: gcp
#   type: gcp
#   maxInstances: 5
#   secret: gcp-key
#   gcp: {project: example-proj, credentialsFile: /etc/egressfleet/providers/gcp/key.json}
# - name: aws
#   type: aws
#   maxInstances: 5
#   secret: aws-key
#   aws:
#     regions: [us-east-1]
#     sourceRanges: [203.0.113.0/24]
#     credentialsFile: /etc/egressfleet/providers/aws/credentials
# - name: hetzner
#   type: hetzner
#   maxInstances: 5
#   secret: hetzner-token
#   hetzner: {sourceRanges: [203.0.113.0/24], credentialsFile: /etc/egressfleet/providers/hetzner/token}
# - name: kubernetes
#   type: kubernetes
#   rbac: {create: true, nodes: false}
#   kubernetes:
#     namespace: egress
#     clusterRanges: [10.244.0.0/16]
#     deniedTargets: [10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16, "fc00::/7"]

# Shared secrets, for cloudInit.secretRef, authRef, tls and healthCheck.proxyAuthRef: docs/guides/secrets.md.
cloudInitSecrets: [] # names
# Secrets that only the proxies of one egressfleet namespace may use.
namespaceSecrets: []
# - {namespace: shop, name: probe, secret: shop-probe} # secret: a Secret in the release's namespace

# Payload encryption; see docs/runbooks/encryption.md.
codec:
  keysSecret: "" # Secret with one key per file; if empty, encryption is off
  current: ""
  tokensSecret: # tokens that may decrypt payloads through the API
    name: ""
    key: tokens
  origins: []

# Any other worker setting, as listed by "egressfleet-worker config". These override the chart's settings.
config: {}
# stickyCacheSize: 500 # by default, these three are derived from the memory limit
# maxConcurrentActivities: 100
# maxConcurrentWorkflowTasks: 50
# health: {target: "probe.example:443", fallbackTarget: "other.example:443"} # many proxies refuse tunnels to other ports
# log: {level: info, format: json}
# gateway:
#   # Each rule inherits from the built-in one, which obeys robots.txt and sends each site one request a second.
#   sites:
#     - {match: "*", banStatus: [403]} # an exit that a site refuses is left out
#     # - {match: shop.example, rate: 5/s} # if its owner allows more
#   identity: {agent: ShopBot} # your crawler's name in robots.txt
#   budgets: # the gateways stop using a provider whose budget is spent
#     - {provider: hetzner, bytes: 500GB, per: month}

# Extra environment variables for every container, such as OTEL_EXPORTER_OTLP_ENDPOINT. The API and the
# gateway get them too, so put backend credentials in a provider's secret.
env: []

serviceAccount:
  create: true
  name: "" # if create is false, the existing account to use
  annotations: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

podDisruptionBudget:
  enabled: true

# Restricts ingress to the Pods. Egress is unrestricted unless rules are given. They must allow DNS, Temporal,
# the backends, the health target and every proxy that is probed or used by the gateway. Name Pods with
# selectors: on Cilium and GKE Dataplane V2, an ipBlock matches none. Cilium also needs either a policy of its own
# that allows the Kubernetes API server, or policyCIDRMatchMode: nodes.
# The Pods of the API and of the gateway can reach the gateways' port, whatever gatewayFrom and egress say.
networkPolicy:
  enabled: false
  apiFrom: [] # NetworkPolicy peers; empty allows all
  gatewayFrom: []
  metricsFrom: []
  egress: [] # NetworkPolicy egress rules

# serviceMonitor and prometheusRule need the Prometheus operator's CRDs.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# Installs the alerts in rules.yaml; see docs/operations/alerts.md.
prometheusRule:
  enabled: false
  labels: {}
  groups: [] # additional rule groups

# Installs dashboard.json as a ConfigMap, labelled for Grafana's sidecar.
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

# Example worker configuration: bin/egressfleet-worker --config docs/samples/worker.yaml
# Every key can also be set by a variable (EGRESSFLEET_API_PORT) or a flag (--api-port);
# see docs/reference/settings.md. TEMPORAL_* variables override the temporal section.
installation: dev # required: a DNS label, one per Temporal namespace
roles: [api, worker] # optionally gateway; or [outside] on another network: docs/runbooks/open-proxy.md
providersFile: docs/samples/providers.yaml
# secretsDir: /run/secrets/egressfleet   # secretRef {name, key} is the file <name>/<key>

# codec:                                 # docs/runbooks/encryption.md
#   keys: /run/keys                      # one file per key; enables encryption
#   tokensFile: /run/tokens              # enables the codec endpoint
#   origins: [https://temporal.example]  # Web UIs allowed to call it

temporal:
  host: 127.0.0.1
  port: 7233
  namespace: default
  # apiKeyFile: /run/temporal/api-key    # Temporal Cloud, mutual TLS: docs/operations/production.md

api:
  host: 127.0.0.1                        # a non-loopback address needs tokensFile
  port: 8080
  # tokensFile: docs/samples/tokens.yaml # tokens and permissions: docs/reference/api.md
  # tls:                                 # the default is plain HTTP
  #   certificate: /run/tls/tls.crt
  #   key: /run/tls/tls.key

# One proxy URL for the whole fleet, served by the gateway role: docs/guides/gateway.md.
gateway:
  host: 127.0.0.1                        # a non-loopback address needs api.tokensFile
  port: 8888
  # upstreamsFile: proxies.txt           # bought proxies: docs/guides/proxy-lists.md
  # sources: [10.20.0.0/16=spider]       # these clients get that token's permissions

metrics:
  host: 127.0.0.1
  port: 9464

# The health target for local proxies, served on loopback by the api role. If the worker
# role runs in another process, set echo.certificate to a file that both can access.
echo:
  port: 8443

log:
  level: info # debug-4 adds detail, debug-8 wire traffic
  format: text

# deployment:                            # worker versioning: docs/operations/production.md
#   name: egressfleet
#   build: v1.2.3

# A number, or auto to scale with the memory limit: docs/operations/sizing.md.
maxConcurrentActivities: auto
maxConcurrentWorkflowTasks: auto
stickyCacheSize: auto # cached workflows

# How often backends are listed to detect lost or stopped instances.
drift:
  interval: 2m
# How many of a provider's proxies are replaced at once: docs/guides/disruption.md.
disruption:
  budget: 10%
# How often each proxy polls its own instance, in addition to the drift sweep.
steadyPoll: auto
# How often orphans are collected and providers are checked.
gc:
  interval: 10m
check:
  interval: 2m

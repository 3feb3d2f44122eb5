# What a worker is told: bin/worker --config docs/samples/worker.yaml
# Every key can also be a variable (EGRESSFLEET_API_PORT) or a flag (--api-port);
# "bin/worker config" prints them all. Temporal's own TEMPORAL_* variables come
# before the section temporal.
installation: dev # required: a DNS label, one per Temporal namespace
roles: [api, worker] # or [outside], elsewhere: docs/runbooks/open-proxy.md
providersFile: docs/samples/providers.yaml
# secretsDir: /run/secrets/egressfleet   # secretRef {name, key} is the file <name>/<key>

# codec:                                 # docs/runbooks/encryption.md
#   keys: /run/keys                      # one file a key; nothing is encrypted without
#   tokensFile: /run/tokens              # who may have it decrypted; no endpoint without
#   origins: [https://temporal.example]  # Web UIs that ask from a browser

temporal:
  host: 127.0.0.1
  port: 7233
  namespace: default
  # apiKeyFile: /run/temporal/api-key    # Temporal Cloud, mutual TLS: docs/operations/production.md

api:
  host: 127.0.0.1                        # another one needs tokensFile
  port: 8080
  # tokensFile: docs/samples/tokens.yaml # who may ask for what: docs/reference/api.md
  # tls:                                 # plain HTTP without
  #   certificate: /run/tls/tls.crt
  #   key: /run/tls/tls.key

metrics:
  host: 127.0.0.1
  port: 9464

# What probes of local proxies ask for: TLS on loopback, served by the role api. A worker
# that is another process needs the certificate, too: echo.certificate names the file.
echo:
  port: 8443

log:
  level: info # debug-4 adds detail, debug-8 the wire
  format: text

# deployment:                            # versions of workers: docs/operations/cluster.md
#   name: egressfleet
#   build: v1.2.3

# As many as the memory limit is enough for, or a number: docs/operations/memory.md.
maxConcurrentActivities: auto
maxConcurrentWorkflowTasks: auto
stickyCacheSize: auto # about 64 KiB each

# How soon the loss of a running instance is seen, where a listing shows it.
drift:
  interval: 2m
# How many of a provider's proxies are replaced at once: docs/guides/disruption.md.
disruption:
  budget: 10%
# How often a proxy looks itself.
steadyPoll: 1h
# How often orphans are looked for, and providers are checked.
gc:
  interval: 10m
check:
  interval: 1m

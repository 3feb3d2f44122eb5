# golangci-lint v2. `make lint` runs it with the version pinned in tools/lint.
version: "2"

run:
  timeout: 15m
  build-tags: [integration, tools]

linters:
  default: none
  enable:
    - bodyclose
    - containedctx
    - contextcheck
    - copyloopvar
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - forcetypeassert
    - funlen
    - gochecknoinits
    - gocyclo
    - gosec
    - govet
    - ineffassign
    - lll
    - misspell
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - testifylint
    - unused
    - usetesting

  settings:
    funlen: {lines: 100, statements: -1, ignore-comments: true}
    gocyclo: {min-complexity: 20}
    lll: {line-length: 120, tab-width: 1}
    exhaustive: {default-signifies-exhaustive: true}
    nolintlint: {require-explanation: true, require-specific: true}
    errorlint: {errorf: true, asserts: true, comparison: true}
    sloglint:
      attr-only: true
    testifylint:
      enable-all: true
      disable: [require-error]
    usetesting: {context-background: true, context-todo: true, os-temp-dir: true}
    revive:
      enable-all-rules: false
      rules:
        - name: exported
          arguments: [disableStutteringCheck]
        - name: package-comments
        - name: argument-limit
          arguments: [5] # use a struct for more
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: empty-block
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unexported-return
        - name: unused-parameter
        - name: var-declaration

    # Import rules; see docs/internals/architecture.md. "$" ends an exact match.
    depguard:
      rules:
        # Each folder imports only those to its right:
        # starter, worker → api → workflows → activities → providers → internal → api/v1
        layer-starter:
          list-mode: lax
          files: ["${base-path}/starter/**", "!$test"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/worker
        layer-worker:
          list-mode: lax
          files: ["${base-path}/worker/**", "!$test"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/starter
        layer-api:
          list-mode: lax
          files: ["${base-path}/api/**", "!$test"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/starter
            - pkg: github.com/egressfleet/egressfleet/worker
        layer-workflows:
          list-mode: lax
          files: ["${base-path}/workflows/**", "!$test"]
          allow:
            - github.com/egressfleet/egressfleet/api/v1
          deny:
            - pkg: github.com/egressfleet/egressfleet/starter
            - pkg: github.com/egressfleet/egressfleet/worker
            - pkg: github.com/egressfleet/egressfleet/api
        layer-activities:
          list-mode: lax
          files: ["${base-path}/activities/**", "!$test"]
          allow:
            - github.com/egressfleet/egressfleet/api/v1
          deny:
            - pkg: github.com/egressfleet/egressfleet/starter
            - pkg: github.com/egressfleet/egressfleet/worker
            - pkg: github.com/egressfleet/egressfleet/api
            - pkg: github.com/egressfleet/egressfleet/workflows
        layer-providers:
          list-mode: lax
          files: ["${base-path}/providers/**", "!$test"]
          allow:
            - github.com/egressfleet/egressfleet/api/v1
          deny:
            - pkg: github.com/egressfleet/egressfleet/starter
            - pkg: github.com/egressfleet/egressfleet/worker
            - pkg: github.com/egressfleet/egressfleet/api
            - pkg: github.com/egressfleet/egressfleet/workflows
            - pkg: github.com/egressfleet/egressfleet/activities
        layer-internal:
          list-mode: lax
          files: ["${base-path}/internal/**", "!$test"]
          allow:
            - github.com/egressfleet/egressfleet/api/v1
          deny:
            - pkg: github.com/egressfleet/egressfleet/starter
            - pkg: github.com/egressfleet/egressfleet/worker
            - pkg: github.com/egressfleet/egressfleet/api
            - pkg: github.com/egressfleet/egressfleet/workflows
            - pkg: github.com/egressfleet/egressfleet/activities
            - pkg: github.com/egressfleet/egressfleet/providers
        # The shared types and the provider contract.
        stdlib-only:
          list-mode: strict
          files: ["${base-path}/api/v1/*.go", "${base-path}/providers/*.go", "!$test"]
          allow: [$gostd]
        # These packages know nothing of fleets.
        base:
          list-mode: lax
          files: ["${base-path}/internal/base/**", "!$test"]
          allow:
            - github.com/egressfleet/egressfleet/internal/base/
          deny:
            - pkg: github.com/egressfleet/egressfleet/
        # The gateway's connections on either side know nothing of its choices and limits.
        gateway-connections:
          list-mode: lax
          files: ["${base-path}/internal/gateway/clientconn/*", "${base-path}/internal/gateway/intercept/*", "${base-path}/internal/gateway/upstream/*"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/internal/gateway/admission
            - pkg: github.com/egressfleet/egressfleet/internal/gateway/balancer
            - pkg: github.com/egressfleet/egressfleet/internal/gateway/pacing
        # Providers know nothing of Temporal.
        providers:
          list-mode: lax
          files: ["${base-path}/providers/**", "!$test"]
          deny:
            - pkg: go.temporal.io
        # Backends are independent of each other. The decorators export their telemetry.
        backends:
          list-mode: lax
          files: ["${base-path}/providers/*/**", "!${base-path}/providers/all/*", "!${base-path}/providers/registry/*", "!${base-path}/providers/decorators/*", "!$test"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/providers/aws$
            - pkg: github.com/egressfleet/egressfleet/providers/digitalocean$
            - pkg: github.com/egressfleet/egressfleet/providers/gcp$
            - pkg: github.com/egressfleet/egressfleet/providers/hetzner$
            - pkg: github.com/egressfleet/egressfleet/providers/kubernetes$
            - pkg: github.com/egressfleet/egressfleet/providers/kvm$
            - pkg: github.com/egressfleet/egressfleet/providers/local$
            - pkg: github.com/egressfleet/egressfleet/providers/registry
            - pkg: github.com/egressfleet/egressfleet/providers/decorators
            - pkg: github.com/prometheus
            - pkg: go.opentelemetry.io/otel/metric
            - pkg: go.opentelemetry.io/otel/sdk
            - pkg: expvar
            - pkg: log$
        # Only the commands know the backends. The others reach a provider through the contract.
        no-backends:
          list-mode: lax
          files: ["${base-path}/api/**", "${base-path}/workflows/**", "${base-path}/activities/**", "!$test"]
          allow:
            - github.com/egressfleet/egressfleet/providers/shared/
          deny:
            - pkg: github.com/egressfleet/egressfleet/providers/
        # These packages do no I/O.
        deterministic:
          list-mode: lax
          files: ["${base-path}/workflows/**", "${base-path}/internal/policy/disruption/*", "${base-path}/internal/planner/*", "${base-path}/internal/explain/*", "${base-path}/api/fleet/status/*", "!$test"]
          deny:
            - pkg: net$
            - pkg: net/http
            - pkg: os
            - pkg: io/fs
            - pkg: syscall
            - pkg: database/sql
            - pkg: math/rand
            - pkg: crypto/rand
            - pkg: log/slog
            - pkg: sync
            - pkg: go.temporal.io/sdk/client
            - pkg: go.temporal.io/sdk/activity
            - pkg: cloud.google.com
            - pkg: k8s.io
            - pkg: github.com/digitalocean
            - pkg: github.com/egressfleet/egressfleet/api/fleet$
        # The API uses Temporal only through api/fleet, and the gateway not at all.
        no-temporal:
          list-mode: lax
          files: ["${base-path}/api/**", "!${base-path}/api/fleet/**", "${base-path}/internal/gateway/**", "${base-path}/activities/probe/*", "!$test"]
          allow:
            - github.com/egressfleet/egressfleet/workflows/speccheck
            - github.com/egressfleet/egressfleet/activities/secrets
          deny:
            - pkg: go.temporal.io
            - pkg: github.com/egressfleet/egressfleet/workflows
            - pkg: github.com/egressfleet/egressfleet/activities
        # Status is computed from the API's types alone.
        status:
          list-mode: lax
          files: ["${base-path}/api/fleet/status/*", "!$test"]
          deny:
            - pkg: go.temporal.io
        # Only the server knows its router.
        echo:
          list-mode: lax
          files: ["$all", "!${base-path}/api/internal/**", "!${base-path}/tools/**", "!${base-path}/api/server/**", "!$test"]
          deny:
            - pkg: github.com/labstack/echo
        # Providers are passed in, so only main packages choose them.
        factories:
          list-mode: lax
          files: ["$all", "!${base-path}/starter/egressfleet/*", "!${base-path}/worker/egressfleet-worker/*", "!${base-path}/tools/contract/*", "!${base-path}/tools/profiles/*", "!$test"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/providers/all$
              desc: take the factories as a parameter
        # The clouds' SDKs take seconds to link into each test, so only climain brings them to the CLI.
        no-cloud-sdks:
          list-mode: lax
          files: ["${base-path}/starter/internal/**", "!${base-path}/starter/internal/providertype/builtin/*", "!$test"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/starter/internal/providertype/builtin
              desc: take a providertype.Table as a parameter
            - pkg: github.com/egressfleet/egressfleet/providers/aws
            - pkg: github.com/egressfleet/egressfleet/providers/digitalocean
            - pkg: github.com/egressfleet/egressfleet/providers/gcp
            - pkg: github.com/egressfleet/egressfleet/providers/hetzner
            - pkg: github.com/egressfleet/egressfleet/providers/kubernetes
        # The product has one YAML library. The rule "product" keeps sigs.k8s.io/yaml to tests.
        one-yaml:
          list-mode: lax
          files: ["$all"]
          allow: [go.yaml.in/yaml/v4]
          deny:
            - {pkg: go.yaml.in/yaml/, desc: use internal/document or go.yaml.in/yaml/v4}
            - {pkg: gopkg.in/yaml, desc: use internal/document or go.yaml.in/yaml/v4}
        # Test code stays out of the binaries.
        product:
          list-mode: lax
          files: ["$all", "!${base-path}/testsuite/**", "!${base-path}/tools/**", "!**/foldertest/*", "!$test"]
          deny:
            - pkg: github.com/egressfleet/egressfleet/testsuite
            - pkg: github.com/egressfleet/egressfleet/tools
            - pkg: github.com/stretchr/testify
            - {pkg: sigs.k8s.io/yaml, desc: use internal/document or go.yaml.in/yaml/v4}

    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^time\.Sleep$', msg: "wait for the condition instead, or use workflow.Sleep"}
        - {pattern: '^time\.Now$', msg: "in a workflow use workflow.Now"}
        - {pattern: '^time\.Since$', msg: "in a workflow use workflow.Now(ctx).Sub"}
        - {pattern: '^time\.Until$', msg: "in a workflow use workflow.Now"}
        - {pattern: '^time\.(After|AfterFunc|Tick|NewTimer|NewTicker)$', msg: "in a workflow use workflow.NewTimer"}
        - {pattern: '^rand\.', pkg: 'rand(/v2)?$', msg: "in a workflow use workflow.SideEffect"}
        - {pattern: '^context\.(Background|TODO)$', msg: "pass the caller's context on"}
        - {pattern: '^(fmt\.Print.*|os\.Std(out|err)|slog\.(Default|SetDefault|With|Log|LogAttrs|(Debug|Info|Warn|Error)(Context)?))$', msg: "in a provider use providers.Logger(ctx)"}
        - {pattern: '^(os\.(Getenv|LookupEnv|Environ|ExpandEnv|Args)|flag\.(Parse|CommandLine))$', msg: "in a provider use its configuration"}

  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      # Most forbidigo patterns apply only to workflows or providers.
      - {linters: [forbidigo], path-except: '^workflows/', text: "in a workflow"}
      - {linters: [forbidigo], path-except: '^providers/(aws|digitalocean|gcp|hetzner|kubernetes|kvm|local|providerkit)/', text: "in a provider"}
      - {linters: [forbidigo], path-except: '^(workflows|providers/(aws|digitalocean|gcp|hetzner|kubernetes|kvm|local|providerkit))/', text: "caller's context"}
      - {linters: [forbidigo], path: '_test\.go$', text: "in a workflow|in a provider|caller's context"}
      # The local proxy's own process has no caller.
      - {linters: [forbidigo], path: '^providers/local/serve\.go$', text: "in a provider|caller's context"}
      # Tests have long tables and trusted input.
      - {linters: [funlen, gosec, bodyclose, forcetypeassert, containedctx], path: '_test\.go$'}
      - {linters: [revive], path: '_test\.go$', text: "exported|package-comments|argument-limit"}
      - {linters: [contextcheck], path: '_test\.go$'}
      # A group of types, constants or variables may have one comment.
      - {linters: [revive], text: 'exported: comment on exported .* should be of the form'}

formatters:
  enable: [gofumpt, goimports]
  settings:
    gofumpt: {extra-rules: false}
    goimports: {local-prefixes: [github.com/egressfleet/egressfleet]}
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

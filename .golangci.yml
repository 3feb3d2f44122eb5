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
    funlen: {lines: 60, statements: 40, ignore-comments: true}
    gocyclo: {min-complexity: 12}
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
          arguments: [5] # a context and four; more is a struct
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

    # The import table of docs/internals/architecture.md, where one file can tell.
    # testsuite/layers proves it over the whole module.
    depguard:
      rules:
        words:
          list-mode: strict
          files: ["**/api/v1/*.go", "!$test"]
          allow: [$gostd]
        contract:
          list-mode: strict
          files: ["**/providers/*.go", "!$test"]
          allow: [$gostd]
        provider:
          list-mode: lax
          files:
            - "**/providers/*/*.go"
            - "!**/providers/all/*.go"
            - "!**/providers/registry/*.go"
            - "!**/providers/decorators/*.go"
            - "!$test"
          deny: &rooms-above-providers
            - {pkg: go.temporal.io, desc: "a provider knows no Temporal; the activities do"}
            - {pkg: github.com/labstack/echo, desc: "a provider serves no HTTP API"}
            - {pkg: github.com/egressfleet/egressfleet/api, desc: "a provider knows the contract only"}
            - {pkg: github.com/egressfleet/egressfleet/activities, desc: "imports point downwards"}
            - {pkg: github.com/egressfleet/egressfleet/workflows, desc: "imports point downwards"}
            - {pkg: github.com/egressfleet/egressfleet/starter, desc: "imports point downwards"}
            - {pkg: github.com/egressfleet/egressfleet/worker, desc: "nothing imports the worker"}
        registry:
          list-mode: lax
          files: ["**/providers/registry/*.go", "**/providers/decorators/*.go", "!$test"]
          deny: *rooms-above-providers
        activities:
          list-mode: lax
          files: ["**/activities/**/*.go", "!$test"]
          deny:
            - {pkg: github.com/egressfleet/egressfleet/workflows, desc: "an activity knows no workflow; it is told what it needs"}
            - {pkg: github.com/egressfleet/egressfleet/starter, desc: "declare the small interface that is needed; worker/run.go passes it in"}
            - {pkg: github.com/egressfleet/egressfleet/providers/, desc: "activities know the contract, no implementation"}
            - {pkg: github.com/egressfleet/egressfleet/worker, desc: "nothing imports the worker"}
        probe:
          list-mode: lax
          files: ["**/activities/probe/*.go", "!$test"]
          deny:
            - {pkg: go.temporal.io, desc: "the prober knows no Temporal"}
        workflows:
          list-mode: lax
          files: ["**/workflows/**/*.go", "!$test"]
          deny:
            - {pkg: net/http, desc: "a workflow does no I/O; call an activity"}
            - {pkg: os, desc: "a workflow does no I/O; call an activity"}
            - {pkg: database/sql, desc: "a workflow does no I/O; call an activity"}
            - {pkg: math/rand, desc: "a workflow is deterministic; use workflow.SideEffect"}
            - {pkg: crypto/rand, desc: "a workflow is deterministic; use workflow.SideEffect"}
            - {pkg: log/slog, desc: "use workflow.GetLogger, which is silent in a replay"}
            - {pkg: sync, desc: "a workflow has one coroutine at a time; use workflow.Channel and workflow.Await"}
            - {pkg: go.temporal.io/sdk/client, desc: "a workflow starts nothing by itself; use workflow.ExecuteChildWorkflow"}
            - {pkg: github.com/labstack/echo, desc: "a workflow serves no HTTP"}
            - {pkg: github.com/egressfleet/egressfleet/starter, desc: "imports point downwards"}
            - {pkg: github.com/egressfleet/egressfleet/worker, desc: "nothing imports the worker"}
            - {pkg: github.com/egressfleet/egressfleet/providers/, desc: "a workflow knows State and Class, no implementation"}
        front-door:
          list-mode: lax
          files: ["**/api/server/**/*.go", "**/api/discovery/**/*.go", "!$test"]
          deny:
            - {pkg: go.temporal.io, desc: "the API knows starter/fleet, not Temporal"}
            - {pkg: github.com/egressfleet/egressfleet/workflows, desc: "the API knows starter/fleet, no workflow"}
            - {pkg: github.com/egressfleet/egressfleet/activities, desc: "the API knows starter/fleet, no activity"}
            - {pkg: github.com/egressfleet/egressfleet/providers, desc: "the API knows no provider"}
        fleet:
          list-mode: lax
          files: ["**/starter/fleet/**/*.go", "!$test"]
          deny:
            - {pkg: github.com/labstack/echo, desc: "the fleet client serves no HTTP"}
            - {pkg: github.com/egressfleet/egressfleet/api/server, desc: "imports point downwards"}
            - {pkg: github.com/egressfleet/egressfleet/providers/, desc: "the fleet client knows no provider implementation"}
            - {pkg: github.com/egressfleet/egressfleet/activities, desc: "the fleet client knows workflow names and inputs"}
        product:
          list-mode: lax
          files: ["$all", "!$test", "!**/testsuite/**", "!**/tools/**"]
          deny:
            - {pkg: github.com/egressfleet/egressfleet/testsuite, desc: "only tests import the testsuite"}
            - {pkg: github.com/egressfleet/egressfleet/tools, desc: "nothing imports the tools"}
            - {pkg: github.com/stretchr/testify, desc: "only tests use testify"}

    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^time\.Sleep$', msg: "sleeping hides a race: wait for the thing itself, in workflows with workflow.Sleep"}
        - {pattern: '^time\.Now$', msg: "in a workflow use workflow.Now"}
        - {pattern: '^time\.Since$', msg: "in a workflow use workflow.Now(ctx).Sub"}
        - {pattern: '^time\.Until$', msg: "in a workflow use workflow.Now"}
        - {pattern: '^time\.(After|AfterFunc|Tick|NewTimer|NewTicker)$', msg: "in a workflow use workflow.NewTimer"}
        - {pattern: '^rand\.', pkg: 'rand(/v2)?$', msg: "in a workflow use workflow.SideEffect"}
        - {pattern: '^os\.', pkg: '^os$', msg: "in a workflow call an activity: it does no I/O"}
        - {pattern: '^http\.', pkg: '^net/http$', msg: "in a workflow call an activity: it does no I/O"}
        - {pattern: '^context\.(Background|TODO)$', msg: "in a workflow use the workflow.Context that it was given"}
        - {pattern: '^sync\.', pkg: '^sync$', msg: "in a workflow use workflow.Channel and workflow.Await"}

  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      # Everywhere but in workflows these are right.
      - {linters: [forbidigo], path-except: '^workflows/', text: "in a workflow"}
      - {linters: [forbidigo], path: '^workflows/.*_test\.go$', text: "in a workflow"}
      # Tables are data, test servers are not attacked, and a test's fixture may be looked at.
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

# One entry for each folder with a go.mod, the image, and the images of compose;
# testsuite/integration/guides holds it against the tree.
version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule: {interval: weekly}
    groups:
      kubernetes: {patterns: ["k8s.io/*"]}
      opentelemetry: {patterns: ["go.opentelemetry.io/*"]}
      temporal: {patterns: ["go.temporal.io/*"]}
  - package-ecosystem: gomod
    directory: /tools/temporal
    schedule: {interval: weekly}
  - package-ecosystem: gomod
    directory: /tools/lint
    schedule: {interval: weekly}
  - package-ecosystem: gomod
    directory: /tools/openapi
    schedule: {interval: weekly}
  - package-ecosystem: gomod
    directory: /tools/jaeger
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/kubernetes
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/kwok
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/benchstat
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/temporal-server
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/helm
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/sbom
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/vuln
    schedule: {interval: weekly}
  - package-ecosystem: gomod
    directory: /tools/actionlint
    schedule: {interval: monthly}
  - package-ecosystem: gomod
    directory: /tools/oasdiff
    schedule: {interval: monthly}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
  - package-ecosystem: docker
    directory: /deploy/image
    schedule: {interval: weekly}
  - package-ecosystem: docker-compose
    directory: /
    schedule: {interval: monthly}

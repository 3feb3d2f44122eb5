name: gate

on: [push, pull_request]

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        id: go
        with:
          go-version: "1.27"
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/egressfleet
            ~/.cache/golangci-lint
          key: tools-${{ steps.go.outputs.go-version }}-${{ hashFiles('tools/*/go.sum') }}
      # .ci/run installs these itself only as root.
      - run: >-
          sudo apt-get update -q && sudo apt-get install -y -q --no-install-recommends
          flake8 mypy python3-typeshed python3-httpx python3-aiohttp python3-scrapy
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/run

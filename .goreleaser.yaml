# Run by `make dist`, which sets VERSION and PLATFORMS. See docs/internals/releasing.md.
version: 2
project_name: egressfleet

snapshot:
  version_template: "{{ .Env.VERSION }}"

# Targets cannot be templated, so each platform has its own builds, which PLATFORMS can skip.
builds:
  - &linux-amd64
    id: egressfleet-worker-linux-amd64
    targets: [linux_amd64_v1]
    skip: '{{ not (contains .Env.PLATFORMS "linux-amd64") }}'
    main: ./worker/egressfleet-worker
    binary: egressfleet-worker-{{ .Os }}-{{ .Arch }}
    no_unique_dist_dir: true
    # For reproducibility, leave out local settings, paths, VCS data and the build ID.
    env: [CGO_ENABLED=0, GOFLAGS=, GOEXPERIMENT=, GOWORK=off, GODEBUG=]
    flags: [-trimpath, -buildvcs=false]
    ldflags: -s -w -buildid= -X github.com/egressfleet/egressfleet/internal/telemetry.stamped={{ .Env.VERSION }}
  - &linux-arm64
    <<: *linux-amd64
    id: egressfleet-worker-linux-arm64
    targets: [linux_arm64_v8.0]
    skip: '{{ not (contains .Env.PLATFORMS "linux-arm64") }}'
  - &darwin-arm64
    <<: *linux-amd64
    id: egressfleet-worker-darwin-arm64
    targets: [darwin_arm64_v8.0]
    skip: '{{ not (contains .Env.PLATFORMS "darwin-arm64") }}'
  - {<<: *linux-amd64, id: egressfleet-linux-amd64, main: ./starter/egressfleet, binary: egressfleet-linux-amd64}
  - {<<: *linux-arm64, id: egressfleet-linux-arm64, main: ./starter/egressfleet, binary: egressfleet-linux-arm64}
  - {<<: *darwin-arm64, id: egressfleet-darwin-arm64, main: ./starter/egressfleet, binary: egressfleet-darwin-arm64}

# tools/release.sh packs these binaries into the tar.gz archives and the .deb and .rpm packages.
archives:
  - formats: [binary]
    name_template: "{{ .Binary }}"

sboms:
  - artifacts: binary
    documents: ["{{ .ArtifactName }}.cdx.json"]
    cmd: ../bin/cyclonedx-gomod # relative to dist/
    args: [bin, -json, -std, -notimestamp, -noserial, -version, "{{ .Env.VERSION }}", -output, $document, $artifact]

checksum:
  name_template: SHA256SUMS
  extra_files:
    - glob: bin/THIRD_PARTY_LICENCES

release:
  disable: true

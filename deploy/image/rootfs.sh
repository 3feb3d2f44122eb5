#!/usr/bin/env bash
# Writes every file of the container image into a new directory. The Dockerfile and `make image` both
# run this script, and neither adds a file of its own. It needs only Go.
#
#   deploy/image/rootfs.sh DIRECTORY VERSION ARCH
set -euo pipefail
[ $# = 3 ] || { echo "usage: $0 DIRECTORY VERSION ARCH" >&2 && exit 2; }
version=$2 arch=$3

# The builder's umask and Go settings must not change the image.
umask 022
export CGO_ENABLED=0 GOFLAGS=-trimpath GOEXPERIMENT= GOWORK=off GOAMD64=v1 GOARM64=v8.0
unset GOOS GOARCH

mkdir "$1"
root=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."

GOOS=linux GOARCH=$arch go build -buildvcs=false -o "$root/worker" \
	-ldflags="-s -w -buildid= -X github.com/egressfleet/egressfleet/internal/telemetry.stamped=$version" \
	./worker/egressfleet-worker

mkdir -p "$root/etc/ssl/certs"
go run -C tools/roots -buildvcs=false . >"$root/etc/ssl/certs/ca-certificates.crt"

doc=$root/usr/share/doc/egressfleet
mkdir -p "$doc"
cat LICENSE >"$doc/LICENSE"
tools/notices.sh egressfleet "linux-$arch" >"$doc/THIRD_PARTY_LICENCES"
cat >>"$doc/THIRD_PARTY_LICENCES" <<EOF

==> /etc/ssl/certs/ca-certificates.crt <==
These certificates come from Mozilla's NSS, which is under the Mozilla Public License 2.0
(https://mozilla.org/MPL/2.0/). Their source is the Go module
$(go list -C tools/roots -m golang.org/x/crypto/x509roots/fallback).
EOF

# The runtime takes HOME from this entry, and the clouds' libraries look there for mounted credentials.
mkdir -p "$root/home/nonroot"
echo 'nonroot:x:65532:65532:nonroot:/home/nonroot:/sbin/nologin' >"$root/etc/passwd"
echo 'nonroot:x:65532:' >"$root/etc/group"

mkdir -m 1777 "$root/tmp"

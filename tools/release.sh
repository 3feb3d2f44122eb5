#!/usr/bin/env bash
# Implements the release targets of the Makefile. It publishes nothing.
# See docs/internals/releasing.md.
set -euo pipefail
cd "$(dirname "$0")/.."

all_platforms=linux-amd64,linux-arm64,darwin-arm64
host=$(go env GOHOSTOS)-$(go env GOHOSTARCH)
# These licences require their text to be shipped. MPL-2.0 also requires saying where the module's
# source is, which tools/notices.sh does, and publishing any change to its files.
allowed=0BSD,Apache-2.0,BSD-2-Clause,BSD-3-Clause,ISC,MIT,MPL-2.0
# v0.1.0 has no licence file. It is one generated file, required by Temporal's API (MIT)
# and written by the same authors. Ask them before publishing binaries.
unlicensed=github.com/nexus-rpc/nexus-proto-annotations
# The Temporal CLI also links Thrift, whose licence file includes the all-permissive licence.
temporal_allowed=$allowed,GNU-All-permissive-Copying-License
# go-jmespath has only the short Apache-2.0 notice. The old statsd module has no licence file; its
# sources name the MIT licence, whose text comes with v5 of that module.
temporal_unrecognised=github.com/jmespath/go-jmespath,github.com/cactus/go-statsd-client/statsd

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

die() {
	echo "release: $*" >&2
	exit 1
}

need() {
	command -v "$1" >/dev/null || die "$1 is not on PATH; install it as described in docs/internals/releasing.md"
}

# check_licences MODULE ALLOWED IGNORED PACKAGE... checks the dependencies of every platform.
check_licences() (
	cd "$1"
	# Without GOROOT, a prebuilt go-licenses can skip every package and still succeed.
	GOROOT=$(go env GOROOT)
	export GOROOT CGO_ENABLED=0
	for platform in ${all_platforms//,/ }; do
		GOOS=${platform%-*} GOARCH=${platform#*-} go-licenses check "${@:4}" --allowed_licenses "$2" --ignore "$3" \
			2>"$tmp/log" || die "licence check failed for $platform (allowed: $2):"$'\n'"$(grep -Ev 'non-Go code|^/' "$tmp/log")"
	done
	[[ $(go-licenses check "${@:4}" --allowed_licenses none 2>&1) == *"library 'go.temporal.io"* ]] ||
		die "go-licenses found no dependencies in $1"
)

# licences checks the dependencies of all three programs and writes bin/THIRD_PARTY_LICENCES.
licences() {
	need go-licenses
	check_licences . "$allowed" "$(go list -m),$unlicensed" ./starter/egressfleet ./worker/egressfleet-worker
	check_licences tools/temporal "$temporal_allowed" "$temporal_unrecognised" github.com/temporalio/cli/cmd/temporal
	mkdir -p bin
	tools/notices.sh egressfleet "$all_platforms" >bin/THIRD_PARTY_LICENCES
}

# archive FILE OS-ARCH CLI WORKER packs the programs and the pinned Temporal CLI, laid out as
# `make install` does. The archive lists no directories, so unpacking it over a prefix such as
# /usr/local does not change their owner or mode.
archive() (
	name=$(basename "$1" .tar.gz) platform=$2
	go build -o "$tmp/build" ./tools/build
	case $platform in
	*-amd64) export GOAMD64=v1 ;;
	*-arm64) export GOARM64=v8.0 ;;
	esac
	GOOS=${platform%-*} GOARCH=${platform#*-} "$tmp/build" -o "$tmp/$platform" temporal
	tools/install.sh install "$tmp/$name" "$platform" "$3" "$4" "$tmp/$platform/temporal"
	tar=$(command -v gtar || echo tar)
	(cd "$tmp" && find "$name" -type f | LC_ALL=C sort |
		"$tar" --owner=0 --group=0 --numeric-owner --mtime=2000-01-01T00:00Z -cf - -T -) | gzip -n >"$1"
)

# check_version DIST verifies the version stamp of the binaries that can run on this machine.
check_version() {
	[[ $PLATFORMS == *$host* ]] || return 0
	for binary in "$1"/{worker,starter}-"$host"; do
		[ "$("$binary" version)" = "$VERSION" ] || die "$binary does not report version $VERSION"
	done
}

dist() {
	need goreleaser
	need sha256sum
	VERSION=${VERSION:-$(git describe --tags --always --dirty --match 'v*')}
	export VERSION PLATFORMS=${PLATFORMS:-$all_platforms}
	[[ $VERSION =~ ^[0-9A-Za-z][0-9A-Za-z.+-]*$ ]] || die "VERSION: \"$VERSION\" is invalid; use letters, digits and .+-"
	for platform in ${PLATFORMS//,/ }; do
		[[ ,$all_platforms, == *,"$platform",* ]] || die "PLATFORMS: \"$platform\" is unknown; use any of $all_platforms"
	done
	licences
	goreleaser release --snapshot --clean
	cp bin/THIRD_PARTY_LICENCES dist
	rm -f dist/{artifacts.json,config.yaml,metadata.json} # GoReleaser's own records
	check_version dist
	for platform in ${PLATFORMS//,/ }; do
		file=egressfleet-$VERSION-$platform.tar.gz
		archive "dist/$file" "$platform" "dist/starter-$platform" "dist/worker-$platform"
		bin/cyclonedx-gomod bin -json -std -notimestamp -noserial -output "dist/temporal-$platform.cdx.json" "$tmp/$platform/temporal"
		(cd dist && sha256sum "$file" "temporal-$platform.cdx.json" >>SHA256SUMS)
	done
	echo "release: version=$VERSION go=$(go env GOVERSION)"
}

# check builds the tree twice, in different directories and environments, and compares the bytes.
check() {
	need goreleaser
	GOMODCACHE=$(go env GOMODCACHE)
	export GOMODCACHE VERSION=v0.0.0-check PLATFORMS=$host
	first=$tmp/a second="$tmp/b/with a longer name"
	for dir in "$first" "$second"; do
		mkdir -p "$dir"
		git ls-files -z --cached --others --exclude-standard | tar --null -T - -cf - | tar -C "$dir" -xf -
	done
	(cd "$first" && goreleaser build --snapshot)
	(cd "$second" && GOCACHE=$tmp/cache HOME=$tmp TZ=Pacific/Auckland LANG=C goreleaser build --snapshot)
	check_version "$first/dist"
	for binary in {worker,starter}-"$host"; do
		cmp "$first/dist/$binary" "$second/dist/$binary" || die "$binary is not reproducible"
	done
	echo "release: binaries=2 builds=2 different=0"
}

# notes prints the changelog section headed "## $VERSION". Headings have no leading v.
notes() {
	heading=${VERSION-}
	text=$(awk -v version="${heading#v}" '/^## / {on = $2 == version; next} on && (started += NF)' CHANGELOG.md)
	[ -n "$text" ] || die "VERSION: CHANGELOG.md has no notes for \"${VERSION-}\"; use the heading of a section that is not empty, such as 0.1.0"
	echo "$text"
}

case ${1-} in
dist | check | licences | notes) "$1" ;;
archive) archive "${@:2}" ;;
*) die "usage: $0 dist|check|licences|notes|archive FILE OS-ARCH CLI WORKER" ;;
esac

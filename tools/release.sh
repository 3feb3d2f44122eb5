#!/usr/bin/env bash
# Implements the release targets of the Makefile. It publishes nothing.
# See docs/internals/releasing.md.
set -euo pipefail
cd "$(dirname "$0")/.."

all_platforms=linux-amd64,linux-arm64,darwin-arm64
host=$(go env GOHOSTOS)-$(go env GOHOSTARCH)
# Permissive licences, which only require their text to be shipped.
allowed=0BSD,Apache-2.0,BSD-2-Clause,BSD-3-Clause,ISC,MIT
# v0.1.0 has no licence file. It is one generated file, required by Temporal's API (MIT)
# and written by the same authors. Ask them before publishing binaries.
unlicensed=github.com/nexus-rpc/nexus-proto-annotations

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

die() {
	echo "release: $*" >&2
	exit 1
}

need() {
	command -v "$1" >/dev/null || die "$1 is not on PATH; install it as described in docs/internals/releasing.md"
}

# licences checks the dependencies of every platform and writes bin/THIRD_PARTY_LICENCES.
licences() (
	need go-licenses
	# Without GOROOT, a prebuilt go-licenses can skip every package and still succeed.
	GOROOT=$(go env GOROOT)
	export GOROOT CGO_ENABLED=0
	args=(./worker ./starter --ignore "$(go list -m),$unlicensed")
	mkdir -p bin "$tmp/texts"
	for platform in ${all_platforms//,/ }; do
		export GOOS=${platform%-*} GOARCH=${platform#*-}
		{
			go-licenses check "${args[@]}" --allowed_licenses "$allowed" &&
				go-licenses save "${args[@]}" --save_path "$tmp/$platform"
		} 2>"$tmp/log" || die "licence check failed for $platform (allowed: $allowed):"$'\n'"$(cat "$tmp/log")"
		[ -d "$tmp/$platform/go.temporal.io" ] || die "go-licenses found no dependencies for $platform"
		cp -Rf "$tmp/$platform/." "$tmp/texts"
	done
	(
		cd "$tmp/texts"
		find -- * -type f | LC_ALL=C sort | tee "$tmp/list"
		printf '%s (no licence file)\n\n' "$unlicensed"
		xargs tail -n +1 <"$tmp/list"
	) >bin/THIRD_PARTY_LICENCES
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

# notes prints the changelog section headed "## $VERSION".
notes() {
	text=$(awk -v version="${VERSION-}" '/^## / {on = $2 == version; next} on && (started += NF)' CHANGELOG.md)
	[ -n "$text" ] || die "VERSION: CHANGELOG.md has no notes for \"${VERSION-}\"; use one of its headings, such as Unreleased"
	echo "$text"
}

case ${1-} in
dist | check | licences | notes) "$1" ;;
*) die "usage: $0 dist|check|licences|notes" ;;
esac

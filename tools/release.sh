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
# No version of this module has a licence. It is one generated file, which Temporal's API (MIT)
# imports. Ask its authors before publishing binaries.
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
	GOFLAGS="${GOFLAGS-} -tags=disable_grpc_modules" \
		check_licences tools/temporal "$temporal_allowed" "$(go list -m),$temporal_unrecognised" .
	mkdir -p bin
	tools/notices.sh egressfleet "$all_platforms" >bin/THIRD_PARTY_LICENCES
}

# stage PREFIX OS-ARCH CLI WORKER lays out the programs and the pinned Temporal CLI as `make install` does.
stage() (
	platform=$2
	go build -o "$tmp/build" ./tools/build
	case $platform in
	*-amd64) export GOAMD64=v1 ;;
	*-arm64) export GOARM64=v8.0 ;;
	esac
	GOOS=${platform%-*} GOARCH=${platform#*-} "$tmp/build" -o "$tmp/$platform" temporal
	tools/install.sh install "$1" "$platform" "$3" "$4" "$tmp/$platform/temporal"
)

# archive FILE OS-ARCH CLI WORKER writes a tar.gz archive. The archive lists no directories, so
# unpacking it over a prefix such as /usr/local does not change their owner or mode.
archive() (
	name=$(basename "$1" .tar.gz)
	stage "$tmp/$name" "$2" "$3" "$4"
	tar=$(command -v gtar || echo tar)
	(cd "$tmp" && find "$name" -type f | LC_ALL=C sort |
		"$tar" --owner=0 --group=0 --numeric-owner --mtime=2000-01-01T00:00Z -cf - -T -) | gzip -n >"$1"
)

# package_version VERSION prints a version that dpkg and rpm accept, and that both sort in the order
# of the releases. Neither allows a hyphen here; "~" sorts before the release, and "+" after it.
#
#   v1.2.3-rc.1              1.2.3~rc.1
#   v1.2.3                   1.2.3
#   v1.2.3-dirty             1.2.3+0.dirty
#   v1.2.3-4-gabc1234        1.2.3+4.gabc1234
#   abc1234 (no tag yet)     0.0.0+COMMITS.gabc1234
package_version() {
	local tag=${1%-dirty} snapshot= commits
	if [[ $tag =~ ^(.+)-([0-9]+)-(g[0-9a-f]+)$ ]]; then
		tag=${BASH_REMATCH[1]}
		snapshot=+${BASH_REMATCH[2]}.${BASH_REMATCH[3]}
	elif [[ $tag =~ ^[0-9a-f]{7,}$ ]] && commits=$(git rev-list --count "$tag" 2>/dev/null); then
		snapshot=+$commits.g$tag
		tag=0.0.0
	fi
	if [[ $1 == *-dirty ]]; then
		snapshot=${snapshot:-+0}.dirty
	fi
	local version=0.0.0+$tag # for a name such as "nightly"
	if [[ $tag =~ ^v?([0-9]+(\.[0-9]+)*)(-(.+)|(\+.+))?$ ]]; then
		version=${BASH_REMATCH[1]}${BASH_REMATCH[4]:+"~"}${BASH_REMATCH[4]}${BASH_REMATCH[5]}
	fi
	echo "${version//-/.}$snapshot"
}

# packages NAME linux-ARCH CLI WORKER writes NAME.deb and NAME.rpm, of release $VERSION.
packages() (
	out=$(cd "$(dirname "$1")" && pwd)/$(basename "$1")
	nfpm=$PWD/bin/nfpm
	dir=$tmp/package-$2
	PACKAGE_VERSION=$(package_version "$VERSION")
	export PACKAGE_VERSION PACKAGE_ARCH=${2#*-}
	umask 022
	mkdir -p "$dir/completions"
	install -m 644 deploy/package/* "$dir"
	stage "$dir/usr" "$2" "$3" "$4"
	# The completions are for the name by which the CLI is called, so $3 will not do.
	cli=$dir/usr/bin/egressfleet
	if [ "$2" != "$host" ]; then
		cli=$tmp/egressfleet
		CGO_ENABLED=0 go build -trimpath -buildvcs=false -o "$cli" ./starter/egressfleet
	fi
	for shell in bash zsh fish; do
		"$cli" completion $shell >"$dir/completions/$shell"
	done
	cd "$dir"
	TZ=UTC find . -exec touch -t 200001010000 {} + # for reproducibility
	for format in deb rpm; do
		"$nfpm" package --packager $format --target "$out.$format" >/dev/null
	done
)

# check_version DIST verifies the version stamp of the binaries that can run on this machine.
check_version() {
	[[ $PLATFORMS == *$host* ]] || return 0
	for binary in "$1"/egressfleet{,-worker}-"$host"; do
		[ "$("$binary" version)" = "$VERSION" ] || die "$binary does not report version $VERSION"
	done
}

# check_toolchain warns of a Go that is older than the image's. The programs include its standard library.
check_toolchain() {
	local pinned actual oldest
	pinned=$(sed -n 's/^FROM golang:\([0-9.]*\).*/\1/p' deploy/image/Dockerfile)
	actual=$(go env GOVERSION | sed 's/^[^0-9]*\([0-9.]*\).*/\1/')
	oldest=$(printf '%s\n' "$pinned" "$actual" | sort -t . -k 1,1n -k 2,2n -k 3,3n | sed -n 1p)
	if [ "$oldest" != "$pinned" ]; then
		echo "release: warning: Go $actual lacks the security fixes of Go $pinned; set GOTOOLCHAIN=go$pinned" >&2
	fi
}

dist() {
	check_toolchain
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
		base=egressfleet-$VERSION-$platform
		archive "dist/$base.tar.gz" "$platform" "dist/egressfleet-$platform" "dist/egressfleet-worker-$platform"
		if [[ $platform == linux-* ]]; then
			packages "dist/$base" "$platform" "dist/egressfleet-$platform" "dist/egressfleet-worker-$platform"
		fi
		bin/cyclonedx-gomod bin -json -std -notimestamp -noserial -output "dist/temporal-$platform.cdx.json" "$tmp/$platform/temporal"
		(cd dist && sha256sum "$base".* "temporal-$platform.cdx.json" >>SHA256SUMS)
	done
	check_toolchain # again, because the first warning has scrolled away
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
	for binary in egressfleet{,-worker}-"$host"; do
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
archive | packages) "$@" ;;
check-toolchain) check_toolchain ;;
package-version) package_version "$2" ;;
*) die "usage: $0 dist|check|check-toolchain|licences|notes|archive FILE OS-ARCH CLI WORKER|packages NAME OS-ARCH CLI WORKER|package-version VERSION" ;;
esac

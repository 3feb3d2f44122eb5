#!/bin/sh
# Runs `make test` on Linux with the code and the conditions of macOS, as far as Linux allows. It then does the same
# for the packages that its arguments name.
#
# It works on a copy of the tree in which the portable files replace those for Linux, each test of runtime.GOOS says
# "not Linux", and /proc cannot be found. The tests have only the address 127.0.0.1. As on macOS, the path of their
# temporary directory is long and has a symbolic link in it. With one address, the provider "local" runs the conformance
# suite, but skips most of its other tests.
set -eu

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
tree=$scratch/tree
mkdir -p "$tree/bin"
git ls-files -z --cached --others --exclude-standard | tar --null --files-from=- --create | tar --extract --directory="$tree"
go mod download # there is no network later
cd "$tree"

# Linux cannot compile a file for macOS, so the file for Linux of the same name stands in.
for file in $(find . -name '*_darwin.go'); do
	mv "${file%_darwin.go}_linux.go" "${file%_darwin.go}_standin.go"
	rm "${file%_darwin.go}_other.go"
done
find . \( -name '*_linux.go' -o -name '*_linux_test.go' \) -delete
find . -name '*_other.go' -exec sed -i '/^\/\/go:build !linux/d' {} +
find . -name '*.go' ! -name '*_standin.go' -print0 | xargs -0 grep -lZE 'runtime\.GOOS|"/proc' |
	xargs -0 sed -i -E 's/(runtime\.GOOS [!=]= )"linux"/\1"none"/; s,"/proc,"/no-proc,'
# What macOS reports as POLLHUP, Linux reports as POLLRDHUP, and only on request.
sed -i -E 's/unix\.POLL(IN|HUP)/(& | unix.POLLRDHUP)/' internal/gateway/clientconn/tcpstate_other.go
make tool-temporal tool-gotestsum

# The usual path on macOS has 49 bytes, which leaves little of the 104 that the address of a Unix socket may have there.
# Linux allows 108.
mkdir "$scratch/private"
TMPDIR=$(printf '%.53s' "$scratch/$(printf '%053d' 0)")
ln -s private "$TMPDIR"
export TMPDIR

unshare --map-root-user --net sh -ec '
	ip link set lo up
	ip address add 127.0.0.1/32 dev lo
	ip address delete 127.0.0.1/8 dev lo
	make test || failed=1
	make test PACKAGES="$*"
	exit ${failed:-0}' sh "$@"

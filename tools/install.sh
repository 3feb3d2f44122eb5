#!/usr/bin/env bash
# Defines the installed files, for `make install`, `make uninstall`, the release archives and the packages.
#
#   tools/install.sh install PREFIX OS-ARCH CLI WORKER TEMPORAL
#   tools/install.sh uninstall PREFIX
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022

prefix=${2-}
# The Temporal CLI stays out of bin/, so that it neither replaces nor shadows the user's own.
# starter/internal/companion looks for it here.
libexec=$prefix/libexec/egressfleet
doc=$prefix/share/doc/egressfleet

case ${1-}/$# in
install/6)
	mkdir -p "$prefix/bin" "$libexec" "$doc/temporal"
	tools/notices.sh egressfleet "$3" >"$doc/THIRD_PARTY_LICENCES"
	tools/notices.sh temporal "$3" >"$doc/temporal/THIRD_PARTY_LICENCES"
	install -m 644 LICENSE "$doc/LICENSE"
	install -m 644 "$(go list -C tools/temporal -m -f '{{.Dir}}' github.com/temporalio/cli)/LICENSE" "$doc/temporal/LICENSE"
	# Unlike cp, install can replace a running program.
	install -m 755 "$4" "$prefix/bin/egressfleet"
	install -m 755 "$5" "$prefix/bin/egressfleet-worker"
	install -m 755 "$6" "$libexec/temporal"
	;;
uninstall/2)
	rm -f "$prefix"/bin/egressfleet{,-worker} "$libexec/temporal" "$doc"/{,temporal/}{LICENSE,THIRD_PARTY_LICENCES}
	rmdir "$libexec" "$doc/temporal" "$doc" 2>/dev/null || true # missing, or holding the user's files
	;;
*)
	echo "usage: $0 install PREFIX OS-ARCH CLI WORKER TEMPORAL | uninstall PREFIX" >&2
	exit 2
	;;
esac

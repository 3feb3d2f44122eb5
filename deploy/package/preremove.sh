#!/bin/sh
# Stops the service before a removal. An upgrade leaves it running.
set -e

# For a removal, dpkg passes "remove", and rpm passes the number of versions that will be left.
case $1 in
remove | 0) ;;
*) exit 0 ;;
esac

if [ -d /run/systemd/system ]; then
	# Debian's wrapper obeys the administrator's policy-rc.d.
	systemctl=$(command -v deb-systemd-invoke || echo systemctl)
	"$systemctl" stop egressfleet.service || true
fi
if command -v systemctl >/dev/null; then
	systemctl --quiet disable egressfleet.service || true
fi

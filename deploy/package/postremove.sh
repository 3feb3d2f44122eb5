#!/bin/sh
# Runs after a removal or a purge. The fleet folder always stays, because it is the only record of instances that
# a cloud may still bill. Its user stays too, so that no later account gets that ID and the folder's credentials.
set -e

folder=/var/lib/egressfleet

# For a removal, dpkg passes "remove", and rpm passes the number of versions that are left.
case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl daemon-reload || true
	fi
	# "egressfleet down" deletes this record once no instance is left.
	if [ -e $folder/state/backends.json ]; then
		echo "warning: the instances of the fleet in $folder keep running, and a cloud keeps billing them." >&2
		echo "To delete them, install egressfleet again and run \"sudo -iu egressfleet egressfleet down\"." >&2
	else
		echo "If you ran a fleet in a folder other than $folder, its instances keep running and may be billed."
	fi
	;;
purge)
	if [ -e $folder ]; then
		echo "Keeping the fleet folder $folder and the user egressfleet."
	fi
	;;
esac

# Boots a root file system. Run it as the first process of new mount and PID namespaces.
# Arguments: the root, an empty cgroup (v2), and the directory to show as /packages.
set -eu
root=$1 cgroup=$2 packages=$3

# The machine sees only its own cgroup, and only in version 2, whatever the host uses.
echo 0 >"$cgroup/cgroup.procs"
exec unshare --cgroup --mount sh -ec '
	umount --recursive /sys/fs/cgroup
	mount -t cgroup2 cgroup2 /sys/fs/cgroup
	# systemd-nspawn keeps its locks here, and must not find a systemd of the host.
	mount -t tmpfs tmpfs /run
	export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
	exec systemd-nspawn --boot --directory "$1" --bind-ro "$2:/packages" --machine egressfleet-test \
		--private-network --register=no --keep-unit --link-journal=no --resolv-conf=off --console=read-only
' sh "$root" "$packages"

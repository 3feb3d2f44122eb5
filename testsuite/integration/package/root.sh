# Writes a tar of a minimal Debian root file system. Run it in a new mount namespace.
# Arguments: an empty work directory, and the file to write.
set -eu
work=$1 out=$2
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
umask 022
root=$work/root

mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
printf 'path-exclude=/usr/share/%s/*\n' man info locale >"$root/etc/dpkg/dpkg.cfg.d/lean"
echo force-unsafe-io >>"$root/etc/dpkg/dpkg.cfg.d/lean"
# The machine has no network, so it needs the package's dependency, and the programs that the tests use, now.
debootstrap --force-check-gpg --variant=minbase \
	--include=ca-certificates,systemd,dbus,sudo,needrestart,rpm,bash-completion,zsh,fish bookworm "$root"

tar -C "$root" --numeric-owner --exclude='./dev/*' --exclude='./proc/*' --exclude='./sys/*' \
	--exclude='./var/cache/apt/archives/*.deb' --exclude='./var/lib/apt/lists/*' -cf "$work/root.tar" .
mv "$work/root.tar" "$out"

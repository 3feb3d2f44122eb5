# Builds a tar of a Debian root file system with squid. Run it in a new mount namespace.
# Arguments: release, mirror (empty for debootstrap's default), empty work directory.
set -eu
release=$1 mirror=$2 work=$3
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
umask 022
root=$work/root

# Skip documentation and locales.
mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
printf 'path-exclude=/usr/share/%s/*\n' doc man info locale lintian bug >"$root/etc/dpkg/dpkg.cfg.d/lean"
echo force-unsafe-io >>"$root/etc/dpkg/dpkg.cfg.d/lean"
debootstrap --force-check-gpg --variant=minbase --include=squid "$release" "$root" ${mirror:+"$mirror"}

tar -C "$root" --numeric-owner --exclude='./dev/*' --exclude='./proc/*' --exclude='./sys/*' \
	--exclude='./var/cache/apt/*' --exclude='./var/lib/apt/lists/*' -cf "$work/layer.tar" .

# Builds a BIOS-bootable Debian qcow2 with cloud-init: a FAT boot partition and an ext4 root.
# Run it in a new mount namespace. Arguments: release, packages to install, packages to offer in a local
# repository, empty work directory, output file.
set -euo pipefail
release=$1 packages=$2 offered=$3 work=$4 out=$5
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
root=$work/root disk=$work/disk

# Skip documentation and locales.
mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
printf 'path-exclude=/usr/share/%s/*\n' doc man info locale lintian bug >"$root/etc/dpkg/dpkg.cfg.d/lean"
echo force-unsafe-io >>"$root/etc/dpkg/dpkg.cfg.d/lean"
debootstrap --variant=minbase "$release" "$root"

# Keep services from starting in the chroot.
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
cp --dereference /etc/resolv.conf "$root/etc/resolv.conf"
mount -t proc proc "$root/proc"
chroot "$root" apt-get update -q
mkdir -p "$root/srv/packages"
chroot "$root" env -C /srv/packages apt-get download -q $offered
# systemd-resolved replaces resolv.conf while other packages are still being configured.
chroot "$root" apt-get install -y -q --no-install-recommends $packages $offered || {
	cp --dereference --remove-destination /etc/resolv.conf "$root/etc/resolv.conf"
	chroot "$root" apt-get -f install -y -q
}
# Guests have no route to a mirror. The offered packages' dependencies stay installed, which saves
# minutes under emulation.
chroot "$root" dpkg --purge $offered
for deb in "$root"/srv/packages/*.deb; do
	dpkg-deb --field "$deb"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "${deb##*/}" "$(stat -c %s "$deb")" "$(sha256sum <"$deb" | cut -c-64)"
done >"$root/srv/packages/Packages"
echo 'deb [trusted=yes] file:/srv/packages ./' >"$root/etc/apt/sources.list"
echo 'apt: {preserve_sources_list: true}' >"$root/etc/cloud/cloud.cfg.d/90-apt.cfg"
chroot "$root" apt-get clean
umount "$root/proc"
rm -rf "$root/usr/sbin/policy-rc.d" "$root"/var/lib/apt/lists/* "$root"/var/cache/apt/*.bin

# Leave the guest's identity and services to the cloud-init seed.
: >"$root/etc/machine-id"
rm -f "$root/var/lib/dbus/machine-id" # systemd would copy it, and every guest would get the same DHCP lease
echo localhost >"$root/etc/hostname"
echo '/dev/vda2 / ext4 errors=remount-ro 0 1' >"$root/etc/fstab"
echo 'datasource_list: [NoCloud, None]' >"$root/etc/cloud/cloud.cfg.d/90-seed.cfg"
chroot "$root" systemctl mask apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer fstrim.timer

# Never mount the disk: some kernels forbid writing a mounted file system's boot sector.
# Offsets and sizes are in MiB.
boot_at=1 boot=127 root_at=128 all=2048
truncate -s ${all}M "$disk"
sfdisk --quiet "$disk" <<-END
	label: dos
	start=${boot_at}MiB, size=${boot}MiB, type=e, bootable
	start=${root_at}MiB, type=83
END
dd if=/usr/lib/syslinux/mbr/mbr.bin of="$disk" bs=440 count=1 conv=notrunc status=none
mkfs.ext4 -q -F -m 0 -d "$root" -E offset=$((root_at << 20)) "$disk" $((all - root_at))M
cat >"$work/syslinux.cfg" <<-END
	DEFAULT linux
	PROMPT 0
	LABEL linux
	  LINUX /vmlinuz
	  INITRD /initrd.img
	  APPEND root=/dev/vda2 rw console=ttyS0 quiet mitigations=off
END
fat=$disk@@${boot_at}M
mformat -i "$fat" -T $((boot << 11)) -h 255 -s 63 -H $((boot_at << 11)) ::
mcopy -i "$fat" "$(readlink -f "$root"/boot/vmlinuz-*)" ::/vmlinuz
mcopy -i "$fat" "$(readlink -f "$root"/boot/initrd.img-*)" ::/initrd.img
mcopy -i "$fat" "$work/syslinux.cfg" ::/
syslinux --install --offset $((boot_at << 20)) "$disk"
qemu-img convert -c -O qcow2 "$disk" "$out"

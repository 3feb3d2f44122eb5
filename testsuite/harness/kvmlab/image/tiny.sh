# Builds a qcow2 that boots iPXE, requests a DHCP lease and idles.
# Arguments: iPXE kernel, empty work directory, output file.
# Never mount the disk: some kernels forbid writing a mounted file system's boot sector.
set -euo pipefail
kernel=$1 work=$2 out=$3
disk=$work/disk
cat >"$work/syslinux.cfg" <<-'END'
	DEFAULT ipxe
	PROMPT 0
	LABEL ipxe
	  LINUX /ipxe
	  APPEND dhcp || dhcp || dhcp && shell
END
truncate -s 2M "$disk"
mformat -i "$disk" -t 2 -h 64 -s 32 ::
mcopy -i "$disk" "$kernel" ::/ipxe
mcopy -i "$disk" "$work/syslinux.cfg" ::/
syslinux --install "$disk"
qemu-img convert -O qcow2 "$disk" "$out"

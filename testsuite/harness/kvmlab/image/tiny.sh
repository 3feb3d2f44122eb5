# A guest that gets an address and then idles: iPXE on a disk of its own, whose command
# line asks for a lease. It runs a second after its start, in 32 MiB, without a seed.
# Called with the kernel, an empty folder to work in, and the file to make. Nothing is
# mounted: some kernels let nobody write the boot sector of what is.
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

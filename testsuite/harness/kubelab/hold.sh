# PID 1 of a machine. Arguments: the machine's directory and the kubelet's root directory.
mount -t tmpfs run /run
mkdir -p /run/containerd /run/netns /run/lock /run/sysctls "$2" "$1/kubelet" "$1/log" /var/lib/cni
mount --bind "$1/kubelet" "$2"
mount --bind "$1/log" /var/log
mount -t tmpfs cni /var/lib/cni
for sysctl in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys \
	kernel/keys/root_maxbytes; do
	copy=/run/sysctls/${sysctl##*/}
	cat "/proc/sys/$sysctl" >"$copy"
	mount --bind "$copy" "/proc/sys/$sysctl"
done
mount --make-rshared /
echo 1 >/proc/sys/net/ipv4/ip_forward
touch "$1/ready"
while :; do sleep 3600 & wait $!; done

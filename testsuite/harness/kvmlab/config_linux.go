package kvmlab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// prepare creates the files that overlay mounts.
func (h *Host) prepare(keys Keys) error {
	for _, dir := range []string{"run/sshd", "log", "cache/qemu", "authorized"} {
		if err := os.MkdirAll(h.file(dir), 0o755); err != nil { //nolint:gosec // QEMU runs as another user
			return err
		}
	}
	return errors.Join(
		run("cp", "-a", "/etc/libvirt", h.file("etc")), run("cp", "-a", "/var/lib/libvirt", h.file("lib")),
		os.WriteFile(h.file("no-kvm"), nil, 0), // mounted over /dev/kvm
		h.configureLibvirt(), h.addBridgeUser(), h.configureSSHD(keys))
}

// configureLibvirt configures libvirtd, its network and its pool.
func (h *Host) configureLibvirt() error {
	for _, dir := range []string{"qemu/networks", "storage"} { // autostart entries must be symlinks
		link := h.file("etc/" + dir + "/autostart/default.xml")
		if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil { //nolint:gosec // Debian's mode
			return err
		}
		if err := os.Symlink("/etc/libvirt/"+dir+"/default.xml", link); err != nil {
			return err
		}
	}
	return h.write(map[string]string{
		// Access is controlled only by the socket's group.
		"etc/libvirtd.conf": fmt.Sprintf("unix_sock_group = \"libvirt\"\nunix_sock_rw_perms = \"0770\"\n"+
			"auth_unix_rw = \"none\"\nhost_uuid = \"0e1b7c1e-7a60-4f2b-9d10-00000000000%d\"\n", h.Number),
		// Disable cgroups, which the hosts would otherwise share.
		"etc/qemu.conf":                 "cgroup_controllers = []\nsecurity_driver = \"none\"\nnamespaces = []\n",
		"etc/qemu/networks/default.xml": h.networkXML(),
		"etc/storage/default.xml":       poolXML,
	})
}

// networkXML defines a routed network rather than NAT, so that probes can reach guests. The DHCP
// option stops iPXE from waiting for a boot server.
func (h *Host) networkXML() string {
	return fmt.Sprintf(`<network xmlns:dnsmasq='http://libvirt.org/schemas/network/dnsmasq/1.0'>
  <name>%s</name>
  <bridge name='virbr0' stp='off' delay='0'/>
  <forward mode='route'/>
  <ip address='%s' netmask='255.255.255.0'>
    <dhcp><range start='%s' end='%s'/></dhcp>
  </ip>
  <dnsmasq:options><dnsmasq:option value='dhcp-option-force=encap:175,176,1b'/></dnsmasq:options>
</network>
`, Network, guestIP(h.Number, 1), guestIP(h.Number, 2), guestIP(h.Number, 254)) // a whole /24
}

const poolXML = `<pool type='dir'>
  <name>` + Pool + `</name>
  <target><path>` + PoolPath + `</path></target>
</pool>
`

// addBridgeUser creates BridgeUser as a member of the libvirt group.
func (h *Host) addBridgeUser() error {
	const id = "64990"
	additions := map[string]string{
		"passwd": BridgeUser + ":x:" + id + ":" + id + "::/nonexistent:/bin/sh\n",
		"shadow": BridgeUser + ":*:20000::::::\n", // no password, and not locked
		"hosts":  "127.0.0.1 localhost " + h.Name + "\n",
	}
	lines := map[string]string{"resolv.conf": ""} // avoid timeouts on unreachable name servers
	for name, line := range additions {
		text, err := os.ReadFile(filepath.Join("/etc", name)) //nolint:gosec // fixed values
		if err != nil {
			return err
		}
		lines[name] = string(text) + line
	}
	groups, err := os.ReadFile("/etc/group")
	if err != nil {
		return err
	}
	lines["group"], err = joinGroup(string(groups)+BridgeUser+":x:"+id+":\n", "libvirt", BridgeUser)
	return errors.Join(err, h.write(lines))
}

// joinGroup adds member to the named group in the contents of /etc/group.
func joinGroup(groups, name, member string) (string, error) {
	var out strings.Builder
	found := false
	for line := range strings.Lines(groups) {
		if strings.HasPrefix(line, name+":") {
			found = true
			line = strings.TrimSuffix(line, "\n")
			if !strings.HasSuffix(line, ":") {
				line += ","
			}
			line += member + "\n"
		}
		out.WriteString(line)
	}
	if !found {
		return "", fmt.Errorf("there is no group %q: is libvirt-daemon-system installed?", name)
	}
	return out.String(), nil
}

func (h *Host) write(files map[string]string) error {
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(h.file(name)), 0o755); err != nil { //nolint:gosec // Debian's mode
			return err
		}
		if err := os.WriteFile(h.file(name), []byte(text), 0o644); err != nil { //nolint:gosec // Debian's mode
			return err
		}
	}
	return nil
}

package kvmlab

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// bridgeCommand is the forced command of BridgeUser's key. Without -N, nc would outlive its
// connection.
const bridgeCommand = "nc -N -U /run/libvirt/libvirt-sock"

// generateKeys writes the client keys, host keys and known_hosts to dir.
func generateKeys(dir string, hosts []*Host) (Keys, error) {
	keyPath := func(name string) string { return filepath.Join(dir, name) }
	keys := Keys{
		KnownHosts: keyPath("known_hosts"), Root: keyPath("root"), Bridge: keyPath("bridge"),
		Unauthorized: keyPath("unauthorized"),
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return keys, err
	}
	var known strings.Builder
	for _, file := range []string{keys.Root, keys.Bridge, keys.Unauthorized} {
		if err := generateKey(file); err != nil {
			return keys, err
		}
	}
	for _, h := range hosts {
		if err := generateKey(keyPath("host-" + h.Name)); err != nil {
			return keys, err
		}
		public, err := os.ReadFile(keyPath("host-" + h.Name + ".pub"))
		if err != nil {
			return keys, err
		}
		address, _, err := net.SplitHostPort(h.Address)
		if err != nil {
			return keys, err
		}
		known.WriteString(address + " " + string(public))
	}
	return keys, os.WriteFile(keys.KnownHosts, []byte(known.String()), 0o600)
}

func generateKey(file string) error {
	return run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", filepath.Base(file), "-f", file)
}

// configureSSHD allows only key authentication, and socket forwarding for unrestricted keys.
func (h *Host) configureSSHD(keys Keys) error {
	files := map[string]string{
		"sshd_config": fmt.Sprintf(`Port 22
HostKey %s
PidFile %s
AuthorizedKeysFile %s/%%u
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitRootLogin prohibit-password
AllowStreamLocalForwarding yes
MaxStartups 200
MaxSessions 200
`, filepath.Join(filepath.Dir(keys.Root), "host-"+h.Name), h.file("sshd.pid"), h.file("authorized")),
	}
	for user, line := range map[string]struct{ options, key string }{
		"root":     {"", keys.Root},
		BridgeUser: {`restrict,command="` + bridgeCommand + `" `, keys.Bridge},
	} {
		public, err := os.ReadFile(line.key + ".pub")
		if err != nil {
			return err
		}
		files["authorized/"+user] = line.options + string(public)
	}
	return h.write(files)
}

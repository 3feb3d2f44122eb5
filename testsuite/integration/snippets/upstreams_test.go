//go:build tools && linux

package snippets

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// Each proxy listens on, and connects from, its own address.
const squidIP, tinyproxyIP = "127.63.0.1", "127.63.0.2"

const upstreamUser, upstreamPassword = "fleet", "sentinel-password"

const squidConfig = `http_port %[1]s:3128
tcp_outgoing_address %[1]s
auth_param basic program /usr/lib/squid/basic_ncsa_auth %[2]s
acl known proxy_auth REQUIRED
http_access allow known
http_access deny all
dns_nameservers 127.0.0.1
dns_timeout 1 second
cache deny all
cache_mem 8 MB
cache_log /dev/null
access_log none
pid_filename none
netdb_filename none
pinger_enable off
visible_hostname proxy.example
`

// startSquid starts a Squid that requires upstreamPassword, and returns its address.
func (f *fixture) startSquid() string {
	f.T.Helper()
	// Squid drops root, and then cannot read the test's directory. initScript makes /dev/shm private.
	const passwords = "/dev/shm/squid-passwords"
	hash := f.env.Shell("openssl passwd -apr1 " + upstreamPassword)
	require.NoError(f.T, os.WriteFile(passwords, []byte(upstreamUser+":"+hash), 0o644))
	config := f.env.Write("squid.conf", fmt.Sprintf(squidConfig, squidIP, passwords))
	return f.startProxy(squidIP, "/usr/sbin/squid", "-N", "-d", "1", "-f", config)
}

// startTinyproxy starts a tinyproxy with extra rules, and returns its address.
func (f *fixture) startTinyproxy(rules string) string {
	f.T.Helper()
	text := fmt.Sprintf("Listen %[1]s\nBind %[1]s\nPort 3128\nTimeout 60\nLogLevel Error\n%[2]s\n", tinyproxyIP, rules)
	return f.startProxy(tinyproxyIP, "tinyproxy", "-d", "-c", f.env.Write("tinyproxy.conf", text))
}

func (f *fixture) startProxy(ip, path string, args ...string) string {
	f.T.Helper()
	cmd := exec.CommandContext(f.T.Context(), path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that its helpers are killed too
	address := ip + ":3128"
	fleettest.Start(f.T, cmd).WaitUntil(func() bool { return fleettest.Listening(address) })
	f.egressIPs = append(f.egressIPs, ip)
	return address
}

//go:build tools && linux

package snippets

import (
	"fmt"
	"os/exec"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
)

// Each proxy listens on, and connects from, its own address.
const squidIP, tinyproxyIP = "127.63.0.1", "127.63.0.2"

const upstreamUser, upstreamPassword = "fleet", "sentinel-password"

const squidConfig = `tcp_outgoing_address ` + squidIP + `
auth_param basic program /usr/lib/squid/basic_ncsa_auth $DIR/passwords
acl known proxy_auth REQUIRED
http_access allow known
http_access deny all
dns_timeout 1 second
`

// startSquid starts a Squid that requires upstreamPassword, and returns its address.
func (f *fixture) startSquid() string {
	f.T.Helper()
	const address = squidIP + ":3128"
	hash := f.env.Shell("openssl passwd -apr1 " + upstreamPassword)
	files := map[string]string{"passwords": upstreamUser + ":" + hash}
	testexit.StartSquid(f.T, testexit.SquidOptions{Address: address, Config: squidConfig, Files: files})
	f.egressIPs = append(f.egressIPs, squidIP)
	return address
}

// startTinyproxy starts a tinyproxy with extra rules, and returns its address.
func (f *fixture) startTinyproxy(rules string) string {
	f.T.Helper()
	text := fmt.Sprintf("Listen %[1]s\nBind %[1]s\nPort 3128\nTimeout 60\nLogLevel Error\n%[2]s\n", tinyproxyIP, rules)
	cmd := exec.CommandContext(f.T.Context(), "tinyproxy", "-d", "-c", f.env.Write("tinyproxy.conf", text))
	const address = tinyproxyIP + ":3128"
	fleettest.Start(f.T, cmd).WaitUntil(func() bool { return fleettest.Listening(address) })
	f.egressIPs = append(f.egressIPs, tinyproxyIP)
	return address
}

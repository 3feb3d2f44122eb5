//go:build tools

package stockproxies

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// squidBaseConfig disables disk use, ICMP and the shutdown delay.
const squidBaseConfig = `
pid_filename none
cache deny all
cache_mem 8 MB
access_log none
netdb_filename none
pinger_enable off
coredump_dir /
shutdown_lifetime 0 seconds
visible_hostname proxy.example
`

// squid starts squid with the given rules.
func squid(t *testing.T, rules string) probe.Proxy {
	t.Helper()
	path, dir, listen := binary(t, "squid"), readableDir(t), listenAddress(t)
	conf := rules + squidBaseConfig + line("http_port %s", listen) + line("cache_log /dev/null")
	if !strings.Contains(rules, "dns_nameservers") {
		conf += line("dns_nameservers %s", servfail(t))
	}
	return start(t, listen, path, squidArgs(listen, write(t, filepath.Join(dir, "squid.conf"), conf))...)
}

// squidArgs runs squid in the foreground.
func squidArgs(listen, file string) []string {
	// The service name identifies squid's shared memory, and must be unique and alphanumeric.
	service := "probe" + strings.NewReplacer(".", "x", ":", "x").Replace(listen)
	return []string{"-N", "-d", "1", "-n", service, "-f", file}
}

// stockSquid returns Debian's configuration without its port.
func stockSquid(t *testing.T) string {
	t.Helper()
	binary(t, "squid")
	text, err := os.ReadFile("/etc/squid/squid.conf")
	require.NoError(t, err)
	conf := regexp.MustCompile(`(?m)^(http_port|coredump_dir) .*$`).ReplaceAllString(string(text), "")
	require.Contains(t, conf, "\nhttp_access deny CONNECT !SSL_ports\n", "the stock rules")
	return conf
}

func TestSquid_StockConfig(t *testing.T) {
	t.Parallel()
	proxy := squid(t, stockSquid(t))
	good, other := target(t, address(), 443), target(t, address(), 8443)
	v := proberFrom(client).Probe(t.Context(), good, proxy)
	requireVerdict(t, v1.ReasonHealthy, v)
	require.Equal(t, client, v.EgressIP)

	text := requireVerdict(t, v1.ReasonRefused, proberFrom(client).Probe(t.Context(), other, proxy))
	require.Contains(t, text, "403 Forbidden (ERR_ACCESS_DENIED 0)")

	unreachable := good
	unreachable.Host = unusedIP
	text = requireVerdict(t, v1.ReasonNoEgress,
		redirectedProber(unreachable, good.Address()).Probe(t.Context(), unreachable, proxy))
	require.Contains(t, text, "ERR_CONNECT_FAIL 111")
	requireVerdict(t, v1.ReasonInconclusive, proberFrom(client).Probe(t.Context(), unreachable, proxy))

	unresolvable := good
	unresolvable.Host = "nowhere.example"
	v = redirectedProber(unresolvable, good.Address()).Probe(t.Context(), unresolvable, proxy)
	requireVerdict(t, v1.ReasonNoEgress, v)
	require.Equal(t, probe.CauseTargetDNS, v.Cause, v.Text)
}

func TestSquid_IPv6OnlyTarget(t *testing.T) {
	t.Parallel()
	hosts := write(t, filepath.Join(readableDir(t), "hosts"), "::1 target.example\n")
	port := fleettest.Port(t) // ::1 is shared, so port 443 may be taken
	proxy := squid(t, stockSquid(t)+line("hosts_file %s", hosts)+line("acl SSL_ports port %d", port))
	literal := target(t, "::1", port)
	v := new(probe.Prober).Probe(t.Context(), literal, proxy)
	requireVerdict(t, v1.ReasonHealthy, v)
	require.Equal(t, "::1", v.EgressIP, v.Text)

	named := literal
	named.Host = "target.example" // only squid can resolve it
	v = redirectedProber(named, literal.Address()).Probe(t.Context(), named, proxy)
	requireVerdict(t, v1.ReasonHealthy, v)
	require.Equal(t, "::1", v.EgressIP, v.Text)
}

func TestSquid_DenyAll(t *testing.T) {
	t.Parallel()
	proxy := squid(t, "http_access deny all\n")
	requireVerdict(t, v1.ReasonRefused, proberFrom(client).Probe(t.Context(), target(t, address(), 443), proxy))
}

func TestSquid_BasicAuth(t *testing.T) {
	t.Parallel()
	// openssl passwd -apr1 -salt proxyted sentinel-password
	passwords := write(t, filepath.Join(readableDir(t), "passwords"), "crawler:$apr1$proxyted$TlBf1SMuVxJ/3Nm.AO5/b0\n")
	proxy := squid(t, line("auth_param basic program /usr/lib/squid/basic_ncsa_auth %s", passwords)+
		"auth_param basic realm proxy\nacl known proxy_auth REQUIRED\nhttp_access allow known\nhttp_access deny all\n")
	dest, p := target(t, address(), 443), proberFrom(client)
	requireVerdict(t, v1.ReasonAuthRequired, p.Probe(t.Context(), dest, proxy))
	requireVerdict(t, v1.ReasonAuthRequired, p.Probe(t.Context(), dest, withAuth(t, proxy, "crawler:sentinel-wrong")))
	requireVerdict(t, v1.ReasonHealthy, p.Probe(t.Context(), dest, withAuth(t, proxy, "crawler:sentinel-password")))
}

// restrictiveRules admit only client. The first matching rule wins.
const restrictiveRules = `
acl SSL_ports port 443
acl Safe_ports port 80 443
acl link_local dst 169.254.0.0/16 fe80::/10
acl clients src 127.0.0.1/32
http_access deny !Safe_ports
http_access deny CONNECT !SSL_ports
http_access deny to_localhost
http_access deny link_local
http_access allow clients
http_access deny all
`

func TestSquid_OpenProxyDetection(t *testing.T) {
	t.Parallel()
	dest := target(t, address(), 443)
	closed := squid(t, restrictiveRules)
	got := proberFrom(outsider).OpenProxies(t.Context(), []probe.Job{{Target: dest, Proxy: closed}})[0]
	require.Equal(t, v1.ConditionFalse, got.Status, got.Text)
	requireVerdict(t, v1.ReasonRefused, proberFrom(client).Probe(t.Context(), dest, closed)) // denied by to_localhost

	forClients := squid(t, strings.Replace(restrictiveRules, "http_access deny to_localhost\n", "", 1))
	requireVerdict(t, v1.ReasonHealthy, proberFrom(client).Probe(t.Context(), dest, forClients))
	requireVerdict(t, v1.ReasonRefused, proberFrom(outsider).Probe(t.Context(), dest, forClients))
	got = proberFrom(outsider).OpenProxies(t.Context(), []probe.Job{{Target: dest, Proxy: forClients}})[0]
	require.Equal(t, v1.ConditionFalse, got.Status, got.Text)

	open := squid(t, "acl SSL_ports port 443\nhttp_access deny CONNECT !SSL_ports\nhttp_access allow all\n")
	got = proberFrom(outsider).OpenProxies(t.Context(), []probe.Job{{Target: dest, Proxy: open}})[0]
	require.Equal(t, v1.ConditionTrue, got.Status, got.Text)

	mail := squid(t, "acl mail port 25\nhttp_access allow mail\nhttp_access deny all\n")
	got = proberFrom(outsider).OpenProxies(t.Context(), []probe.Job{{Target: dest, Proxy: mail}})[0]
	require.Equal(t, v1.ConditionTrue, got.Status, "the proxy tried to connect to port 25: %s", got.Text)
}

//go:build tools

package stockproxies

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// tinyproxy starts tinyproxy with the given rules.
func tinyproxy(t *testing.T, rules string) probe.Proxy {
	t.Helper()
	path, listen := binary(t, "tinyproxy"), listenAddress(t)
	host, port, err := net.SplitHostPort(listen)
	require.NoError(t, err)
	file := write(t, filepath.Join(readableDir(t), "tinyproxy.conf"), rules+line("\nPort %s\nListen %s", port, host))
	return start(t, listen, path, "-d", "-c", file)
}

// stockTinyproxy returns Debian's configuration without its port and daemon settings.
func stockTinyproxy(t *testing.T) string {
	t.Helper()
	binary(t, "tinyproxy")
	text, err := os.ReadFile("/etc/tinyproxy/tinyproxy.conf")
	require.NoError(t, err)
	conf := regexp.MustCompile(`(?m)^(Port|LogFile|PidFile|User|Group) .*$`).ReplaceAllString(string(text), "")
	require.Contains(t, conf, "\nAllow 127.0.0.1\n", "the stock rules")
	return conf
}

const plainTinyproxy = "Timeout 60\nMaxClients 20\nLogLevel Critical\n"

func TestTinyproxy_StockConfig(t *testing.T) {
	t.Parallel()
	proxy := tinyproxy(t, stockTinyproxy(t))
	dest := target(t, address(), 8443)
	v := proberFrom(client).Probe(t.Context(), dest, proxy)
	requireVerdict(t, v1.ReasonHealthy, v)
	require.Equal(t, client, v.EgressIP)

	requireVerdict(t, v1.ReasonRefused, proberFrom(outsider).Probe(t.Context(), dest, proxy))
	got := proberFrom(outsider).OpenProxies(t.Context(), []probe.Job{{Target: dest, Proxy: proxy}})[0]
	require.Equal(t, v1.ConditionFalse, got.Status, got.Text)

	unreachable := dest
	unreachable.Host = unusedIP
	v = redirectedProber(unreachable, dest.Address()).Probe(t.Context(), unreachable, proxy)
	require.Contains(t, requireVerdict(t, v1.ReasonNoEgress, v), "500 Unable to connect")
	requireVerdict(t, v1.ReasonInconclusive, proberFrom(client).Probe(t.Context(), unreachable, proxy))
}

func TestTinyproxy_ConnectPort(t *testing.T) {
	t.Parallel()
	proxy := tinyproxy(t, plainTinyproxy+"ConnectPort 443\n")
	requireVerdict(t, v1.ReasonRefused, proberFrom(client).Probe(t.Context(), target(t, address(), 8443), proxy))
	requireVerdict(t, v1.ReasonHealthy, proberFrom(client).Probe(t.Context(), target(t, address(), 443), proxy))
}

func TestTinyproxy_BasicAuth(t *testing.T) {
	t.Parallel()
	proxy := tinyproxy(t, plainTinyproxy+"BasicAuth crawler sentinel-password\n")
	dest, p := target(t, address(), 443), proberFrom(client)
	text := requireVerdict(t, v1.ReasonAuthRequired, p.Probe(t.Context(), dest, proxy))
	require.Contains(t, text, "407")
	text = requireVerdict(t, v1.ReasonAuthRequired,
		p.Probe(t.Context(), dest, withAuth(t, proxy, "crawler:sentinel-wrong")))
	require.Contains(t, text, "401", "tinyproxy returns 401 for wrong credentials")
	requireVerdict(t, v1.ReasonHealthy, p.Probe(t.Context(), dest, withAuth(t, proxy, "crawler:sentinel-password")))
}

func TestTinyproxy_OpenProxyDetection(t *testing.T) {
	t.Parallel()
	dest := target(t, address(), 443)
	got := proberFrom(outsider).OpenProxies(t.Context(),
		[]probe.Job{{Target: dest, Proxy: tinyproxy(t, plainTinyproxy)}})[0]
	require.Equal(t, v1.ConditionTrue, got.Status, got.Text)

	onlyMail := tinyproxy(t, plainTinyproxy+"ConnectPort 25\n")
	got = proberFrom(outsider).OpenProxies(t.Context(), []probe.Job{{Target: dest, Proxy: onlyMail}})[0]
	require.Equal(t, v1.ConditionTrue, got.Status, "port 25 was tried: %s", got.Text)
	require.True(t, strings.HasPrefix(got.Text, "denied: "), got.Text)
}

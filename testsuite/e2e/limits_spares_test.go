//go:build tools

package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// shortRequestTimeouts makes Squid close a connection that carries no request. Squid 5.7 applies
// the first to an http_port and the second to an https_port. It sends no response before it closes.
const shortRequestTimeouts = `
request_start_timeout 2 seconds
request_timeout 2 seconds
`

// emptyConnectionLog has a line for each connection that ended without a request.
const emptyConnectionLog = `
acl has_request has request
access_log stdio:%s/empty.log sizes !has_request
`

const deadSpares = `spares_total{result="dead"}`

// spareLab is a gateway whose only exit is a Squid that can be started again on the same port.
type spareLab struct {
	t       *testing.T
	site    *nginxSite
	gateway gatewayProcess
	sent    int // requests so far

	squid        *fleettest.Process
	squidDir     string
	squidPort    int
	squidAddress string
}

func newSpareLab(t *testing.T, scheme, squidOptions string) *spareLab {
	t.Helper()
	l := &spareLab{t: t, site: startNginx(t, ""), squidPort: fleettest.Port(t)}
	l.squidAddress = fmt.Sprint("127.0.0.1:", l.squidPort)
	l.configureSquid(scheme, squidOptions)
	l.startSquid()

	f := newFixtureWithoutTemporal(t)
	f.Setenv("SSL_CERT_FILE", f.Write("exits.pem", string(siteCA(t).PEM)))
	_, flags := createCA(t)
	flags = append(flags,
		"--gateway-access-log",
		"--config", f.Write("gateway.yaml", "gateway: {}\n"),
		"--gateway-upstreams-file", f.Write("list.txt", scheme+"://"+l.squidAddress))
	l.gateway = f.startGateway(flags...)
	return l
}

func (l *spareLab) configureSquid(scheme, options string) {
	// Squid gives up root, so it could not enter a test's own directory.
	dir, err := os.MkdirTemp("", "squid")
	require.NoError(l.t, err)
	l.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(l.t, os.Chmod(dir, 0o777))
	l.squidDir = dir

	config := fmt.Sprintf(squidConfig, l.squidAddress, dir) + fmt.Sprintf(emptyConnectionLog, dir) + options
	if scheme == "https" {
		certificate := siteCA(l.t).Issue(l.t, "127.0.0.1")
		key, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
		require.NoError(l.t, err)
		pair := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]})
		pair = append(pair, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
		file := filepath.Join(dir, "exit.pem")
		require.NoError(l.t, os.WriteFile(file, pair, 0o644))
		config = strings.Replace(config, "http_port "+l.squidAddress, "https_port "+l.squidAddress+" tls-cert="+file, 1)
	}
	require.NoError(l.t, os.WriteFile(filepath.Join(dir, "squid.conf"), []byte(config), 0o644))
}

// startSquid waits for a line of Squid's log, because a test connection would look like a spare.
func (l *spareLab) startSquid() {
	config := filepath.Join(l.squidDir, "squid.conf")
	service := fmt.Sprint("exit", l.squidPort)
	l.squid = fleettest.Start(l.t, exec.Command("squid", "-N", "-d", "1", "-n", service, "-f", config))
	l.squid.WaitUntil(func() bool { return strings.Contains(l.squid.Log.String(), " Socket connections at ") })
}

func (l *spareLab) emptyConnections() int {
	text, err := os.ReadFile(filepath.Join(l.squidDir, "empty.log"))
	require.NoError(l.t, err)
	return strings.Count(string(text), "\n")
}

func (l *spareLab) metric(name string) int {
	_, text := l.gateway.metrics.Call(http.MethodGet, "/metrics", nil)
	match := regexp.MustCompile(`(?m)^egressfleet_gateway_` + regexp.QuoteMeta(name) + ` (\d+)$`).FindSubmatch(text)
	require.NotNil(l.t, match, "/metrics has no %s", name)
	value, err := strconv.Atoi(string(match[1]))
	require.NoError(l.t, err)
	return value
}

// spareUser is a kind of request that leaves a spare for the next one.
type spareUser struct {
	user      string
	curlFlags []string
}

var (
	tunnelledGET = spareUser{"any", []string{"--http1.1"}}
	spareUsers   = map[string]spareUser{
		"CONNECT":                   tunnelledGET,
		"intercepted HTTP/1.1 POST": {"tls-intercept", []string{"--http1.1", "--data", "order"}},
		"intercepted HTTP/2 POST":   {"tls-intercept", []string{"--http2", "--data", "order"}},
	}
)

// send makes enough requests to leave a spare, each on a new connection and for another page.
func (l *spareLab) send(u spareUser) {
	const requests = 3
	proxy := strings.Replace(l.gateway.url, "://", "://"+u.user+":x@", 1)
	for range requests {
		page := fmt.Sprint(l.site.secure, "/pages/", l.sent)
		out, err := curl(l.t, proxy, append([]string{"--fail", page}, u.curlFlags...)...)
		require.NoError(l.t, err, out)
		l.sent++
	}
}

// requireDeadSparesCostNothing requires that a spare has died, and that no request has noticed.
func (l *spareLab) requireDeadSparesCostNothing() {
	require.Positive(l.t, l.metric(deadSpares))
	require.Zero(l.t, l.metric("failovers_total"))
	require.Zero(l.t, l.metric("ejections_total"))

	// Both logs are complete once the gateway has stopped and nginx has caught up.
	require.NoError(l.t, l.gateway.Stop(syscall.SIGTERM))
	log := l.gateway.Log.String()
	require.Equal(l.t, l.sent, strings.Count(log, " result=ok attempts=1 "), log)
	l.squid.WaitUntil(func() bool { return len(l.site.logged("/pages/")) >= l.sent })
	require.Len(l.t, l.site.logged("/pages/"), l.sent)
}

func TestLimits_SparesThatSquidTimesOutCostNoAttempt(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			l := newSpareLab(t, scheme, shortRequestTimeouts)
			l.send(tunnelledGET)
			// The gateway closes an unused spare much later than Squid does.
			l.squid.WaitUntil(func() bool { return l.emptyConnections() > 0 })
			l.send(tunnelledGET)
			l.requireDeadSparesCostNothing()
		})
	}
}

func TestLimits_SparesThatARestartOfSquidClosesCostNoAttempt(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		for name, u := range spareUsers {
			t.Run(scheme+"/"+name, func(t *testing.T) {
				t.Parallel()
				l := newSpareLab(t, scheme, "")
				// A spare that is still being opened when Squid stops does not count as dead. That is rare, and
				// takes another round.
				l.gateway.WaitUntil(func() bool {
					l.send(u)
					require.NoError(t, l.squid.Stop(syscall.SIGTERM))
					l.startSquid()
					l.send(u)
					return l.metric(deadSpares) > 0 || l.metric("failovers_total") > 0
				})
				l.requireDeadSparesCostNothing()
			})
		}
	}
}

//go:build tools

package limits

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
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
access_log stdio:$DIR/empty.log squid !has_request
`

const deadSpares = `spares_total{result="dead"}`

// spareLab is a gateway whose only exit is a Squid that can be started again on the same port.
type spareLab struct {
	t       *testing.T
	site    *nginxSite
	gateway *fleettest.Gateway
	sent    int // requests so far
	squid   *testexit.Squid
}

func newSpareLab(t *testing.T, scheme, squidOptions string) *spareLab {
	t.Helper()
	l := &spareLab{t: t, site: startNginx(t, "")}
	l.squid = testexit.StartSquid(t, testexit.SquidOptions{
		Secure: scheme == "https", Config: emptyConnectionLog + squidOptions,
	})

	f := fleettest.NewLocalWithoutTemporal(t)
	f.Setenv("SSL_CERT_FILE", f.Write("exits.pem", string(testsite.CA(t).PEM)))
	_, flags := fleettest.CreateCA(t)
	flags = append(flags,
		"--gateway-access-log", "--gateway-spare-connections",
		"--config", f.Write("gateway.yaml", "gateway: {sites: "+fleettest.NoLimits+"}\n"),
		"--gateway-upstreams-file", f.Write("list.txt", l.squid.URL))
	l.gateway = f.StartGateway(flags...)
	return l
}

func (l *spareLab) emptyConnections() int { return strings.Count(l.squid.Read("empty.log"), "\n") }

func (l *spareLab) metric(name string) int {
	_, text := l.gateway.Metrics.Call(http.MethodGet, "/metrics", nil)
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
	proxy := strings.Replace(l.gateway.URL, "://", "://"+u.user+":x@", 1)
	for range requests {
		page := fmt.Sprint(l.site.secure, "/pages/", l.sent)
		out, err := crawler.Curl(l.t, proxy, append([]string{"--fail", page}, u.curlFlags...)...)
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
					l.squid.Start()
					l.send(u)
					return l.metric(deadSpares) > 0 || l.metric("failovers_total") > 0
				})
				l.requireDeadSparesCostNothing()
			})
		}
	}
}

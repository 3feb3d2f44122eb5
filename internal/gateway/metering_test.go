package gateway

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// exitSocket counts what an exit sends and receives on its side.
type exitSocket struct {
	net.Conn
	bytes *atomic.Int64
}

func (s exitSocket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	s.bytes.Add(int64(n))
	return n, err
}

func (s exitSocket) Write(p []byte) (int, error) {
	n, err := s.Conn.Write(p)
	s.bytes.Add(int64(n))
	return n, err
}

func countedIn(bytes *atomic.Int64, b behaviour) behaviour {
	return func(u *testUpstream, c net.Conn) { b(u, exitSocket{c, bytes}) }
}

// behindSOCKS speaks SOCKS5, and leaves the rest to an HTTP proxy.
func behindSOCKS(httpExit behaviour) behaviour {
	return func(u *testUpstream, c net.Conn) {
		hostport, err := socks5.Accept(c, true, nil)
		if err != nil {
			return
		}
		_ = socks5.WriteReply(c, socks5.Succeeded)
		if hostport == site+":80" {
			httpExit(u, c)
			return
		}
		connect := strings.NewReader("CONNECT " + hostport + " HTTP/1.1\r\n\r\n")
		httpExit(u, &withoutFirstWrite{Conn: rewoundConn{c, io.MultiReader(connect, c)}})
	}
}

type withoutFirstWrite struct {
	net.Conn
	dropped bool
}

func (c *withoutFirstWrite) Write(p []byte) (int, error) {
	if c.dropped {
		return c.Conn.Write(p)
	}
	c.dropped = true
	return len(p), nil
}

func ampleBudgets(subjects ...usage.Subject) (budgets []budget.Budget) {
	for _, s := range subjects {
		budgets = append(budgets, budget.Budget{Subject: s, Bytes: 1e12, Per: budget.PerMonth, ResetDay: 1})
	}
	return budgets
}

// metered returns the bytes of a subject on all days, so that a test may run at midnight.
func (l *lab) metered(s usage.Subject) (bytes int64) {
	record, _ := l.Gateway.opts.Ledger.Record()
	for _, c := range record {
		if c.Subject == s {
			bytes += c.Bytes
		}
	}
	return bytes
}

func (l *lab) requireCounted(s usage.Subject, atExit *atomic.Int64, tolerance float64) {
	l.t.Helper()
	require.EventuallyWithT(l.t, func(t *assert.CollectT) {
		assert.InEpsilon(t, atExit.Load(), l.metered(s), tolerance)
	}, 10*time.Second, 5*time.Millisecond, s)
}

var (
	meteredFleet = usage.Subject{Provider: "local"}
	meteredList  = usage.Subject{Provider: v1.ListProvider}
	meteredToken = usage.Subject{Token: "shop"}
)

// meteredExit starts the gateway with one exit of a scheme, and returns its provider.
func (l *tlsLab) meteredExit(scheme string, atExit *atomic.Int64) usage.Subject {
	exit := l.tunnelsToSite("a")
	switch scheme {
	case "socks5":
		l.useList("socks5://" + l.upstream("a", countedIn(atExit, behindSOCKS(exit))).addr)
		l.start()
		return meteredList
	case "https":
		pinned := certificates.New(l.t, time.Hour)
		secure := func(u *testUpstream, c net.Conn) {
			conn := tls.Server(c, pinned.Server())
			defer conn.Close()
			exit(u, conn)
		}
		l.start(l.upstream("a", countedIn(atExit, secure)).pin(pinned.SHA256))
	default:
		l.start(l.upstream("a", countedIn(atExit, exit)))
	}
	return meteredFleet
}

func TestMetering_AgreesWithTheExitsSocket(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: moves megabytes")
	}
	clients := map[string]struct {
		proxy, siteScheme string
		http2             bool
	}{
		"plain":              {"http://any:secret-shop@", "http", false},
		"CONNECT":            {"http://any:secret-shop@", "https", false},
		"SOCKS5":             {"socks5://any:secret-shop@", "https", false},
		"intercepted":        {"http://tls-intercept:secret-shop@", "https", false},
		"intercepted HTTP/2": {"http://tls-intercept:secret-shop@", "https", true},
	}
	other := usage.Subject{Token: "other"}
	for name, client := range clients {
		for _, scheme := range []string{"http", "https", "socks5"} {
			for _, size := range []int{1 << 10, 4 << 20} {
				t.Run(fmt.Sprint(name, " through ", scheme, " of ", size), func(t *testing.T) {
					l := withTLS(newLab(t))
					l.clientHTTP2 = client.http2
					l.siteHTTP2 = client.http2
					if !strings.Contains(client.proxy, "intercept") {
						l.clientRoots = l.opts.SiteRoots
					}
					l.handler = func(w http.ResponseWriter, req *http.Request) {
						body, _ := io.ReadAll(req.Body)
						_, _ = w.Write(body)
					}
					l.useTokens("shop: scopes: [gateway]", "other: scopes: [gateway]")
					l.opts.Budgets = ampleBudgets(meteredFleet, meteredList, meteredToken, other)
					var atExit atomic.Int64
					provider := l.meteredExit(scheme, &atExit)

					c := l.crawler(client.proxy)
					req := c.newRequest(http.MethodPost, "/", bytes.NewReader(make([]byte, size)))
					req.URL.Scheme = client.siteScheme
					require.Equal(t, http.StatusOK, c.do(req).status)

					l.requireCounted(provider, &atExit, 0.02)
					hasBothBodies := func() bool { return l.metered(meteredToken) > int64(2*size) }
					require.Eventually(t, hasBothBodies, 10*time.Second, time.Millisecond)
					require.LessOrEqual(t, l.metered(meteredToken), l.metered(provider))
					require.Zero(t, l.metered(other))
				})
			}
		}
	}
}

func TestMetering_CountsFailedAttemptsAndTheGatewaysOwnChecks(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		var atExits atomic.Int64
		anybody := usage.Subject{Token: "anybody"}
		l.opts.Budgets = ampleBudgets(meteredFleet, anybody)
		failing := l.upstream("a", countedIn(&atExits, respondsStatus(http.StatusProxyAuthRequired)))
		l.start(failing, l.upstream("b", countedIn(&atExits, working)))
		require.Equal(t, "b", l.exit(""))
		advance(time.Second)
		require.NotEmpty(t, failing.received())
		require.Equal(t, atExits.Load(), l.metered(meteredFleet))

		ofToken := l.metered(anybody)
		require.NoError(t, l.dialer.Ping(t.Context(), l.balancer.Candidates()[0].Proxy))
		advance(time.Second)
		require.Greater(t, l.metered(meteredFleet), ofToken)
		require.Equal(t, atExits.Load(), l.metered(meteredFleet))
		require.Equal(t, ofToken, l.metered(anybody))
	})
}

func TestMetering_CountsATunnelThatIsOlderThanItsBudget(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		c := l.openTunnel("")
		advance(time.Second)
		settings := l.opts.Settings
		settings.Budgets = ampleBudgets(meteredFleet)
		l.Reconfigure(settings)
		require.True(t, c.echoes())
		advance(time.Second)
		require.EqualValues(t, 2*len("ping\n"), l.metered(meteredFleet))
	})
}

func TestMetering_CountsWhatArrivesButIsNeverRead(t *testing.T) {
	l := newLab(t)
	var atExit atomic.Int64
	l.opts.Budgets = ampleBudgets(meteredFleet)
	l.start(l.upstream("a", countedIn(&atExit, working)))
	require.NoError(t, l.dialer.Ping(t.Context(), l.balancer.Candidates()[0].Proxy)) // reads one byte of the answer
	l.requireCounted(meteredFleet, &atExit, 0.001)
}

// After a clean close, the site would take an aborted upload for a complete one.
func TestMetering_PassesAClientsResetOnToTheExit(t *testing.T) {
	l := newLab(t)
	l.opts.Budgets = ampleBudgets(meteredFleet)
	ended := make(chan error, 1)
	l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\na\n")
		_, err := io.ReadAll(c)
		ended <- err
	})))
	http1.Reset(l.openTunnel("").Conn)
	require.ErrorIs(t, <-ended, syscall.ECONNRESET)
}

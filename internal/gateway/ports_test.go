package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/proxy"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

const oddPort = ":9443"

var (
	squidDenies     = squidError(http.StatusForbidden, "ERR_ACCESS_DENIED")
	squidFindsNoDNS = squidError(http.StatusServiceUnavailable, "ERR_DNS_FAIL")
)

// forbidsOddPort is a proxy that passes the requests for other ports to allowed.
func forbidsOddPort(allowed behaviour) behaviour {
	return func(u *testUpstream, c net.Conn) {
		reader := bufio.NewReader(c)
		line, _ := reader.ReadString('\n')
		next := allowed
		if strings.Contains(line, oddPort) {
			next = squidDenies
		}
		next(u, rewoundConn{c, io.MultiReader(strings.NewReader(line), reader)})
	}
}

func (l *lab) connectToOddPort(user string) response {
	c := l.client()
	defer c.Close()
	return c.roundTrip(fmt.Sprintf("CONNECT %s HTTP/1.1\r\nProxy-Authorization: %s\r\n\r\n",
		site+oddPort, login{user, "x"}.basic()))
}

// oddPortRequests returns each kind of request for oddPort.
func oddPortRequests() map[string]func(*tlsLab) response {
	inTLS := func(method string) func(*tlsLab) response {
		return func(l *tlsLab) response {
			c := l.crawler(intercepted)
			req := c.newRequest(method, oddPort+"/", nil)
			return c.do(req)
		}
	}
	return map[string]func(*tlsLab) response{
		"tunnel":           func(l *tlsLab) response { return l.connectToOddPort("") },
		"plain":            func(l *tlsLab) response { return l.request(protocolHTTP, site+oddPort, "") },
		"intercepted":      inTLS(http.MethodGet),
		"intercepted POST": inTLS(http.MethodPost),
	}
}

func TestForbiddenPort_IsNamedAndCountsAgainstNoExit(t *testing.T) {
	t.Parallel()
	for name, request := range oddPortRequests() {
		for _, robots := range []string{"obey", "ignore"} {
			t.Run(name+" "+robots, func(t *testing.T) {
				simulateSockets(t, func(t *testing.T, l *tlsLab) {
					l.useSites(`[{match: "*", rate: 1/min, robots: ` + robots + `}]`)
					l.start(l.upstreams(forbidsOddPort(squidFindsNoDNS), "a", "b")...)
					const requests = 5
					for range requests { // none of which takes the site's turn
						request(l).assertRefused(t, http.StatusBadGateway, "to port 9443; allow that port")
					}

					advance(time.Second)
					assert.Equal(t, map[string]int64{"siteError": requests}, l.Statistics(everything).Total.Failures)
					assert.Empty(t, l.ejected())
				})
			})
		}
	}
}

func TestForbiddenPort_IsNamedToARun(t *testing.T) {
	t.Parallel()
	simulateSockets(t, func(t *testing.T, l *tlsLab) {
		l.start(l.upstream("a", forbidsOddPort(squidFindsNoDNS)))
		end := l.attach(new(runport.Port))
		l.request(protocolHTTP, site+oddPort, "")
		traffic := end()
		assert.Equal(t, "the exit's proxy forbids plain HTTP to port 9443", traffic.Sites[site].LatestError)
		assert.Equal(t, "forbiddenPort", lossesOf(traffic)[0].Unreached)
	})
}

func TestForbiddenPort_IsNotAllowedForASOCKSClient(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", forbidsOddPort(squidFindsNoDNS)))
		socks, err := proxy.SOCKS5("tcp", "gateway:1", nil, l.client())
		require.NoError(t, err)
		_, err = socks.Dial("tcp", site+oddPort)
		require.ErrorContains(t, err, "not allowed")
	})
}

func TestForbiddenPort_IsNamedForASOCKSExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		exit := l.upstream("a", func(_ *testUpstream, c net.Conn) {
			hostport, _ := socks5.Accept(c, true, func(_, _ string) bool { return true })
			reply := socks5.HostUnreachable
			if strings.HasSuffix(hostport, oddPort) {
				reply = socks5.NotAllowed
			}
			_ = socks5.WriteReply(c, reply)
		})
		l.useList("socks5://" + exit.addr)
		l.start()
		l.connectToOddPort("").assertRefused(t, http.StatusBadGateway, "forbids tunnels to port 9443")
	})
}

func TestForbiddenPort_IsNamedWhileTheExitsResolverIsSilent(t *testing.T) {
	t.Parallel()
	for _, request := range oddPortRequests() {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.start(l.upstream("a", forbidsOddPort(hangs)))
			request(l).assertRefused(t, http.StatusBadGateway, "to port 9443")
		})
	}
}

func TestForbiddenPort_IsNotAssumedForOtherRefusals(t *testing.T) {
	t.Parallel()
	for name, exit := range map[string]behaviour{
		"of the gateway's address": squidDenies,
		"of the host":              failsFor(squidDenies, site),
	} {
		for _, request := range oddPortRequests() {
			simulateSockets(t, func(t *testing.T, l *tlsLab) {
				l.start(l.upstream("a", exit))
				request(l).assertRefused(t, http.StatusBadGateway, "403 Forbidden")
				assert.Equal(t, map[string]int64{"exitError": 1}, l.Statistics(everything).Total.Failures, name)
			})
		}
	}
}

func TestForbiddenPort_IsTestedOnceAMinuteAndNeverForTheUsualPort(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		exit := l.upstream("a", squidDenies)
		l.start(exit)
		countTests := func() int {
			isForSite := func(req *http.Request) bool { return strings.HasPrefix(req.Host, site) }
			return len(slices.DeleteFunc(slices.Clone(exit.received()), isForSite))
		}
		l.request(protocolConnect, site, "")
		l.request(protocolHTTP, site, "")
		require.Zero(t, countTests())

		l.connectToOddPort("")
		l.connectToOddPort("")
		require.Equal(t, 2, countTests())

		exit.set(forbidsOddPort(squidFindsNoDNS))
		advance(time.Minute)
		l.connectToOddPort("").assertRefused(t, http.StatusBadGateway, "to port 9443")
		exit.set(working)
		require.Equal(t, "a", l.connectToOddPort("").exit, "a port that has been allowed works at once")
	})
}

func TestForbiddenPort_RequestsGoToAnExitThatAllowsIt(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"", "session-1"} {
		simulate(t, func(t *testing.T, l *lab) {
			exits := l.upstreams(working, "a", "b")
			l.start(exits...)
			strict, open := exits[0], exits[1]
			if l.exit(user) == "b" {
				strict, open = open, strict
			}
			strict.set(forbidsOddPort(working))
			for range 10 {
				require.Equal(t, open.Metadata.Name, l.connectToOddPort(user).exit)
			}

			assert.Len(t, strict.received(), 4, "the first request, one attempt, and the two of the test")
			assert.Empty(t, l.Statistics(everything).Total.Failures)
			assert.Contains(t, l.countExits(2, user), strict.Metadata.Name)
			assert.Empty(t, l.ejected())
		})
	}
}

func TestForbiddenPort_DoesNotHideWhatAnotherExitHasFound(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", respondsStatus(http.StatusBadGateway)), l.upstream("b", forbidsOddPort(working)))
		l.connectToOddPort("").assertRefused(t, http.StatusBadGateway, "check that the target is up")
	})
}

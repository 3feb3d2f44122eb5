package gateway

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/proxy"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// These are the headers with which Squid and a local proxy say why they have not reached a host.
const (
	squidHostProhibited = "X-Squid-Error: ERR_CONNECT_FAIL 113"
	squidNoNetwork      = "X-Squid-Error: ERR_CONNECT_FAIL 101"
	squidNoName         = "X-Squid-Error: ERR_DNS_FAIL 0"
	localNoRoute        = "Proxy-Status: egressfleet-local; error=destination_ip_unroutable"
	localNoName         = "Proxy-Status: egressfleet-local; error=dns_error"
	localNoNameServer   = "Proxy-Status: egressfleet-local; error=dns_timeout"
)

var offlineSymptoms = []string{
	squidHostProhibited, squidNoNetwork, squidNoName, localNoRoute, localNoName, localNoNameServer,
}

const (
	healthHost = "health.invalid"
	// madeUpName stands for every name that only tests a resolver.
	madeUpName = "made-up"
	// trialInterval is the time between two attempts at a host while its exits may be offline.
	trialInterval = 5 * time.Second
)

// hostFault returns the header of an exit's error for a host, or "" if it reaches the host. It may take its time.
type hostFault func(host string) string

func onlyAt(failing, header string) hostFault {
	return func(host string) string {
		if host == failing {
			return header
		}
		return ""
	}
}

func everywhere(header string) hostFault { return func(string) string { return header } }

// networkLab has three exits behind one network, and the rules that "init --agent" writes.
type networkLab struct {
	*robotsLab
	upstreams []*testUpstream

	faultMu  sync.Mutex
	fault    hostFault
	attempts map[string]int // by host, since the fault began
}

func simulateNetwork(t *testing.T, test func(*testing.T, *networkLab)) {
	simulateRobots(t, func(t *testing.T, inner *robotsLab) {
		l := &networkLab{robotsLab: inner}
		l.setFault(everywhere(""))
		l.opts.Limits.SiteWait = longSiteWait
		l.useSites(`[{match: "*", robots: obey, rate: 1}]`)
		for _, name := range []string{"a", "b", "c"} {
			l.upstreams = append(l.upstreams, l.upstream(name, l.behindNetwork(l.tunnelsToSite(name))))
		}
		test(t, l)
	})
}

func (l *networkLab) behindNetwork(next behaviour) behaviour {
	return func(u *testUpstream, c net.Conn) {
		reader := bufio.NewReader(c)
		line, _ := reader.ReadString('\n')
		rewound := rewoundConn{c, io.MultiReader(strings.NewReader(line), reader)}
		if header := l.attempt(line); header != "" {
			responds("HTTP/1.1 503 Error\r\n"+header+"\r\nConnection: close\r\n\r\n")(u, rewound)
			return
		}
		next(u, rewound)
	}
}

// attempt counts a request by its first line, and returns the header of its error, or "".
func (l *networkLab) attempt(line string) string {
	fields := strings.Fields(line)
	if len(fields) < 2 || fields[0] == http.MethodOptions {
		return ""
	}
	to, err := url.Parse("//" + strings.TrimPrefix(fields[1], "http://"))
	if err != nil {
		return ""
	}
	host := to.Hostname()
	if strings.HasSuffix(host, ".invalid") && host != site && host != otherSite && host != healthHost {
		host = madeUpName
	}

	l.faultMu.Lock()
	l.attempts[host]++
	fault := l.fault
	l.faultMu.Unlock()
	header := fault(host)
	if header == "" && host == madeUpName {
		return squidNoName
	}
	return header
}

func (l *networkLab) setFault(fault hostFault) {
	l.faultMu.Lock()
	defer l.faultMu.Unlock()
	l.fault = fault
	l.attempts = map[string]int{}
}

func (l *networkLab) attemptsAt(host string) int {
	l.faultMu.Lock()
	defer l.faultMu.Unlock()
	return l.attempts[host]
}

func (l *networkLab) usePublicAddresses() {
	for i, u := range l.upstreams {
		u.Status.IP = fmt.Sprint("198.51.100.", i+1)
		l.listeners.Store(fmt.Sprint(u.Status.IP, ":", u.Spec.Port), u.listener)
	}
}

// isServed reports whether a page of a host arrives, or its tunnel opens. It leaves no connection to the site behind.
func (l *networkLab) isServed(p protocol, host string) bool {
	if p == protocolHTTP {
		return l.request(p, host, "").status == http.StatusOK
	}
	defer l.cutSiteConnections()
	if p == protocolIntercepted {
		c := l.crawler(intercepted)
		defer c.CloseIdleConnections()
		req, err := http.NewRequestWithContext(l.t.Context(), http.MethodGet, "https://"+host+"/page", nil)
		require.NoError(l.t, err)
		req.Header.Set("User-Agent", "Wget/1.21") // which gets the error page also under a run
		return c.do(req).status == http.StatusOK
	}

	c := l.client()
	defer c.Close()
	if p == protocolConnect {
		c.send(fmt.Sprintf("CONNECT %s:443 HTTP/1.1\r\nHost: %[1]s:443\r\n\r\n", host))
		return strings.HasPrefix(c.line(), "HTTP/1.1 200 ")
	}
	socks, err := proxy.SOCKS5("tcp", "gateway:1", nil, c)
	require.NoError(l.t, err)
	_, err = socks.Dial("tcp", host+":443")
	return err == nil
}

// requireQuickErrors requests pages of the site in turn, and checks what they cost and who is blamed.
func (l *networkLab) requireQuickErrors(p protocol, between func()) {
	const pages = 7
	port := new(runport.Port)
	if p == protocolIntercepted {
		port.Issuer = l.opts.CA
	}
	endRun := l.attach(port)
	for range pages {
		between()
		start := time.Now()
		require.False(l.t, l.isServed(p, site))
		require.LessOrEqual(l.t, time.Since(start), 5*time.Second)
	}

	assert.LessOrEqual(l.t, l.attemptsAt(site), (pages+1)*len(l.upstreams), "only the first page is tried twice")
	assert.NotZero(l.t, l.siteView().Failures["siteError"], l.siteView().Failures)
	assert.Zero(l.t, l.siteView().Failures["exitError"])
	losses := slices.Compact(lossesOf(endRun()))
	require.Len(l.t, losses, 1)
	assert.Equal(l.t, runlink.MissedUnreachable, losses[0].Miss)
}

// requireNoLoss sends requests for the site during a fault, which it ends after outageLength.
func (l *networkLab) requireNoLoss(p protocol, requests int, beforeEnd func()) {
	var clients sync.WaitGroup
	for range requests {
		clients.Go(func() { assert.True(l.t, l.isServed(p, site)) })
	}
	advance(outageLength)
	beforeEnd()
	l.setFault(everywhere(""))
	end := time.Now()
	clients.Wait()
	assert.LessOrEqual(l.t, time.Since(end), resumeTime+time.Duration(requests)*time.Second)
	assert.Zero(l.t, l.siteView().Failures["siteError"])
}

func eachSymptom(t *testing.T, test func(t *testing.T, l *networkLab, p protocol, header string)) {
	symptoms := offlineSymptoms
	if testing.Short() { // each case starts a gateway and makes TLS handshakes
		symptoms = []string{squidHostProhibited, localNoName}
	}
	for _, header := range symptoms {
		for _, p := range []protocol{protocolHTTP, protocolConnect, protocolSOCKS, protocolIntercepted} {
			t.Run(header+"/"+string(p), func(t *testing.T) {
				simulateNetwork(t, func(t *testing.T, l *networkLab) { test(t, l, p, header) })
			})
		}
	}
}

func TestDeadHost_FailsWithinSecondsIfAnotherSiteIsReached(t *testing.T) {
	t.Parallel()
	eachSymptom(t, func(t *testing.T, l *networkLab, p protocol, header string) {
		l.start(l.upstreams...)
		require.True(t, l.isServed(p, site))
		l.setFault(onlyAt(site, header))
		pages := 0
		l.requireQuickErrors(p, func() {
			pages++
			require.True(t, l.isServed(p, otherSite))
		})
		assert.LessOrEqual(t, l.attemptsAt(otherSite), pages+2, "its robots.txt, and one check")
		assert.LessOrEqual(t, l.attemptsAt(madeUpName), 1)
	})
}

func TestDeadHost_FailsWithinSecondsIfTheHealthTargetIsReached(t *testing.T) {
	t.Parallel()
	eachSymptom(t, func(t *testing.T, l *networkLab, p protocol, header string) {
		l.opts.HealthTarget = healthTarget
		l.start(l.upstreams...)
		require.True(t, l.isServed(p, otherSite))
		require.True(t, l.isServed(p, site))
		l.setFault(onlyAt(site, header))
		l.requireQuickErrors(p, func() {})
		assert.Equal(t, 1, l.attemptsAt(healthHost))
		assert.Zero(t, l.attemptsAt(otherSite))
	})
}

func TestDeadHost_NeedsNoCheckIfPublicExitsHaveNoRoute(t *testing.T) {
	t.Parallel()
	simulateNetwork(t, func(t *testing.T, l *networkLab) {
		l.usePublicAddresses()
		l.start(l.upstreams...)
		require.True(t, l.isServed(protocolHTTP, site))
		l.setFault(onlyAt(site, squidHostProhibited))
		l.requireQuickErrors(protocolHTTP, func() {})
	})
}

func TestDeadHost_FailsWithinSecondsInTheFetchOfRobots(t *testing.T) {
	t.Parallel()
	eachSymptom(t, func(t *testing.T, l *networkLab, p protocol, header string) {
		l.opts.HealthTarget = healthTarget
		l.useSites(`[{match: "*", rate: 1}]`)
		l.start(l.upstreams...)
		require.True(t, l.isServed(p, site))
		l.editSites(`[{match: "*", robots: obey, rate: 1}]`)
		l.setFault(onlyAt(site, header))
		l.requireQuickErrors(p, func() {})
	})
}

func TestDeadHost_IsServedAtOnceWhenItReturns(t *testing.T) {
	t.Parallel()
	simulateNetwork(t, func(t *testing.T, l *networkLab) {
		l.opts.HealthTarget = healthTarget
		l.start(l.upstreams...)
		require.True(t, l.isServed(protocolHTTP, site))
		l.setFault(onlyAt(site, localNoRoute))
		require.False(t, l.isServed(protocolHTTP, site))
		advance(time.Second)

		l.setFault(everywhere(""))
		got, took := l.timed(protocolHTTP, site, "")
		assert.Equal(t, http.StatusOK, got.status)
		assert.Zero(t, took)

		l.setFault(everywhere(localNoRoute))
		done := l.send(protocolHTTP, "")
		advance(outageLength)
		require.Empty(t, done, "the earlier verdict does not apply to an outage")
		l.setFault(everywhere(""))
		assert.Equal(t, http.StatusOK, (<-done).status)
	})
}

func TestDeadHost_IsInDoubtAgainOnceACheckFails(t *testing.T) {
	t.Parallel()
	simulateNetwork(t, func(t *testing.T, l *networkLab) {
		l.opts.HealthTarget = healthTarget
		l.start(l.upstreams...)
		require.True(t, l.isServed(protocolHTTP, site))
		l.setFault(onlyAt(site, squidNoName)) // the name of the health target is in a cache
		require.False(t, l.isServed(protocolHTTP, site))
		advance(30 * time.Second)

		l.setFault(everywhere(squidNoName))
		require.False(t, l.isServed(protocolHTTP, site), "this request starts the check")
		synctest.Wait() // until that check has failed
		done := l.send(protocolHTTP, "")
		advance(outageLength)
		l.setFault(everywhere(""))
		assert.Equal(t, http.StatusOK, (<-done).status)
	})
}

func TestDeadHost_IsNotBlamedOnTheExitsOfARunIfNothingTellsThemApart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		exit := l.upstream("a", working)
		l.start(exit)
		end := l.attach(new(runport.Port))
		l.get("/", "")
		exit.set(squidError(http.StatusServiceUnavailable, "ERR_DNS_FAIL"))
		l.requestAndLeave(site, 3*time.Second)
		advance(time.Second)
		loss := lossesOf(end())[0]
		require.Equal(t, runlink.MissedWithoutExit, loss.Miss)
		require.NotEmpty(t, loss.Unreached)
	})
}

func TestOfflineExits_LoseNoPageAndShareTheirAttempts(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*networkLab, protocol){
		"one site": func(l *networkLab, _ protocol) { l.start(l.upstreams...) },
		"two sites and a health target": func(l *networkLab, p protocol) {
			l.opts.HealthTarget = healthTarget
			l.start(l.upstreams...)
			require.True(l.t, l.isServed(p, otherSite))
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSymptom(t, func(t *testing.T, l *networkLab, p protocol, header string) {
				const waiting = 4
				prepare(l, p)
				require.True(t, l.isServed(p, site))
				l.setFault(everywhere(header))
				l.requireNoLoss(p, waiting, func() {
					intervals := int(outageLength/trialInterval) + 1
					assert.LessOrEqual(t, l.attemptsAt(site), waiting*len(l.upstreams)+intervals)
					for _, host := range []string{otherSite, healthHost, madeUpName} {
						assert.LessOrEqual(t, l.attemptsAt(host), intervals, host)
					}
					assert.NotZero(t, l.siteView().Failures["exitError"], "the outage shows while it lasts")
				})
			})
		})
	}
}

func TestOfflineExits_AreNotClearedByACachedName(t *testing.T) {
	t.Parallel()
	for name, lookUp := range map[string]func() string{
		"a local proxy": func() string { return localNoNameServer },
		"Squid": func() string {
			<-time.After(30 * time.Second) // its dns_timeout
			return squidNoName
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateNetwork(t, func(t *testing.T, l *networkLab) {
				l.opts.HealthTarget = healthTarget
				l.start(l.upstreams...)
				require.True(t, l.isServed(protocolHTTP, site))
				l.setFault(func(host string) string {
					if host == madeUpName {
						return lookUp()
					}
					return onlyAt(site, squidNoName)(host) // Squid caches that failure too
				})
				time.AfterFunc(10*time.Second, func() { assert.True(t, l.isServed(protocolHTTP, otherSite)) })
				l.requireNoLoss(protocolHTTP, 1, func() {})
			})
		})
	}
}

func TestOfflineExits_AreNotClearedByAnAddressWhileNoNameResolves(t *testing.T) {
	t.Parallel()
	simulateNetwork(t, func(t *testing.T, l *networkLab) {
		const address = "198.51.100.7"
		l.opts.HealthTarget = address + ":443"
		l.start(l.upstreams...)
		require.True(t, l.isServed(protocolHTTP, site))
		l.setFault(func(host string) string {
			if host == address {
				return ""
			}
			return squidNoName
		})
		l.requireNoLoss(protocolHTTP, 1, func() {})
	})
}

func TestOfflineExits_AreNotClearedByAHostOnTheirOwnMachine(t *testing.T) {
	t.Parallel()
	simulateNetwork(t, func(t *testing.T, l *networkLab) {
		l.opts.HealthTarget = "127.0.0.1:8443"
		l.opts.AllowPrivateTargets = target.AllowPrivate
		l.start(l.upstreams...)
		require.True(t, l.isServed(protocolHTTP, "localhost"))
		require.True(t, l.isServed(protocolHTTP, site))
		l.setFault(onlyAt(site, localNoRoute))
		l.requireNoLoss(protocolHTTP, 1, func() {})
	})
}

func TestOfflineExits_BlameNoSiteForAFetchOfRobotsThatHasWaitedInVain(t *testing.T) {
	t.Parallel()
	simulateNetwork(t, func(t *testing.T, l *networkLab) {
		l.useSites(`[{match: "*"}]`)
		l.start(l.upstreams...)
		require.True(t, l.isServed(protocolHTTP, site))
		l.editSites(obeyRobots)
		l.setFault(everywhere(localNoRoute))
		require.False(t, l.isServed(protocolHTTP, site))
		assert.Zero(t, l.siteView().Failures["siteError"])
		assert.LessOrEqual(t, l.attemptsAt(site), len(l.upstreams)+int(longSiteWait/trialInterval))
	})
}

func TestNetworkCheck_SparesASiteThatIsDeniedOrPaused(t *testing.T) {
	t.Parallel()
	for name, closeOtherSite := range map[string]func(*networkLab){
		"denied": func(l *networkLab) { l.editSites(fmt.Sprintf("[{match: %s, deny: true}]", otherSite)) },
		"paused": func(l *networkLab) {
			l.plainSite = func(_ *testUpstream, c net.Conn, _ *http.Request) {
				_, _ = io.WriteString(c, "HTTP/1.1 429 Slow\r\nRetry-After: 600\r\nConnection: close\r\n\r\n")
			}
			require.Equal(l.t, http.StatusTooManyRequests, l.request(protocolHTTP, otherSite, "").status)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateNetwork(t, func(t *testing.T, l *networkLab) {
				l.start(l.upstreams...)
				require.True(t, l.isServed(protocolHTTP, otherSite))
				require.True(t, l.isServed(protocolHTTP, site))
				closeOtherSite(l)
				l.setFault(onlyAt(site, localNoRoute))
				require.False(t, l.isServed(protocolHTTP, site))
				assert.Zero(t, l.attemptsAt(otherSite))
			})
		})
	}
}

package gateway

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

var everyFilter = []target.Filter{target.PublicOnly, target.AllowLoopback, target.AllowPrivate}

// privateAddressFound is a local proxy's answer for a name that fails its filter.
const privateAddressFound = "HTTP/1.1 403 Forbidden\r\nConnection: close\r\n" +
	"Proxy-Status: egressfleet-local; error=destination_ip_prohibited\r\n\r\n"

func TestPrivate_AddressNeedsTheSetting(t *testing.T) {
	t.Parallel()
	for _, filter := range everyFilter {
		eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
			l.opts.AllowPrivateTargets = filter
			l.start(l.upstream("a", working))
			for host, least := range map[string]target.Filter{
				"localhost": target.AllowLoopback, "127.0.0.1": target.AllowLoopback, "[::1]": target.AllowLoopback,
				"2130706433": target.AllowLoopback, "10.9.9.9": target.AllowPrivate,
			} {
				got := l.request(p, host, "")
				if filter >= least {
					assert.Equal(t, "a", got.exit)
				} else {
					got.assertRefused(t, http.StatusForbidden, "destination_ip_prohibited")
				}
			}
		})
	}
}

func TestPrivate_OnlyALocalProxyIsAskedToFilter(t *testing.T) {
	t.Parallel()
	for _, filter := range everyFilter {
		for _, kind := range []string{"local", "remote", "listed"} {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				l.opts.AllowPrivateTargets = filter
				a := l.upstream("a", working)
				switch kind {
				case "local":
					l.start(a)
				case "remote":
					a.Status.IP = "192.0.2.1"
					l.listeners.Store(fmt.Sprint("192.0.2.1:", a.Spec.Port), a.listener)
					l.start(a)
				case "listed":
					l.useList("http://" + a.addr)
					l.start()
				}
				require.Equal(t, "a", l.request(p, site, "").exit)

				header := a.received()[0].Header
				want := target.AllowPrivate
				if kind == "local" {
					want = filter
				}
				assert.Equal(t, want.HeaderValues(), header.Values(target.FilterHeader), kind)
				if want != target.AllowPrivate && p == protocolHTTP {
					assert.Contains(t, header.Get("Connection"), target.FilterHeader, "it must not reach the site")
				}
			})
		}
	}
}

func TestPrivate_HealthTargetIsNotFiltered(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.AllowPrivateTargets = target.AllowLoopback
		a := l.upstream("a", respondsStatus(http.StatusOK))
		l.start(a)
		own := &prober{Dialer: l.dialer}
		require.Nil(t, own.OpenTunnel(t.Context(), l.balancer.Candidates()[0].Proxy, "health.invalid:443"))
		assert.NotContains(t, a.received()[0].Header, target.FilterHeader)
	})
}

func TestPrivate_NameIsRefusedLikeAnAddress(t *testing.T) {
	t.Parallel()
	for _, rules := range []string{"[]", obeyRobots} {
		eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
			l.useSites(rules)
			a := l.upstream("a", responds(privateAddressFound))
			b := l.upstream("b", responds(privateAddressFound))
			l.start(a, b)
			const requests = 5
			for range requests {
				l.request(p, site, "").assertRefused(t, http.StatusForbidden, errPrivateTarget.Details)
			}
			assert.Equal(t, requests, len(a.received())+len(b.received()), "no second exit is tried")
			assert.Empty(t, l.ejected())
		})
	}
}

func TestPrivate_NameCountsAsPrivateInARun(t *testing.T) {
	t.Parallel()
	for _, rules := range []string{"[]", obeyRobots} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(rules)
			l.start(l.upstream("a", responds(privateAddressFound)))
			end := l.attach(new(runport.Port))
			l.request(protocolHTTP, site, "").assertRefused(t, http.StatusForbidden, "allowPrivateTargets: loopback")
			traffic := end()
			assert.Equal(t, []runlink.Loss{{Miss: runlink.MissedRefused, IsPrivate: true}}, lossesOf(traffic))
			assert.Equal(t, map[string]int64{runlink.PrivateTarget: 1}, traffic.Rejections)
		})
	}
}

func TestPrivate_RobotsFileRedirectsToAPrivateName(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.AllowPrivateTargets = target.AllowLoopback
		l.useSites(obeyRobots)
		l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, req *http.Request) {
			answer := privateAddressFound
			if req.Host == site {
				answer = "HTTP/1.1 302 Found\r\nLocation: http://lan.invalid/\r\nConnection: close\r\n\r\n"
			}
			_, _ = io.WriteString(c, answer)
		})))
		l.request(protocolHTTP, site, "").assertRule(t, v1.RuleRobots, "it redirects to a private address")
	})
}

package gateway

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/traffictext"
)

func vendorError(statusAndHeaders string) behaviour {
	return responds("HTTP/1.1 " + statusAndHeaders + "\r\nConnection: close\r\n\r\n")
}

func TestVendorPage_FailsOverWithoutAPauseOrABan(t *testing.T) {
	t.Parallel()
	for _, page := range []string{
		"402 \r\nX-Webshare-Error: 402\r\nX-Webshare-Reason: bandwidthlimit",
		"503 \r\nX-Crawlera-Error: serverbusy\r\nRetry-After: 600",
		"429 \r\nx-brd-err-code: client_10110\r\nRetry-After: 600",
		"403 \r\nX-Error-Description: Access denied: restricted target.",
		"400 \r\nX-Error-Description: Bad request: unsupported parameters were used.",
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.useSites(`[{match: "*", banStatus: [403]}]`)
			l.start(l.upstream("a", vendorError(page)), l.upstream("b", working))
			for range 2 * lossesToBan {
				require.Equal(t, "b", l.get("/", "").exit, page)
			}
			require.Empty(t, l.admission.Pauses())
			require.Empty(t, l.opts.Bans.List().Items)
			require.Equal(t, []string{"exitError"}, traffictext.Causes(l.Statistics(everything).Total), page)
		})
	}
}

func TestVendorPage_GivesItsReasonWithoutTheLogin(t *testing.T) {
	t.Parallel()
	for _, p := range []protocol{protocolConnect, protocolHTTP} {
		for page, want := range map[string]string{
			"402 \r\nX-Webshare-Reason: bandwidthlimit": "402 Payment Required (Webshare: bandwidthlimit)",
			"407 \r\nx-brd-err-msg: hunter2 is wrong":   "login (Bright Data: ... is wrong); check",
		} {
			simulate(t, func(t *testing.T, l *lab) {
				l.useList("http://customer:hunter2@" + l.upstream("a", vendorError(page)).addr)
				l.start()
				l.request(p, site, "").assertRefused(t, http.StatusBadGateway, want)
				require.NotContains(t, l.logs.String(), "hunter2")
			})
		}
	}
}

func TestVendorPage_AboutAnUnreachableSiteEjectsNoExit(t *testing.T) {
	t.Parallel()
	for _, status := range []string{"404", "502", "503"} {
		simulate(t, func(t *testing.T, l *lab) {
			hosts := []string{"one.invalid", "two.invalid", "three.invalid", "four.invalid"}
			page := vendorError(status + " \r\nX-Webshare-Reason: target_connect_resolve_failed")
			l.start(l.upstreams(failsFor(page, hosts...), "a", "b")...)
			for range failureThreshold {
				for _, host := range hosts {
					l.request(protocolHTTP, host, "").assertRefused(t, http.StatusBadGateway, "resolve_failed")
					l.request(protocolConnect, host, "").assertRefused(t, http.StatusBadGateway, "resolve_failed")
					advance(minUnserved)
				}
			}
			require.Empty(t, l.ejected())
		})
	}
}

func TestVendorPage_IsNotTakenForAMissingRobotsFile(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(obeyRobots)
		withRules := httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
			if strings.HasSuffix(req.URL.Path, "robots.txt") {
				_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"+privateRules)
				return
			}
			serveSite(u, c, req)
		})
		l.start(l.upstream("a", vendorError("404 \r\nX-Crawlera-Error: nxdomain")), l.upstream("b", withRules))
		for range 4 {
			l.get("/private", "").assertRefused(t, http.StatusForbidden, "robots")
		}
	})
}

func TestVendorPage_InsideTLSIsTheSites(t *testing.T) {
	t.Parallel()
	simulateTLS(t, func(t *testing.T, l *tlsLab) {
		l.handler = func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Crawlera-Error", "serverbusy")
			w.WriteHeader(http.StatusTooManyRequests)
		}
		l.start(l.exits("a", "b")...)
		require.Equal(t, http.StatusTooManyRequests, l.crawler(intercepted).get("/").status)
	})
}

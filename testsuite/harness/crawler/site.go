package crawler

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	// pageLatency comes before a page's last byte, so that a cut connection almost certainly hits a
	// response in progress. Several clients silently repeat a GET that is cut earlier.
	pageLatency = 100 * time.Millisecond

	// slowLatency exceeds the two seconds that a stopping local instance gives its requests, so
	// only the drain saves a slow page.
	slowLatency = 4 * time.Second
	slowEvery   = 49 // visits
)

// Site serves the chains of one Client. A page reads "more" until EndChains is called and "last" afterwards, so a crawl
// lasts as long as the test needs it.
type Site struct {
	*testsite.Site
	served atomic.Int64
	ended  atomic.Bool
}

// StartSite starts a site on 127.0.0.1, with httptest's certificate.
func StartSite(t *testing.T) *Site {
	t.Helper()
	return startSite(t, "", testsite.WithHTTP2())
}

// StartSiteAt starts a site on a loopback address, with a certificate from testsite.CA.
func StartSiteAt(t *testing.T, ip string) *Site {
	t.Helper()
	return startSite(t, ip, testsite.WithHTTP2(testsite.CA(t).Issue(t, ip)))
}

func startSite(t *testing.T, ip string, config *tls.Config) *Site {
	t.Helper()
	s := new(Site)
	s.Site = testsite.Start(t, testsite.Options{Answer: s.answer, Logs: isInChain, IP: ip, TLS: config})
	return s
}

// EndChains lets the crawl end.
func (s *Site) EndChains() { s.ended.Store(true) }

// isInChain is false for a browser's start page and icon.
func isInChain(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/chain") }

func (s *Site) answer(w http.ResponseWriter, r *http.Request, _ testsite.Visit) {
	if !isInChain(r) {
		w.Header().Set("Content-Type", "text/html")
		return
	}
	// A reused tunnel could start a slow page in the last seconds of a drain, which then cuts it. A
	// tunnel that carries a single request has started it before the drain.
	latency := pageLatency
	served := s.served.Add(1)
	if served%slowEvery == 0 && r.Close {
		latency = slowLatency
	}
	body := "more"
	if s.ended.Load() {
		body = "last"
	}

	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	_, _ = fmt.Fprint(w, body[:len(body)-1])
	_ = http.NewResponseController(w).Flush()
	_ = sleep.For(r.Context(), latency)
	_, _ = fmt.Fprint(w, body[len(body)-1:])
}

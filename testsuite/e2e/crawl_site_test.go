//go:build tools

package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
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

// crawlSite serves one client over HTTP and HTTPS, where it also offers HTTP/2. A page reads
// "more" until stop is called and "last" afterwards, so a crawl lasts as long as the test needs it.
type crawlSite struct {
	plain, secure *httptest.Server
	// answer, if set, replaces the pages above. Its calls do not overlap.
	answer answerFunc

	mu      sync.Mutex
	stopped bool
	visits  []visit
}

type answerFunc func(http.ResponseWriter, *http.Request, visit)

type visit struct {
	path   string
	from   netip.AddrPort // identifies the connection, and so the tunnel
	secure bool
}

func (v visit) exit() string { return v.from.Addr().String() }

func startCrawlSite(t *testing.T) *crawlSite {
	t.Helper()
	return startCrawlSiteAt(t, "127.0.0.1", nil)
}

// startCrawlSiteAt starts a site on a loopback address. The gateway keeps bans and pauses for each address.
// Without a certificate, it has httptest's.
func startCrawlSiteAt(t *testing.T, ip string, answer answerFunc, certificate ...tls.Certificate) *crawlSite {
	t.Helper()
	s := &crawlSite{answer: answer}
	newServer := func() *httptest.Server {
		listener, err := net.Listen("tcp", ip+":0")
		require.NoError(t, err)
		return &httptest.Server{Listener: listener, Config: &http.Server{Handler: s}}
	}
	s.plain, s.secure = newServer(), newServer()
	s.plain.Start()
	s.secure.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}, Certificates: certificate}
	s.secure.Config.ErrorLog = log.New(io.Discard, "", 0) // Chromium first rejects the certificate
	s.secure.StartTLS()
	t.Cleanup(s.plain.Close)
	t.Cleanup(s.secure.Close)
	return s
}

func (s *crawlSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v := visit{r.URL.Path, netip.MustParseAddrPort(r.RemoteAddr), r.TLS != nil}
	if s.answer != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.visits = append(s.visits, v)
		s.answer(w, r, v)
		return
	}
	if !strings.HasPrefix(r.URL.Path, "/chain") { // a browser's start page and icon
		w.Header().Set("Content-Type", "text/html")
		return
	}
	s.mu.Lock()
	s.visits = append(s.visits, v)
	latency, body := pageLatency, "more"
	// A reused tunnel could start a slow page in the last seconds of a drain, which then cuts it. A
	// tunnel that carries a single request has started it before the drain.
	if len(s.visits)%slowEvery == 0 && r.Close {
		latency = slowLatency
	}
	if s.stopped {
		body = "last"
	}
	s.mu.Unlock()

	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	_, _ = fmt.Fprint(w, body[:len(body)-1])
	_ = http.NewResponseController(w).Flush()
	_ = sleep.For(r.Context(), latency)
	_, _ = fmt.Fprint(w, body[len(body)-1:])
}

// stop lets the crawl end.
func (s *crawlSite) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
}

// visitsSince returns the visits from the given one on.
func (s *crawlSite) visitsSince(first int) []visit {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clip(s.visits[first:])
}

func (s *crawlSite) visitCount() int { return len(s.visitsSince(0)) }

// exitsOf returns the sorted client addresses of one scheme's visits.
func exitsOf(visits []visit, secure bool) []string {
	exits := map[string]bool{}
	for _, v := range visits {
		if v.secure == secure {
			exits[v.exit()] = true
		}
	}
	return slices.Sorted(maps.Keys(exits))
}

// countBy returns the number of visits with each key.
func countBy[K comparable](visits []visit, key func(visit) K) map[K]int {
	counts := map[K]int{}
	for _, v := range visits {
		counts[key(v)]++
	}
	return counts
}

func byTunnel(v visit) netip.AddrPort { return v.from }

func byPath(v visit) string { return v.path }

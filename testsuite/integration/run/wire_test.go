//go:build tools

package run

import (
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// delayRules makes a request that follows another wait for longer than httpx's timeout of 5 seconds, and less than
// Colly's of 10. That wait gets one byte ahead, and its turn another.
const delayRules = "User-agent: *\nCrawl-delay: 7\n"

// faultySites serves a host for each client, with delayRules and with pages that fail in ways that nginx cannot.
type faultySites struct {
	*sites
	ports map[string]int // by scheme
	asked sync.Map       // the hosts that have got a request
}

func startFaultySites(t *testing.T, clients map[string][]string) *faultySites {
	root := certificates.Node{}.Sign(t, certificates.Request{Name: "Faulty root"})
	leaves := map[string]*tls.Certificate{}
	for name := range clients {
		host := name + ".invalid"
		leaf := root.Sign(t, certificates.Request{Name: host})
		leaves[host] = &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: leaf.Key}
	}
	s := &faultySites{sites: startSites(t, slices.Collect(maps.Keys(leaves))...)}
	s.rootPEM = certificatePEM(root)

	plain := httptest.NewServer(s)
	t.Cleanup(plain.Close)
	secure := httptest.NewUnstartedServer(s)
	secure.TLS = &tls.Config{
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) { return leaves[hello.ServerName], nil },
	}
	secure.StartTLS()
	t.Cleanup(secure.Close)
	s.ports = map[string]int{
		"http":  plain.Listener.Addr().(*net.TCPAddr).Port,
		"https": secure.Listener.Addr().(*net.TCPAddr).Port,
	}
	return s
}

func (s *faultySites) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	host, _, _ := net.SplitHostPort(req.Host)
	s.asked.Store(host, true)
	w.Header().Set("Content-Type", "text/html")
	switch req.URL.Path {
	case "/robots.txt":
		_, _ = io.WriteString(w, delayRules)
	case "/hangs-up":
		panic(http.ErrAbortHandler)
	case "/cut":
		w.Header().Set("Content-Length", "1000")
		_, _ = io.WriteString(w, "the start of a page\n")
	default:
		_, _ = fmt.Fprintln(w, "page", strings.TrimPrefix(req.URL.Path, "/pages/"))
	}
}

// crawl starts a run for each client, which fetches the paths from its own host.
func (s *faultySites) crawl(
	f *folder, clients map[string][]string, scheme string, paths ...string,
) map[string]*started {
	runs := map[string]*started{}
	for name, command := range clients {
		host := name + ".invalid"
		args := slices.Concat([]string{"--"}, command)
		for _, path := range paths {
			args = append(args, fmt.Sprintf("%s://%s:%d%s", scheme, host, s.ports[scheme], path))
		}
		s.asked.Delete(host)
		r := f.start(args...)
		r.WaitUntil(func() bool { // so that they do not all start up at once
			_, hasStarted := s.asked.Load(host)
			return hasStarted
		})
		runs[name] = r
	}
	return runs
}

func everyClient() map[string][]string {
	all := map[string][]string{"firefox": {debianPython, "clients/fetch.py", "firefox"}}
	maps.Copy(all, clients)
	maps.Copy(all, furtherClients)
	return all
}

// Over HTTPS many clients speak HTTP/2, so only plain HTTP sends bytes ahead to all of them. This test is not parallel,
// for the reason of TestClients_GetEveryPagePolitely.
func TestClients_GetAPageWhoseFirstBytesHaveComeAhead(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			all := everyClient()
			s := startFaultySites(t, all)
			f := s.newFolder()
			installClients(f)
			for name, r := range s.crawl(f, all, scheme, "/pages/1", "/pages/2") {
				r.awaitExit(0)
				assert.Contains(t, r.Log.String(), "page 1", name)
				assert.Contains(t, r.Log.String(), "page 2", name)
			}
		})
	}
}

// Debian's urllib3 does not check the length of a body, and its Python takes a reset for the end of TLS.
func TestClients_FailOnAResponseThatIsMissingOrCutOff(t *testing.T) {
	t.Parallel()
	strict := map[string][]string{
		"requests":  clients["requests"],
		"urllib3":   furtherClients["urllib3"],
		"mechanize": furtherClients["mechanize"],
		"curl":      {"curl", "--silent", "--http1.1"},
	}
	for _, scheme := range []string{"http", "https"} {
		for _, path := range []string{"/hangs-up", "/cut"} {
			t.Run(scheme+path, func(t *testing.T) {
				s := startFaultySites(t, strict)
				f := s.newFolder()
				copyClients(f)
				for name, r := range s.crawl(f, strict, scheme, path) {
					assert.Error(t, r.Wait(), name)
				}
			})
		}
	}
}

// LWP takes a part of a status line for a page, whatever follows it.
func TestLWP_FailsIfTheSiteHangsUpAfterAWait(t *testing.T) {
	t.Parallel()
	const script = "exit LWP::UserAgent->new->get(@ARGV)->is_error"
	lwp := map[string][]string{"lwp": {"perl", "-MLWP::UserAgent", "-e", script}}
	s := startFaultySites(t, lwp)
	assert.Error(t, s.crawl(s.newFolder(), lwp, "http", "/hangs-up")["lwp"].Wait())
}

func TestWget_TriesADeadLinkOnce(t *testing.T) {
	t.Parallel()
	s := startSites(t, "dead.invalid")
	f := s.newFolder()
	for _, scheme := range []string{"http", "https"} {
		for _, agent := range []string{"--user-agent=Wget/1.21", "--user-agent=ShopBot"} {
			link := fmt.Sprintf("%s://dead.invalid:%d/", scheme, fleettest.Port(t))
			r := f.start("--", "wget", agent, "--tries=2", "--output-document=-", link)
			r.awaitExit(8) // for an error response
			require.NotContains(t, r.Log.String(), "Retrying")
		}
	}
}

//go:build integration && linux

package image

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// pageTime is how long a page takes, so that requests are in flight whenever a Pod stops.
const pageTime = 100 * time.Millisecond

// newSite serves HTTP and HTTPS as kubelab.HostName. It answers with the client's address, so it is also
// a target for health probes. It logs only the crawl's pages.
func newSite(t *testing.T) *testsite.Site {
	t.Helper()
	return testsite.Start(t, testsite.Options{
		Answer: serveAddress, Logs: isPage, IP: kubelab.HostAddress, StandardPorts: true,
		TLS: &tls.Config{Certificates: []tls.Certificate{testsite.CA(t).Issue(t, kubelab.HostAddress)}},
	})
}

func isPage(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/pages/") }

func serveAddress(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
	if isPage(r) {
		_ = sleep.For(r.Context(), pageTime)
	}
	_, _ = fmt.Fprintf(w, `{"ip": %q}`+"\n", v.Exit())
}

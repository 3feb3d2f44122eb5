package upstream

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// A site can refuse a client's version of HTTP in several ways, after which the request is sent in the other version.
//
// Any request is sent again if the site refuses HTTP/1.1 in the TLS handshake or sends HTTP_1_1_REQUIRED, because the
// site has then not processed it. The other signs do not prove that, so they apply only to GET, HEAD, OPTIONS and TRACE
// without a body: a 505, a 426 with an Upgrade to HTTP/2, a protocol error or a header that HTTP/2 forbids, and a site
// that selects no protocol in the handshake and then hangs up or answers in HTTP/2.

// Version is a major version of HTTP.
type Version int

// The versions that the gateway speaks.
const (
	HTTP1 Version = 1
	HTTP2 Version = 2
)

const (
	// demandLifetime is how long a site's demand for a version applies to other requests.
	demandLifetime = 10 * time.Minute
	maxDemands     = 4096
)

// demands remembers the sites that have refused a client's version and served the other, so that later requests
// start with the version that works.
type demands struct {
	mu    sync.Mutex
	sites *lru.Cache[demandKey, demand]
}

// demandKey has the token, so that one crawler's odd request changes nothing for the others.
type demandKey struct {
	token   string
	target  target.Target
	tlsName string
	client  Version
}

type demand struct {
	version Version
	until   time.Time
}

func (r *Route) demandKey() demandKey {
	return demandKey{r.Token, r.Target, r.TLSName, r.ClientVersion}
}

// choose returns the highest version to offer for req. A site that lacks HTTP/2 still selects HTTP/1.
func (d *demands) choose(req *http.Request, to *Route) (_ Version, demanded bool) {
	if !to.mayUseHTTP2(req) {
		return HTTP1, false
	}
	if to.DemandedVersion != 0 {
		return to.DemandedVersion, true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if known, ok := d.sites.Get(to.demandKey()); ok && time.Now().Before(known.until) {
		return known.version, true
	}
	return to.ClientVersion, false
}

// confirm notes that the demanded version has worked.
func (d *demands) confirm(to *Route) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sites.Add(to.demandKey(), demand{to.DemandedVersion, time.Now().Add(demandLifetime)})
}

// refusesVersion reports whether resp says that the site does not serve its version of HTTP.
func refusesVersion(resp *http.Response) bool {
	if resp.StatusCode != http.StatusUpgradeRequired {
		return resp.StatusCode == http.StatusHTTPVersionNotSupported
	}
	return slices.ContainsFunc([]string{"h2", "HTTP/2", "HTTP/2.0"}, func(name string) bool {
		return httpguts.HeaderValuesContainsToken(resp.Header["Upgrade"], name)
	})
}

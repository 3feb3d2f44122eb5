// Package slowcloud gives the fakes of the four clouds the pace and the faults of a real one.
//
// A VM runs 20 seconds after its create, and its proxy listens 40 to 90 seconds after it. Deleting takes 20 seconds.
// The seed of a Profile decides each boot time, and which calls fail.
package slowcloud

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	startTime   = 20 * time.Second
	fastestBoot = 40 * time.Second
	slowestBoot = 90 * time.Second
	deleteTime  = 20 * time.Second
	// OutageTime is how long the API is away.
	OutageTime = time.Minute
	// A flaky API fails one call in this many.
	failureOdds    = 10
	censusInterval = 200 * time.Millisecond
)

// Profile selects the faults of a cloud. Without any, it is only slow.
type Profile struct {
	Seed uint64
	// Flaky fails some calls. Half of them take effect, and lose their response.
	Flaky bool
	// SoldOut takes the capacity of one of the locations that "init" lists.
	SoldOut bool
	// Late fails creates that the cloud has accepted. DigitalOcean ignores it, because its API gives no cause for that.
	Late LateFailure
	// UnreachableZone is cut off on gcp or aws. The other two APIs have no such state.
	UnreachableZone string
	// BadGuests is the number of VMs, from the first, that never start their proxy.
	BadGuests int
	// HTTP2At is a loopback address at which the API is served as by ServeHTTP2. By default it has plain HTTP/1.
	HTTP2At string
}

// LateFailure is the error with which a create ends after the cloud has accepted it.
type LateFailure int

// The late failures. Each strikes the first create.
const (
	// LateStockout is a lack of capacity. On gcp, that create's zone stays sold out.
	LateStockout LateFailure = iota + 1
	LateInternalError
)

// Boot is the record of a VM that has run.
type Boot struct {
	Address   string
	Created   time.Time
	Listening time.Time // zero for a bad guest
}

// Cloud is one account.
type Cloud struct {
	account
	profile Profile

	mu        sync.Mutex
	bootTimes *rand.Rand
	failures  *rand.Rand
	awayUntil time.Time
	isBroken  bool
	boots     []Boot
	ids       map[netip.Addr]string // of the machines that have run
	peak      int
}

// Start runs a cloud of one of the Types until the test ends.
func Start(t *testing.T, providerType string, p Profile) *Cloud {
	t.Helper()
	c := &Cloud{
		profile:   p,
		ids:       map[netip.Addr]string{},
		bootTimes: rand.New(rand.NewPCG(p.Seed, 1)), //nolint:gosec // seeded on purpose
		failures:  rand.New(rand.NewPCG(p.Seed, 2)), //nolint:gosec // seeded on purpose
	}
	c.account = accounts[providerType](t, p, c.listens)

	api, err := url.Parse(c.endpoint)
	require.NoError(t, err)
	handler := c.withFaults(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: api.Host}))
	var front *httptest.Server
	if p.HTTP2At != "" {
		front = ServeHTTP2(t, p.HTTP2At, handler)
	} else {
		front = httptest.NewServer(handler)
		t.Cleanup(front.Close)
	}
	c.endpoint = front.URL + api.Path

	go timing.Every(t.Context(), censusInterval, c.notePeak)
	return c
}

// ServeHTTP2 serves HTTPS with HTTP/2 at an address until the test ends. Its certificate is from testsite.CA.
func ServeHTTP2(t *testing.T, address string, handler http.Handler) *httptest.Server {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(address, "0"))
	require.NoError(t, err)
	server := &httptest.Server{
		Listener:    listener,
		Config:      &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute},
		TLS:         testsite.WithHTTP2(testsite.CA(t).Issue(t, address)),
		EnableHTTP2: true,
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server
}

// Settings returns the placeholder in the providers file of "init", and what must replace it.
func (c *Cloud) Settings() (placeholder, lines string) {
	return c.placeholder, "endpoint: " + c.endpoint + nextSetting + c.settings
}

// VMs returns the number of VMs that exist in any state.
func (c *Cloud) VMs() int { return c.countVMs() }

// Peak returns the most VMs that have existed at once.
func (c *Cloud) Peak() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peak
}

func (c *Cloud) notePeak() {
	n := c.VMs()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peak = max(c.peak, n)
}

// Boots returns the VMs that have run, oldest first.
func (c *Cloud) Boots() []Boot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.boots)
}

// GoAway makes the API drop every connection for OutageTime. The VMs go on running.
func (c *Cloud) GoAway() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awayUntil = time.Now().Add(OutageTime)
}

// Preempt takes all present VMs away, as gcp and aws do with spot VMs. It panics on the other clouds.
func (c *Cloud) Preempt() { c.preempt() }

// BreakGuests stops the proxies of all present and future VMs for good.
func (c *Cloud) BreakGuests() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isBroken = true
}

// listens is first called for a machine when it begins to run.
func (c *Cloud) listens(m guest.Machine) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	address := m.Address.String()
	if i := slices.IndexFunc(c.boots, func(b Boot) bool { return b.Address == address }); i >= 0 {
		at := c.boots[i].Listening
		return !c.isBroken && !at.IsZero() && time.Now().After(at)
	}
	b := Boot{Address: address, Created: time.Now().Add(-startTime)}
	if len(c.boots) >= c.profile.BadGuests {
		b.Listening = b.Created.Add(fastestBoot + time.Duration(c.bootTimes.Int64N(int64(slowestBoot-fastestBoot))))
	}
	c.boots = append(c.boots, b)
	c.ids[m.Address] = m.ID
	return false
}

func (c *Cloud) withFaults(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The server closes the request's body when the response begins. If the reverse proxy has not seen the body's
		// end by then, it breaks the response off, which would be a fault outside the profile.
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))

		c.mu.Lock()
		isAway := time.Now().Before(c.awayUntil)
		fails := c.profile.Flaky && c.failures.IntN(failureOdds) == 0
		takesEffect := c.failures.IntN(2) == 0
		c.mu.Unlock()
		switch {
		case isAway:
			panic(http.ErrAbortHandler)
		case fails && takesEffect:
			api.ServeHTTP(httptest.NewRecorder(), r)
			http.Error(w, "upstream request timeout", http.StatusGatewayTimeout)
		case fails:
			http.Error(w, "no healthy upstream", http.StatusServiceUnavailable)
		default:
			api.ServeHTTP(w, r)
		}
	})
}

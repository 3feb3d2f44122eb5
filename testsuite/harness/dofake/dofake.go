// Package dofake is an in-memory DigitalOcean team behind the HTTP API. It follows the description
// in github.com/digitalocean/openapi for Droplets, actions, tags, firewalls, SSH keys, sizes, regions,
// images, scopes, paging and the rate limits. Comments mark what the description leaves open.
package dofake

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/httpfault"
	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// Options configures a team. The zero value has the documented rate limits and no delays.
type Options struct {
	// BootTime is how long a Droplet is new. With zero, each read advances it by one step:
	// new without an address, new with one, active.
	BootTime time.Duration
	// TagDelay is the time from a create until the Droplet has its tags.
	TagDelay time.Duration
	// FirewallDelay is how long a firewall takes to reach a Droplet that it selects, or to change.
	FirewallDelay time.Duration
	// DeleteTime is how long a Droplet stays visible after its DELETE.
	DeleteTime time.Duration
	// Address returns the public IPv4 address of the nth Droplet, from 0. Default: on loopback.
	Address func(n int) netip.Addr
	// RequestsPerHour and RequestsPerMinute are the rate limits. Default 5000 and 250.
	RequestsPerHour, RequestsPerMinute int
	// RefuseZeroPorts refuses a firewall rule with the ports "0". The description allows them, but users
	// have reported this refusal.
	RefuseZeroPorts bool
	// Token is the team's first API token. Default: a random one.
	Token string
	// Now is the team's clock. Default time.Now.
	Now func() time.Time
	// Observe receives each request that reaches the API. It must not call the Server.
	Observe func(Exchange)
}

// Server is the API of one team.
type Server struct {
	URL       string              // without /v2
	TokenFile string              // holds the token that the team began with
	Faults    *httpfault.Injector // in front of the API

	opts Options

	mu                 sync.Mutex
	token              string
	scopes             []string    // nil is full access
	spent              []time.Time // the requests of the last hour, oldest first
	keyListings        []time.Time // those of the last minute, oldest first
	requests, rejected int
	lastID             int64
	droplets           []*droplet // by ID, including deleted ones
	actions            []*action
	tags               []string // in their canonical capitalisation
	firewalls          []*firewall
	keys               []*sshKey
	limit              int
	status, statusText string
	soldOut            map[string]bool // by region
	passwordMails      int
	faults
}

// noLimit is the droplet_limit of a team whose test has set none.
const noLimit = 10000

// New starts a team on loopback, until the test ends.
func New(t testing.TB, opts Options) *Server {
	t.Helper()
	opts.RequestsPerHour, opts.RequestsPerMinute = cmp.Or(opts.RequestsPerHour, 5000), cmp.Or(opts.RequestsPerMinute, 250)
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Address == nil {
		opts.Address = restfake.LoopbackAddress
	}
	s := &Server{opts: opts, lastID: 1000, limit: noLimit, status: "active", soldOut: map[string]bool{}}
	s.token = cmp.Or(opts.Token, s.RotateToken())
	s.TokenFile = restfake.TokenFile(t, s.token)
	s.URL, s.Faults = restfake.API{Routes: s.routes(), Lock: s.lock, Serve: s.serve, Observe: opts.Observe}.Start(t)
	return s
}

// Provider returns an entry of a providers file for this team.
func (s *Server) Provider(name string) string {
	return fmt.Sprintf(`  - name: %s
    type: digitalocean
    digitalocean:
      endpoint: %s
      credentialsFile: %s
      sourceRanges: [127.0.0.0/8]
`, name, s.URL, s.TokenFile)
}

// lock takes the mutex and applies everything that is due by now.
func (s *Server) lock() (unlock func()) {
	s.mu.Lock()
	now := s.opts.Now()
	s.processDelayed(now)
	for _, d := range s.droplets {
		s.progress(d, now)
	}
	return s.mu.Unlock
}

func (s *Server) nextID() int64 {
	s.lastID++
	return s.lastID
}

// RotateToken revokes the team's token and returns a new one. It does not update TokenFile.
func (s *Server) RotateToken() string {
	defer s.lock()()
	secret := make([]byte, 32)
	_, _ = rand.Read(secret)
	s.token = fmt.Sprintf("dop_v1_%x", secret)
	return s.token
}

// Droplet is the state of a Droplet.
type Droplet struct {
	Spec
	ID          int64
	Address     netip.Addr
	Running     bool
	AppliedTags []string
}

// Droplets returns the Droplets that the API shows, oldest first.
func (s *Server) Droplets() (all []Droplet) {
	defer s.lock()()
	for _, d := range s.visible() {
		running := d.status == statusActive && d.deleted.IsZero()
		all = append(all, Droplet{d.Spec, d.id, d.address, running, append([]string{}, d.tags...)})
	}
	return all
}

// Rental is the time for which the team has had a Droplet.
type Rental struct {
	Created, Ended time.Time // Ended is zero until the API has accepted a delete
	Hourly         float64   // USD
}

// Rentals returns those of all Droplets so far, oldest first.
func (s *Server) Rentals() (all []Rental) {
	defer s.lock()()
	for _, d := range s.droplets {
		hourly := first(sizes, func(z size) bool { return z.slug == d.Size }).hourly
		all = append(all, Rental{Created: d.created, Ended: d.deleted, Hourly: hourly})
	}
	return all
}

// Running returns the addresses of the running Droplets.
func (s *Server) Running() (addresses []netip.Addr) {
	for _, d := range s.Droplets() {
		if d.Running {
			addresses = append(addresses, d.Address)
		}
	}
	return addresses
}

// Resources returns "KIND NAME" for each droplet, tag, firewall and ssh_key of the team.
func (s *Server) Resources() (all []string) {
	defer s.lock()()
	for _, d := range s.visible() {
		all = append(all, "droplet "+d.Name)
	}
	for _, tag := range s.tags {
		all = append(all, "tag "+tag)
	}
	for _, f := range s.firewalls {
		all = append(all, "firewall "+f.Name)
	}
	for _, k := range s.keys {
		all = append(all, "ssh_key "+k.Name)
	}
	return all
}

// Requests returns the number of requests so far, and how many of them exceeded a rate limit.
func (s *Server) Requests() (total, throttled int) {
	defer s.lock()()
	return s.requests, s.rejected
}

// Deletes returns the number of DELETE requests, successful or not, for each Droplet that ever existed.
func (s *Server) Deletes() map[int64]int {
	defer s.lock()()
	counts := map[int64]int{}
	for _, d := range s.droplets {
		counts[d.id] = d.deletes
	}
	return counts
}

// PasswordMails returns the number of root passwords that were e-mailed, one for each Droplet
// without an SSH key.
func (s *Server) PasswordMails() int {
	defer s.lock()()
	return s.passwordMails
}

// Package hcloudfake is an in-memory Hetzner Cloud project behind the HTTP API. It follows
// https://docs.hetzner.cloud/reference/cloud for servers, actions, firewalls, SSH keys, locations,
// server types, images, prices, paging and the rate limit. Comments mark what the reference leaves open.
package hcloudfake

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

// Options configures a project. The zero value has the documented rate limit and no server limit.
type Options struct {
	// NewAccount sets the limits that an account begins with, five servers and ten Primary IPs, and
	// makes cx23 sold out in every location.
	NewAccount bool
	// Currency is that of the account's prices. Default EUR.
	Currency string
	// BootTime is the time from create to running. With zero, each read advances a server by one
	// status: initializing, off, starting, running.
	BootTime time.Duration
	// LocksWhileBooting locks a server until the actions of its create have ended.
	LocksWhileBooting bool
	// DetachTime is how long a deleted server keeps its Primary IPs and firewalls.
	DetachTime time.Duration
	// Address returns the IPv4 address of the nth server, from 0. Default: on loopback.
	Address func(n int) netip.Addr
	// RequestsPerHour is the rate limit. Default 3600.
	RequestsPerHour int
	// Token is the project's first API token. Default: a random one.
	Token string
	// Now is the project's clock. Default time.Now.
	Now func() time.Time
	// Observe receives each request that the API answers. It must not call the Server.
	Observe func(Exchange)
}

// Server is the API of one project.
type Server struct {
	URL       string              // ends in /v1
	TokenFile string              // holds the token that the project began with
	Faults    *httpfault.Injector // in front of the API

	opts Options

	mu                 sync.Mutex
	token              string
	readOnly           bool
	tokens             float64 // requests left at refilled
	refilled           time.Time
	requests, rejected int
	lastID             int64
	created            int
	servers            []*server // by ID, including deleted ones
	actions            []*action
	firewalls          []*firewall
	keys               []*sshKey
	limit              int
	addressLimit       int
	soldOut            map[string]bool // by location
	stock              map[offer]Stock
	deprecatedOffers   map[offer]time.Time // when each is withdrawn
	deprecatedImages   map[string]time.Time
	failures           []Failure
	deleteFailure      Failure
	rejection          *apiError
	pageSize           int
	deleteAfterPage    []string
	passwordMails      int
}

const (
	defaultRequestsPerHour = 3600
	maxPageSize            = 50
	defaultServerLimit     = 5 // https://docs.hetzner.com/cloud/servers/overview#limits
)

// New starts a project on loopback, until the test ends.
func New(t testing.TB, opts Options) *Server {
	t.Helper()
	opts.RequestsPerHour = cmp.Or(opts.RequestsPerHour, defaultRequestsPerHour)
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Address == nil {
		opts.Address = restfake.LoopbackAddress
	}
	s := &Server{
		opts: opts, tokens: float64(opts.RequestsPerHour),
		refilled: opts.Now(), lastID: 1000, limit: -1, soldOut: map[string]bool{}, pageSize: maxPageSize,
		addressLimit: -1, stock: map[offer]Stock{},
		deprecatedOffers: map[offer]time.Time{}, deprecatedImages: map[string]time.Time{},
	}
	if opts.NewAccount {
		s.limit, s.addressLimit = defaultServerLimit, 2*defaultServerLimit
		s.SetStock("cx23", SoldOut)
	}
	s.token = cmp.Or(opts.Token, s.RotateToken())
	s.TokenFile = restfake.TokenFile(t, s.token)
	s.URL, s.Faults = restfake.API{Routes: s.routes(), Lock: s.lock, Serve: s.serve, Observe: opts.Observe}.Start(t)
	s.URL += "/v1"
	return s
}

// Provider returns an entry of a providers file for this project.
func (s *Server) Provider(name string) string {
	return fmt.Sprintf(`  - name: %s
    type: hetzner
    hetzner:
      endpoint: %s
      credentialsFile: %s
      sourceRanges: [127.0.0.0/8]
`, name, s.URL, s.TokenFile)
}

// lock takes the mutex and applies everything that is due by now.
func (s *Server) lock() (unlock func()) {
	s.mu.Lock()
	for _, srv := range s.servers {
		s.progress(srv)
	}
	return s.mu.Unlock
}

func (s *Server) nextID() int64 {
	s.lastID++
	return s.lastID
}

// RotateToken revokes the project's token and returns a new one. It does not update TokenFile.
func (s *Server) RotateToken() string {
	defer s.lock()()
	s.token = (rand.Text() + rand.Text() + rand.Text())[:64]
	return s.token
}

// SetInstanceLimit sets the number of servers that the project may have. Negative means no limit.
func (s *Server) SetInstanceLimit(n int) {
	defer s.lock()()
	s.limit = n
}

// Running returns the addresses of the running servers.
func (s *Server) Running() (addresses []netip.Addr) {
	defer s.lock()()
	for _, srv := range s.live() {
		if srv.status == statusRunning {
			addresses = append(addresses, srv.ipv4)
		}
	}
	return addresses
}

// Resources returns "KIND NAME" for each resource in the project. A Primary IP has its server's name.
func (s *Server) Resources() (all []string) {
	defer s.lock()()
	for _, srv := range s.servers {
		if srv.deleted.IsZero() {
			all = append(all, "server "+srv.Name)
		}
		if s.attached(srv) && srv.ipv4.IsValid() {
			all = append(all, "primary_ip "+srv.Name)
		}
	}
	for _, f := range s.firewalls {
		all = append(all, "firewall "+f.Name)
	}
	for _, k := range s.keys {
		all = append(all, "ssh_key "+k.Name)
	}
	return all
}

// Requests returns the number of requests so far, and how many of them exceeded the rate limit.
func (s *Server) Requests() (total, throttled int) {
	defer s.lock()()
	return s.requests, s.rejected
}

// PasswordMails returns the number of root passwords that were e-mailed, one for each server
// without an SSH key.
func (s *Server) PasswordMails() int {
	defer s.lock()()
	return s.passwordMails
}

package gcefake

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// Server is an http.Handler that simulates Compute Engine for one or more projects.
type Server struct {
	URL   string // set by Start
	clock Clock
	mux   *http.ServeMux

	mu sync.Mutex
	eventQueue
	pace       Pace
	resources  resources
	operations map[key]*operation
	requests   map[string]*operation // by project and request ID
	serial     uint64
	faultState
	calls   []Call
	history []Happening
}

// resources holds the state of all projects.
type resources struct {
	projects  map[string]bool
	zones     map[string]bool
	machines  map[string]int32 // CPUs by machine type, the same in every zone
	images    map[key]*computepb.Image
	networks  map[string]bool
	instances map[key]*instance
	disks     map[key]*disk
	firewalls map[key]*computepb.Firewall
	limits    map[quotaKey]float64

	subnetworks map[subnetworkKey]string // the network of each
}

// Options configures a Server.
type Options struct {
	Clock    Clock    // default: Wall
	Projects []string // default: CapturedProject
	Zones    []string // default: four in us-central1 and three in europe-west1
	Pace     Pace
}

// New returns a server with a default catalogue of machine types and public images.
func New(o Options) *Server {
	if o.Clock == nil {
		o.Clock = Wall{}
	}
	if o.Projects == nil {
		o.Projects = []string{CapturedProject}
	}
	if o.Zones == nil {
		o.Zones = defaultZones()
	}
	s := &Server{
		clock: o.Clock, pace: o.Pace, resources: newResources(o), operations: map[key]*operation{},
		requests: map[string]*operation{}, serial: firstID, faultState: newFaultState(),
	}
	s.mux = s.routes()
	return s
}

// Start returns a server that listens on loopback until the test ends.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	s := New(o)
	srv := httptest.NewServer(s)
	s.URL = srv.URL
	t.Cleanup(func() {
		s.Heal() // a hung call would block Close
		srv.CloseClientConnections()
		srv.Close()
	})
	return s
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.Contains(r.URL.Path, "//") { // ServeMux would redirect
		unknownRoute().send(w)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// SetPace changes the timings of future operations.
func (s *Server) SetPace(p Pace) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pace = p
}

// lockAndAdvance locks the server and runs the events that are due. The caller must unlock.
func (s *Server) lockAndAdvance() time.Time {
	s.mu.Lock()
	now := s.clock.Now()
	if now.Before(s.now) { // never move backwards
		now = s.now
	}
	s.runDue(now)
	return now
}

// firstID is as large as Google's IDs, to catch clients that truncate them to 32 or 53 bits.
const firstID = 4_611_686_018_427_387_904

func (s *Server) nextID() *uint64 {
	s.serial++
	id := s.serial
	return &id
}

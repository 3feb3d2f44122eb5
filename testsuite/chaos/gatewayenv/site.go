package gatewayenv

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	// slowDuration is well above stopGrace, so a slow response survives only if its proxy drains.
	slowDuration = 6 * time.Second
	// keepAliveDuration keeps a response in flight on each keep-alive tunnel nearly all the time.
	keepAliveDuration = 200 * time.Millisecond
	// stopGrace is how long a local proxy lets requests finish after SIGTERM.
	stopGrace   = 2 * time.Second
	tunnelPorts = 512
)

// site serves the planned responses and records where requests came from.
//
// Each tunnel has a port to itself while it lasts. That identifies its proxy even if it breaks
// before carrying a request, which SOCKS5 offers no other way to do.
type site struct {
	address     string      // for plain requests
	free        chan string // addresses for tunnels, least recently used first
	slowTunnels chan string // exit IPs of slow responses as they start; dropped without a receiver

	mu     sync.Mutex
	owners map[string]uint64 // latest request id by tunnel address
	visits map[uint64]visit
	direct []string // sources outside exitRange
}

// startSite serves until ctx is done.
func startSite(ctx context.Context) (*site, error) {
	s := &site{
		free: make(chan string, tunnelPorts), slowTunnels: make(chan string),
		owners: map[string]uint64{}, visits: map[uint64]visit{},
	}
	server, err := testsite.Serve(testsite.Options{Answer: s.answer, Logs: testsite.LogNothing, OnConnect: s.recordConn})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, server.Close)
	s.address = server.Plain.Listener.Addr().String()
	for range tunnelPorts {
		address, err := server.AddPort()
		if err != nil {
			return nil, err
		}
		s.free <- address
	}
	return s, nil
}

// reserve returns the address for a request.
func (s *site) reserve(p plan) (address string, release func()) {
	if !p.protocol.tunnels() {
		return s.address, func() {}
	}
	address = <-s.free
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners[address] = p.id
	return address, func() { s.free <- address }
}

func (s *site) recordConn(conn net.Conn) {
	from := netip.MustParseAddrPort(conn.RemoteAddr().String())
	s.mu.Lock()
	defer s.mu.Unlock()
	if !exitRange.Contains(from.Addr()) {
		s.direct = append(s.direct, from.String())
	}
	if id, ok := s.owners[conn.LocalAddr().String()]; ok && s.visits[id].deliveries == 0 {
		s.visits[id] = visit{exitIP: from.Addr().String()}
	}
}

func (s *site) answer(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
	id, err := strconv.ParseUint(path.Base(r.URL.Path), 10, 64)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	exitIP := v.Exit()
	s.mu.Lock()
	s.visits[id] = visit{exitIP: exitIP, deliveries: s.visits[id].deliveries + 1}
	s.mu.Unlock()

	p := planOf(id)
	body := p.body()
	if p.protocol == plainPOST {
		// Echoing lets the client verify the upload too.
		if body, err = io.ReadAll(r.Body); err != nil {
			panic(http.ErrAbortHandler)
		}
	}
	if p.slow && p.protocol.tunnels() {
		select {
		case s.slowTunnels <- exitIP:
		default:
		}
	}
	respond(r.Context(), w, p, bytes.NewReader(body))
}

// respond sets no Content-Length, so a relay could pass a truncated body off as complete.
func respond(ctx context.Context, w http.ResponseWriter, p plan, body *bytes.Reader) {
	delay := p.delay()
	if delay > 0 && !p.lateHeader {
		_, _ = io.CopyN(w, body, body.Size()/2)
		_ = http.NewResponseController(w).Flush()
	}
	if delay > 0 && sleep.For(ctx, delay) != nil {
		panic(http.ErrAbortHandler)
	}
	_, _ = body.WriteTo(w)
}

// annotate adds the site's records to requests, and returns the sources of direct connections.
func (s *site) annotate(requests []request) (direct []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range requests {
		requests[i].visit = s.visits[requests[i].id]
	}
	return slices.Clone(s.direct)
}

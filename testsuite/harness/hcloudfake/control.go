package hcloudfake

import "time"

// This file holds what tests do to a project outside the API. Methods that take the name of a
// server panic if it does not exist.

// Failure is the error with which a server's actions end.
type Failure struct {
	Code, Message string
	AtStart       bool // create_server succeeds, and only start_server fails
	Remove        bool // the server disappears; otherwise it stays off
}

// FailNext makes the next server fail after it was accepted.
func (s *Server) FailNext(f Failure) {
	defer s.lock()()
	s.failures = append(s.failures, f)
}

// FailDeletes accepts deletes and then fails their actions, until restore is called. The reference leaves open
// what becomes of the server; here it stays.
func (s *Server) FailDeletes(code, message string) (restore func()) {
	defer s.lock()()
	s.deleteFailure = Failure{Code: code, Message: message}
	return func() {
		defer s.lock()()
		s.deleteFailure = Failure{}
	}
}

// Reject answers every authenticated request with an error until restore is called.
func (s *Server) Reject(status int, code, message string) (restore func()) {
	defer s.lock()()
	s.rejection = &apiError{status, code, message}
	return func() {
		defer s.lock()()
		s.rejection = nil
	}
}

// SetBudget sets the number of requests left, as if other clients had used the rest.
func (s *Server) SetBudget(requests int) {
	defer s.lock()()
	s.tokens, s.refilled = float64(requests), s.opts.Now()
}

// SetReadOnly gives the token the permission Read instead of Read & Write.
func (s *Server) SetReadOnly(readOnly bool) {
	defer s.lock()()
	s.readOnly = readOnly
}

// SetSoldOut removes or restores the capacity of a location.
func (s *Server) SetSoldOut(location string, soldOut bool) {
	defer s.lock()()
	s.soldOut[location] = soldOut
}

// Stock is how the API responds to a create of a type in a location that lists it. The reference
// has only InStock and SoldOut; the others are from users' reports.
type Stock int

// The values of Stock.
const (
	InStock      Stock = iota
	SoldOut            // resource_unavailable
	Unsupported        // invalid_input, as if the location lacked the type, although "available" is true
	Unadvertised       // success, although "available" is false
)

// SetStock sets the stock of a type in the named locations, or in all.
func (s *Server) SetStock(serverType string, stock Stock, locations ...string) {
	defer s.lock()()
	for _, o := range offers(serverType, locations) {
		s.stock[o] = stock
	}
}

// DeprecateType withdraws a type at end from the named locations, or from all. It stays listed.
func (s *Server) DeprecateType(serverType string, end time.Time, locations ...string) {
	defer s.lock()()
	for _, o := range offers(serverType, locations) {
		s.deprecatedOffers[o] = end
	}
}

// DeprecateImage withdraws an image at end.
func (s *Server) DeprecateImage(name string, end time.Time) {
	defer s.lock()()
	s.deprecatedImages[name] = end
}

// DeleteBetweenPages limits pages to two entries, and deletes the next of the named servers after
// each page of servers.
func (s *Server) DeleteBetweenPages(names []string) (restore func()) {
	defer s.lock()()
	s.pageSize, s.deleteAfterPage = 2, names
	return func() {
		defer s.lock()()
		s.pageSize, s.deleteAfterPage = maxPageSize, nil
	}
}

// Plant adds a server and returns its ID.
func (s *Server) Plant(name string, labels map[string]string) int64 {
	defer s.lock()()
	spec := Spec{Name: name, Labels: labels, ServerType: "cx23", Location: locations[0].Name}
	spec.PublicNet.IPv4 = true
	return s.add(spec).id
}

// Spec returns the request that created the named server.
func (s *Server) Spec(name string) Spec {
	defer s.lock()()
	return s.byName(name).Spec
}

// SetStatus completes the boot of the named server and gives it a status.
func (s *Server) SetStatus(name, status string) {
	defer s.lock()()
	srv := s.byName(name)
	for srv.booting() {
		s.advance(srv)
	}
	srv.status = status
}

// SetLocked sets whether an action locks the named server.
func (s *Server) SetLocked(name string, locked bool) {
	defer s.lock()()
	s.byName(name).locked = locked
}

// Block blocks the address of the named server, as Hetzner does after abuse.
func (s *Server) Block(name string) {
	defer s.lock()()
	s.byName(name).blocked = true
}

// Rename renames a server.
func (s *Server) Rename(name, to string) {
	defer s.lock()()
	s.byName(name).Name = to
}

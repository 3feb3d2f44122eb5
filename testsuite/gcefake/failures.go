package gcefake

import (
	"net/http"
	"slices"
	"time"
)

// faultState holds the injected faults and limits.
type faultState struct {
	faults        []*fault
	asyncFailures []*Late
	unreachable   map[string]bool // by zone
	soldOut       map[string]Stockout
	forbidden     map[grant]bool
	tokens        []string
	rates         map[string]*rate
	storm         storm
	leavesDisks   bool
	pageSize      int
	addresses     func(serial uint64) string
}

func newFaultState() faultState {
	return faultState{
		unreachable: map[string]bool{}, soldOut: map[string]Stockout{}, forbidden: map[grant]bool{},
		rates: map[string]*rate{}, pageSize: maxPageSize,
	}
}

// Heal removes all faults and releases hung calls. It does not undo past failures.
func (s *Server) Heal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.faults {
		close(f.removed)
	}
	addresses, tokens := s.addresses, s.tokens
	s.faultState = newFaultState()
	s.addresses, s.tokens = addresses, tokens // configuration, not faults
}

// Late selects operations that are accepted and then fail.
type Late struct {
	Method  string // path.Match pattern; default instances.insert
	Zone    string // "" matches all
	Name    string // resource name; "" matches all
	When    func(Call) bool
	Times   int // number of operations; 0 means until removed
	Failure Failure
}

// FailLate makes matching operations fail on completion. The instance of a failing insert is
// visible until then. That of a failing delete stops, and then returns to its earlier status.
func (s *Server) FailLate(l Late) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.Method == "" {
		l.Method = "instances.insert"
	}
	injected := &l
	s.asyncFailures = append(s.asyncFailures, injected)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.asyncFailures = slices.DeleteFunc(s.asyncFailures, func(l *Late) bool { return l == injected })
	}
}

// asyncFailure returns the failure injected for the call's operation, or nil.
func (c *call) asyncFailure() *Failure {
	info := Call{Method: c.method, Zone: c.zone(), Name: c.name, At: c.now}
	for n, l := range c.asyncFailures {
		f := fault{Fault: Fault{Method: l.Method, Zone: l.Zone, Name: l.Name, When: l.When}}
		if !f.matches(info) {
			continue
		}
		if l.Times--; l.Times == 0 {
			c.asyncFailures = slices.Delete(c.asyncFailures, n, n+1)
		}
		failure := l.Failure
		return &failure
	}
	if c.method == "instances.insert" && c.soldOut[c.zone()] == SoldOutLate {
		f := Failed("op-stockout", c.project, c.zone(), c.name)
		return &f
	}
	return nil
}

// LeaveDisks makes disks outlive their instance despite autoDelete, as in
// gardener/machine-controller-manager#850.
func (s *Server) LeaveDisks() (restore func()) {
	return s.toggle(func(on bool) { s.leavesDisks = on })
}

// PageSize caps list pages at n entries. The API allows fewer than maxResults.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/list
func (s *Server) PageSize(n int) (restore func()) {
	return s.toggle(func(on bool) {
		s.pageSize = maxPageSize
		if on {
			s.pageSize = n
		}
	})
}

// Addresses sets the function that maps an instance's serial number to its external address.
func (s *Server) Addresses(addressOf func(n uint64) string) {
	s.toggle(func(bool) { s.addresses = addressOf })
}

func (s *Server) toggle(set func(on bool)) (restore func()) {
	do := func(on bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		set(on)
	}
	do(true)
	return func() { do(false) }
}

// storm holds the arguments of DeleteStorm.
type storm struct{ accepts, rejects int }

// DeleteStorm throttles repeated deletes of one instance. The first accepts calls succeed, the
// next rejects calls get 403, and the rest get a false 404. See
// testdata/delete-403-rateLimit.json.
func (s *Server) DeleteStorm(accepts, rejects int) (restore func()) {
	return s.toggle(func(on bool) {
		s.storm = storm{}
		if on {
			s.storm = storm{accepts, rejects}
		}
	})
}

func (c *call) checkDeleteStorm(i *instance) error {
	switch {
	case c.storm.accepts == 0 || i.deletes <= c.storm.accepts:
		return nil
	case i.deletes <= c.storm.accepts+c.storm.rejects:
		return Captured("delete-403-rateLimit")
	}
	return Captured("delete-404").About(c.project, c.zone(), c.name)
}

// rate is a fixed-window rate limiter.
type rate struct {
	limit  int
	minute time.Time
	used   int
}

// RateLimit limits the methods that match pattern, as in Fault.Method. The count resets at each
// minute boundary of the server's clock.
// https://cloud.google.com/compute/api-quota
func (s *Server) RateLimit(pattern string, perMinute int) (restore func()) {
	return s.toggle(func(on bool) {
		delete(s.rates, pattern)
		if on {
			s.rates[pattern] = &rate{limit: perMinute}
		}
	})
}

func (s *Server) checkRate(_ *http.Request, c *call) error {
	for pattern, r := range s.rates {
		if !match(pattern, c.method) {
			continue
		}
		if minute := c.now.Truncate(time.Minute); minute.After(r.minute) {
			r.minute, r.used = minute, 0
		}
		if r.used++; r.used > r.limit {
			return Captured("get-403-rateLimit-per-minute")
		}
	}
	return nil
}

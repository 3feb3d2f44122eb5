package fake

import "sync"

// faultState holds the faults injected into the backend.
type faultState struct {
	unreachable  map[string]bool // by location
	full         bool
	noRoute      bool
	noDiscovery  bool          // addresses are not discovered
	lag          int           // reads that miss a new instance
	stalled      chan struct{} // calls block until it is closed
	denied       bool          // reject every credential
	unprepared   string        // the resource that Prepare must fetch
	token        string        // the only accepted credential; "" accepts any
	interruption *interruption
}

// interruption aborts an operation after the named backend call.
type interruption struct {
	after     string
	interrupt func() error
}

// inject applies a fault and returns an idempotent function that undoes it.
func (p *Provider) inject(apply, undo func(*faultState)) (stop func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	apply(&p.faultState)
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		undo(&p.faultState)
	})
}

// CutOff makes the given locations unreachable, or all of them if none is given.
func (p *Provider) CutOff(locs ...string) (heal func()) {
	if len(locs) == 0 {
		locs = locations()
	}
	return p.inject(func(s *faultState) {
		s.unreachable = map[string]bool{}
		for _, location := range locs {
			s.unreachable[location] = true
		}
	}, func(s *faultState) { s.unreachable = nil })
}

// Stall blocks all backend calls until release is called.
func (p *Provider) Stall() (release func()) {
	gate := make(chan struct{})
	return p.inject(func(s *faultState) { s.stalled = gate }, func(s *faultState) { s.stalled = nil; close(gate) })
}

// Exhaust removes all capacity for new instances.
func (p *Provider) Exhaust() (restore func()) {
	return p.inject(func(s *faultState) { s.full = true }, func(s *faultState) { s.full = false })
}

// Confuse fails every call with a 404 that is not about the instance.
func (p *Provider) Confuse() (restore func()) {
	return p.inject(func(s *faultState) { s.noRoute = true }, func(s *faultState) { s.noRoute = false })
}

// Silence stops address discovery, as if there were no DHCP lease or guest agent.
func (p *Provider) Silence() (restore func()) {
	return p.inject(func(s *faultState) { s.noDiscovery = true }, func(s *faultState) { s.noDiscovery = false })
}

// Lag hides each new instance from its first reads, including those made by Create.
func (p *Provider) Lag(reads int) (restore func()) {
	return p.inject(func(s *faultState) { s.lag = reads }, func(s *faultState) { s.lag = 0 })
}

// Lags reports whether Lag is in effect.
func (p *Provider) Lags() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lag > 0
}

// Accept makes token the only valid credential, as after a rotation.
func (p *Provider) Accept(token string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.token = token
}

// Deny rejects every credential, as after a revocation.
func (p *Provider) Deny() (restore func()) {
	return p.inject(func(s *faultState) { s.denied = true }, func(s *faultState) { s.denied = false })
}

// StopAfter calls interrupt after each backend call of method, such as "instances.insert". Its
// error or panic aborts the operation.
func (p *Provider) StopAfter(method string, interrupt func() error) (heal func()) {
	return p.inject(func(s *faultState) { s.interruption = &interruption{method, interrupt} },
		func(s *faultState) { s.interruption = nil })
}

// stopAfter returns the interruption for method, or nil.
func (b *backend) stopAfter(method string) func() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.interruption == nil || b.interruption.after != method {
		return nil
	}
	return b.interruption.interrupt
}

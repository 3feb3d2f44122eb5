package gcefake

import (
	"net/http"
	"path"
	"slices"
	"time"
)

// Fault selects calls and describes how they fail. Set one of Answer, Hang, Drop and Delay.
type Fault struct {
	Method string // path.Match pattern such as instances.*; "" matches all
	Zone   string // "" matches all
	Name   string // resource name; "" matches all
	When   func(Call) bool
	Times  int  // number of calls; 0 means until removed
	After  bool // run the call first, so that only its response is affected

	Answer Answer        // send this response
	Hang   bool          // block until the fault is removed or the client disconnects
	Drop   bool          // close the connection
	Delay  time.Duration // wait this long in real time
}

type fault struct {
	Fault
	remaining int
	removed   chan struct{} // closed on removal
}

func (f *fault) matches(c Call) bool {
	return match(f.Method, c.Method) && (f.Zone == "" || f.Zone == c.Zone) &&
		(f.Name == "" || f.Name == c.Name) && (f.When == nil || f.When(c))
}

func match(pattern, method string) bool {
	ok, err := path.Match(pattern, method)
	return pattern == "" || err == nil && ok
}

// Inject applies f until it has matched f.Times calls or remove is called.
func (s *Server) Inject(f Fault) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	injected := &fault{Fault: f, remaining: f.Times, removed: make(chan struct{})}
	s.faults = append(s.faults, injected)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.removeFault(injected)
	}
}

func (s *Server) removeFault(f *fault) {
	if i := slices.Index(s.faults, f); i >= 0 {
		s.faults = slices.Delete(s.faults, i, i+1)
		close(f.removed)
	}
}

// matchFaults consumes the first matching fault for before the handler, and the first for after
// it.
func (s *Server) matchFaults(c *call) (before, after *fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	info := Call{Method: c.method, Zone: c.zone(), Name: c.name, At: s.now}
	take := func(after bool) *fault {
		for _, f := range s.faults {
			if f.After == after && f.matches(info) {
				s.consumeFault(f)
				return f
			}
		}
		return nil
	}
	return take(false), take(true)
}

func (s *Server) consumeFault(f *fault) {
	if f.Times == 0 {
		return
	}
	if f.remaining--; f.remaining > 0 {
		return
	}
	if f.Hang { // removing the fault would release the blocked call, so only stop matching
		f.Method = "no more calls"
		return
	}
	s.removeFault(f)
}

// apply applies the fault and reports whether the call should continue.
func (f *fault) apply(s *Server, w http.ResponseWriter, r *http.Request, c *call) bool {
	switch {
	case f.Hang:
		select {
		case <-f.removed:
			return true
		case <-r.Context().Done():
			s.recordCall(c, 0)
			return false
		}
	case f.Drop:
		s.recordCall(c, 0)
		panic(http.ErrAbortHandler)
	case f.Answer.Status != 0:
		s.recordCall(c, f.Answer.Status)
		f.Answer.About(c.project, c.zone(), c.name).send(w)
		return false
	}
	return f.wait(r)
}

func (f *fault) wait(r *http.Request) bool {
	timer := time.NewTimer(f.Delay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-f.removed:
		return true
	case <-r.Context().Done():
		return false
	}
}

package gatewayenv

import (
	"net/http"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
)

// Stub exits connect both names to the one site, without looking them up.
const (
	blockedSite = "blocked.test"
	otherSite   = "other.test"
)

// Values of stubExit.failure that are not an HTTP status.
const (
	neverFails = 0
	hangs      = -1
)

// window is a period of time.
type window struct{ from, until time.Time }

func (w window) contains(t time.Time) bool { return !t.Before(w.from) && t.Before(w.until) }

// stubExit makes a testexit.Stub fail blockedSite for a while. A local proxy cannot choose its status.
type stubExit struct {
	ip      string
	failure int
	failing window

	mu     sync.Mutex
	failed []time.Time
}

func (x *stubExit) intercept(w http.ResponseWriter, r *http.Request) bool {
	now := time.Now()
	isForBlockedSite := r.Method == http.MethodConnect && r.URL.Hostname() == blockedSite
	if !isForBlockedSite || x.failure == neverFails || !x.failing.contains(now) {
		return false
	}
	x.mu.Lock()
	x.failed = append(x.failed, now)
	x.mu.Unlock()
	if x.failure == hangs {
		return testexit.Hang(w, r)
	}
	w.WriteHeader(x.failure)
	return true
}

func (x *stubExit) record() exitRecord {
	x.mu.Lock()
	defer x.mu.Unlock()
	return exitRecord{ip: x.ip, failure: x.failure, failed: x.failed}
}

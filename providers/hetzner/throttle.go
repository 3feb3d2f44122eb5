package hetzner

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const (
	defaultRequestsPerHour = 3600
	// resumeBudget is the number of requests to wait for. With only one, an operation that needs
	// several could never complete.
	resumeBudget = 10
	// maxPause bounds the effect of a wrong header.
	maxPause = 5 * time.Minute
)

const throttledMessage = "the project has used up its API requests (rate_limit_exceeded)"

// throttle is a cloudapi.Budget that refuses requests while the project's budget is empty.
type throttle struct {
	now func() time.Time

	mu    sync.Mutex
	until time.Time
}

func (t *throttle) Acquire(context.Context) error {
	now := t.now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if wait := t.until.Sub(now); wait > 0 {
		return cloudapi.Throttled(throttledMessage, wait)
	}
	return nil
}

// Observe starts a pause if response shows an empty budget.
func (t *throttle) Observe(response *http.Response) error {
	refused := response.StatusCode == http.StatusTooManyRequests
	if !refused && response.Header.Get("RateLimit-Remaining") != "0" {
		return nil
	}
	now, pause := t.now(), refillTime(response.Header)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.until = now.Add(pause)
	if refused {
		return cloudapi.Throttled(throttledMessage, pause)
	}
	return nil
}

// refillTime returns how long an empty budget takes to reach resumeBudget. The budget refills
// evenly, and RateLimit-Reset is when it is full, which is about an hour away.
func refillTime(header http.Header) time.Duration {
	limit, err := strconv.Atoi(header.Get("RateLimit-Limit"))
	if err != nil || limit < 1 {
		limit = defaultRequestsPerHour
	}
	untilFull := cloudapi.UntilReset(header, time.Hour)
	return min(max(untilFull/time.Duration(limit)*resumeBudget, time.Second), maxPause)
}

package hetzner

import (
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	defaultRequestsPerHour = 3600
	// resumeBudget is the number of requests to wait for. With only one, an operation that needs
	// several could never complete.
	resumeBudget = 10
	// maxPause bounds the effect of a wrong header.
	maxPause = 5 * time.Minute
)

var errThrottled = errors.New("the project has used up its API requests (rate_limit_exceeded)")

func throttled(wait time.Duration) error {
	return providers.WithRetryAfter(providerkit.WithClass(providers.ErrQuotaExceeded, errThrottled), wait)
}

// throttle pauses requests when the project's budget is empty.
type throttle struct {
	mu    sync.Mutex
	until time.Time
}

func (t *throttle) wait(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.until.Sub(now)
}

// observe starts a pause and returns its length, if response shows an empty budget.
func (t *throttle) observe(now time.Time, response *http.Response) time.Duration {
	if response.StatusCode != http.StatusTooManyRequests && response.Header.Get("RateLimit-Remaining") != "0" {
		return 0
	}
	pause := refillTime(response.Header)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.until = now.Add(pause)
	return pause
}

// refillTime returns how long an empty budget takes to reach resumeBudget. The budget refills
// evenly, and RateLimit-Reset is when it is full, which is about an hour away.
func refillTime(header http.Header) time.Duration {
	limit, err := strconv.Atoi(header.Get("RateLimit-Limit"))
	if err != nil || limit < 1 {
		limit = defaultRequestsPerHour
	}
	untilFull := time.Hour
	reset, resetErr := strconv.ParseInt(header.Get("RateLimit-Reset"), 10, 64)
	// Date is from the same clock as the reset time.
	if date, err := http.ParseTime(header.Get("Date")); err == nil && resetErr == nil {
		untilFull = time.Unix(reset, 0).Sub(date)
	}
	return min(max(untilFull/time.Duration(limit)*resumeBudget, time.Second), maxPause)
}

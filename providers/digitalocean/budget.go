package digitalocean

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const (
	// A token may send 250 requests in any minute. One each requestInterval and a burst stay below that.
	requestInterval = time.Minute / 200
	requestBurst    = 40
	// hourlyReserve is the part of the hour's requests that is left for those already under way.
	hourlyReserve = requestBurst + 10
	// maxPause bounds the effect of a wrong header.
	maxPause = 5 * time.Minute

	// maxChanges limits concurrent creates and deletes. Each takes about seven requests, so with many
	// at once all would time out half done.
	maxChanges = 8
	// A delete counts double, because its attempt has only 30 s.
	createWeight, deleteWeight = 1, 2
	// A request that would have to wait longer than maxWait fails, and is retried by the workflow. A
	// create or delete that has begun waits up to maxWaitInChange.
	maxWait, maxWaitInChange = 20 * time.Second, time.Minute

	minPollInterval, maxPollInterval = 4 * time.Second, 15 * time.Second
)

func throttled(wait time.Duration) error {
	return cloudapi.Throttled("the token's API requests are used up for now; it has 250 a minute and 5,000 an hour", wait)
}

// budget spaces out requests, and pauses them when the API reports that few are left. It cannot see the
// requests of other workers in the current minute, so those can still cause a 429.
type budget struct {
	provider *Provider // for its clock

	mu          sync.Mutex
	next        time.Time // when the next request would be due without bursts
	pausedUntil time.Time
}

// Acquire implements cloudapi.Budget.
func (b *budget) Acquire(ctx context.Context) error {
	limit := maxWait
	if ctx.Value(changeKey{}) != nil {
		limit = maxWaitInChange
	}
	if deadline, ok := ctx.Deadline(); ok { // a turn that comes too late would be lost to every caller
		limit = max(min(limit, time.Until(deadline)), 0)
	}
	for {
		wait := b.reserve(b.provider.now(), limit)
		if wait > limit {
			return throttled(wait)
		}
		if err := b.provider.sleep(ctx, wait); err != nil || !b.paused() { // a pause may have begun meanwhile
			return err
		}
		limit -= wait
	}
}

func (b *budget) paused() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.provider.now().Before(b.pausedUntil)
}

// reserve returns the time until a request may be sent, and counts the request unless that exceeds limit.
func (b *budget) reserve(now time.Time, limit time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	ahead := max(b.next.Sub(now), 0)
	wait := max(ahead-requestBurst*requestInterval, b.pausedUntil.Sub(now), 0)
	if wait <= limit {
		b.next = now.Add(max(ahead, wait) + requestInterval)
	}
	return wait
}

// backlog returns by how many requests the provider is ahead of its steady pace.
func (b *budget) backlog(now time.Time) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return int(max(b.next.Sub(now), 0) / requestInterval)
}

// Observe implements cloudapi.Budget.
func (b *budget) Observe(response *http.Response) error {
	refused := response.StatusCode == http.StatusTooManyRequests
	if operation(response.Request) == "GET /account/keys" {
		// This route has a limit of its own, which its headers may describe. Other requests need not pause for it.
		if refused {
			return cloudapi.Throttled("the token may list SSH keys only 10 times a minute", time.Minute)
		}
		return nil
	}
	left, err := strconv.Atoi(response.Header.Get("Ratelimit-Remaining"))
	if !refused && (err != nil || left > hourlyReserve) {
		return nil
	}
	pause := min(max(pauseOf(response.Header), time.Second), maxPause)
	b.mu.Lock()
	defer b.mu.Unlock()
	if until := b.provider.now().Add(pause); until.After(b.pausedUntil) {
		b.pausedUntil = until
	}
	if refused {
		return throttled(pause)
	}
	return nil
}

// pauseOf returns the time until the API accepts another request. Retry-After comes only with the limit
// per minute. Otherwise Ratelimit-Reset is when the hour's oldest request expires.
func pauseOf(header http.Header) time.Duration {
	if seconds, err := strconv.ParseUint(header.Get("Retry-After"), 10, 16); err == nil {
		return time.Duration(seconds) * time.Second
	}
	return cloudapi.UntilReset(header, time.Minute)
}

type changeKey struct{}

// change runs a create or delete of a name, once it is its turn.
func (p *Provider) change(ctx context.Context, name string, weight int64, run func(context.Context) error) error {
	release, err := p.names.Acquire(ctx, name)
	if err != nil {
		return err
	}
	defer release()
	if err := p.awaitTurn(ctx, weight); err != nil {
		return err
	}
	defer p.changes.Release(weight)
	if err := run(context.WithValue(ctx, changeKey{}, true)); err != nil {
		return err
	}
	p.changed.Put(p.now(), struct{}{}, struct{}{}, maxWaitInChange)
	return nil
}

// awaitTurn waits for room among the concurrent creates and deletes. If it succeeds, the caller must release
// weight from p.changes.
func (p *Provider) awaitTurn(ctx context.Context, weight int64) error {
	// Near ctx's deadline, the timeout below can expire before p.changes.Acquire is called. The semaphore would then
	// fail although it has room, and the error would blame an empty queue.
	if p.changes.TryAcquire(weight) {
		return nil
	}

	wait := maxWait
	if deadline, ok := ctx.Deadline(); ok { // leave most of the time for the change itself
		wait = min(wait, time.Until(deadline)/5)
	}
	queued, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if p.changes.Acquire(queued, weight) == nil {
		return nil
	}

	if err := ctx.Err(); err != nil {
		return err
	}
	if _, moving := p.changed.Get(p.now(), struct{}{}); moving {
		return cloudapi.Queued()
	}
	return cloudapi.Throttled("the creates and deletes ahead of this one are slow or failing", time.Second)
}

// poll calls check at growing intervals, and reports whether it returned true within limit.
func (p *Provider) poll(ctx context.Context, limit time.Duration, check func() (bool, error)) (bool, error) {
	deadline := p.now().Add(limit)
	for interval := minPollInterval; ; interval = min(2*interval, maxPollInterval) {
		left := deadline.Sub(p.now())
		if left <= 0 {
			return false, nil
		}
		if err := p.sleep(ctx, min(interval, left)); err != nil {
			return false, err
		}
		if done, err := check(); done || err != nil {
			return done, err
		}
	}
}

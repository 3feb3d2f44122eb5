package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/workerproc"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	changeInterval = 500 * time.Millisecond
	concurrency    = 8 // on a slow machine this limit lowers the rate
	seed           = 7
	firstPort      = 3000
	ports          = 1000
	// maxFailureRate is the share of changes that may fail. Timeouts lower the change rate
	// instead.
	maxFailureRate = 0.01
)

// kinds lists the changes, which are applied in rotation.
var kinds = []struct {
	name string
	do   func(*workload, context.Context) error
}{
	{"replace", (*workload).replace},
	{"respec", (*workload).changeSpec},
	{"label", (*workload).label},
	{"hold", (*workload).hold},
	{"health", (*workload).health},
	{"lose", (*workload).lose},
	{"discover", (*workload).discover},
}

// workload changes a fleet continuously. Half of the proxies are permanent and the rest are
// transient. Only permanent ones are updated, because a PUT that races with a DELETE would add a
// proxy.
type workload struct {
	*fixture

	mu        sync.Mutex
	random    *rand.Rand
	permanent []string // names
	transient []string
	created   int
	listed    []v1.Proxy
	done      map[string]int // by kind
	rejected  int            // the proxy was deleted or being deleted
	timedOut  int            // the change may still have been applied
	errs      []error
}

func newWorkload(s *fixture) *workload {
	c := &workload{fixture: s, random: rand.New(rand.NewPCG(seed, seed)), done: map[string]int{}} //nolint:gosec // no secret
	for range s.size {
		c.transient = append(c.transient, c.nextName())
	}
	c.permanent, c.transient = c.transient[:s.size/2], c.transient[s.size/2:]
	return c
}

func (c *workload) nextName() string {
	c.created++
	return livefleet.Name(c.created - 1)
}

// populate creates the initial proxies.
func (c *workload) populate(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, name := range slices.Concat(c.permanent, c.transient) {
		group.Go(func() error {
			return c.retryUnavailable(ctx, func() error { return c.put(ctx, name, firstPort, "none") })
		})
	}
	return group.Wait()
}

// retryUnavailable retries call while it returns 503.
func (c *workload) retryUnavailable(ctx context.Context, call func() error) error {
	for start := time.Now(); ; {
		err := call()
		if status(err) != http.StatusServiceUnavailable || time.Since(start) > maxStall {
			return err
		}
		select {
		case <-time.After(changeInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// run starts one change per tick until ctx is done, then waits for those in flight.
func (c *workload) run(ctx context.Context) {
	ticks := time.NewTicker(changeInterval)
	defer ticks.Stop()
	var group errgroup.Group
	group.SetLimit(concurrency)
	defer func() { _ = group.Wait() }()
	for n := 0; ; n++ {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
		kind := kinds[n%len(kinds)]
		// Cancelling a replacement halfway would shrink the fleet.
		detached := context.WithoutCancel(ctx)
		group.Go(func() error { c.count(kind.name, kind.do(c, detached)); return nil })
	}
}

func (c *workload) count(kind string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch code := status(err); {
	case err == nil:
		c.done[kind]++
	case code == http.StatusNotFound || code == http.StatusConflict:
		c.rejected++
	case code == http.StatusServiceUnavailable || errors.Is(err, fleet.ErrUnavailable) || errors.Is(err, fleet.ErrNoWorker):
		c.timedOut++
	default:
		c.errs = append(c.errs, fmt.Errorf("%s: %w", kind, err))
	}
}

// status returns the HTTP status in err, or 0.
func status(err error) int {
	if s, ok := errors.AsType[*workerproc.StatusError](err); ok {
		return s.Status
	}
	return 0
}

func (c *workload) total() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, done := range c.done {
		n += done
	}
	return n
}

// check returns an error if too many changes failed or one kind never succeeded.
func (c *workload) check() error {
	total := c.total()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, kind := range kinds {
		if c.done[kind.name] == 0 {
			return fmt.Errorf("insufficient coverage: %q never succeeded", kind.name)
		}
	}
	if float64(len(c.errs)) > maxFailureRate*float64(total) {
		return fmt.Errorf("%d of %d changes failed, the first: %w", len(c.errs), total, c.errs[0])
	}
	return nil
}

// String formats the counts of changes by kind and outcome.
func (c *workload) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var b strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(c.done)) {
		fmt.Fprintf(&b, "%s=%d ", kind, c.done[kind])
	}
	fmt.Fprintf(&b, "refused=%d late=%d faults=%d", c.rejected, c.timedOut, len(c.errs))
	if n := len(c.errs); n > 0 {
		fmt.Fprintf(&b, " last=%.200q", c.errs[n-1].Error())
	}
	return b.String()
}

// setListed stores the latest proxy listing.
func (c *workload) setListed(listed []v1.Proxy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.listed = listed
}

// pick returns a random candidate, if there is one. It calls candidates with c locked.
func pick[T any](c *workload, candidates func() []T) (_ T, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := candidates()
	if len(all) == 0 {
		var zero T
		return zero, false
	}
	return all[c.random.IntN(len(all))], true
}

// randomName returns a permanent or transient proxy.
func (c *workload) randomName() string {
	name, _ := pick(c, func() []string { return slices.Concat(c.permanent, c.transient) })
	return name
}

func (c *workload) randomInt(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random.IntN(n)
}

func path(name string) string { return "/v1/namespaces/" + livefleet.Namespace + "/proxies/" + name }

func (c *workload) put(ctx context.Context, name string, port int, team string) error {
	body := fmt.Sprintf(`{"metadata": {"labels": {"team": %q}}, "spec": {"provider": %q, "port": %d, `+
		`"placement": {"region": "us-central1"}}}`, team, workerproc.Provider, port)
	_, err := c.worker.Request(ctx, http.MethodPut, path(name), body)
	return err
}

// replace deletes a transient proxy and creates one with a new name.
func (c *workload) replace(ctx context.Context) error {
	c.mu.Lock()
	at := c.random.IntN(len(c.transient))
	old, next := c.transient[at], c.nextName()
	c.transient = slices.Delete(c.transient, at, at+1) // hide it from concurrent changes
	c.mu.Unlock()
	err := c.retryUnavailable(ctx, func() error {
		_, err := c.worker.Request(ctx, http.MethodDelete, path(old), "")
		return err
	})
	if err == nil {
		old, err = next, c.retryUnavailable(ctx, func() error { return c.put(ctx, next, firstPort, "none") })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transient = append(c.transient, old)
	return err
}

// changeSpec changes a proxy's port, which replaces its instance.
func (c *workload) changeSpec(ctx context.Context) error {
	name, _ := pick(c, func() []string { return c.permanent })
	return c.put(ctx, name, firstPort+c.randomInt(ports), "none")
}

// label changes only labels, unless the port has changed since the last listing.
func (c *workload) label(ctx context.Context) error {
	p, ok := pick(c, func() []v1.Proxy {
		return slices.DeleteFunc(slices.Clone(c.listed), func(p v1.Proxy) bool {
			return !slices.Contains(c.permanent, p.Metadata.Name)
		})
	})
	if !ok {
		return nil
	}
	return c.put(ctx, p.Metadata.Name, p.Spec.Port, fmt.Sprintf("team-%d", c.randomInt(ports)))
}

func (c *workload) hold(ctx context.Context) error {
	_, err := c.worker.Request(ctx, http.MethodPost, path(c.randomName())+"/hold", `{"for": "30s", "reason": "soak"}`)
	return err
}

// health sends a random health report, as a health round does when a result changes.
func (c *workload) health(ctx context.Context) error {
	p, ok := pick(c, func() []v1.Proxy { return c.listed })
	if !ok {
		return nil
	}
	r := proxy.HealthReport{Healthy: c.randomInt(2) == 0, Reason: v1.ReasonHealthy, EgressIP: p.Status.IP}
	if !r.Healthy {
		r.Reason, r.Message = v1.ReasonUnreachable, "no response"
	}
	return c.fleet.Report(ctx, p, r)
}

// lose preempts or removes a random instance.
func (c *workload) lose(context.Context) error {
	all := c.cloud.Instances()
	if len(all) == 0 {
		return nil
	}
	i := all[c.randomInt(len(all))]
	zone := i.GetZone()[strings.LastIndex(i.GetZone(), "/")+1:]
	machine := c.cloud.Instance(gcefake.Place{Zone: zone, Name: i.GetName()})
	if c.randomInt(2) == 0 {
		machine.Preempt()
	} else {
		machine.Vanish()
	}
	return nil
}

// discover fetches the discovery list.
func (c *workload) discover(ctx context.Context) error {
	_, err := c.worker.Request(ctx, http.MethodGet, "/v1/discovery", "")
	return err
}

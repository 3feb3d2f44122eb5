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
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/workerproc"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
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

func newWorkload(fx *fixture) *workload {
	random := rand.New(rand.NewPCG(seed, seed)) //nolint:gosec // runs must be reproducible
	w := &workload{fixture: fx, random: random, done: map[string]int{}}
	for range fx.size {
		w.transient = append(w.transient, w.nextName())
	}
	w.permanent, w.transient = w.transient[:fx.size/2], w.transient[fx.size/2:]
	return w
}

func (w *workload) nextName() string {
	w.created++
	return livefleet.Name(w.created - 1)
}

// populate creates the initial proxies.
func (w *workload) populate(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, name := range slices.Concat(w.permanent, w.transient) {
		group.Go(func() error {
			return w.retryUnavailable(ctx, func() error { return w.put(ctx, name, firstPort, "none") })
		})
	}
	return group.Wait()
}

// retryUnavailable retries call while it returns 503.
func (w *workload) retryUnavailable(ctx context.Context, call func() error) error {
	for start := time.Now(); ; {
		err := call()
		if status(err) != http.StatusServiceUnavailable || time.Since(start) > maxStall {
			return err
		}
		if err := pause.For(ctx, changeInterval); err != nil {
			return err
		}
	}
}

// run starts one change per tick until ctx is done, then waits for those in flight.
func (w *workload) run(ctx context.Context) {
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
		group.Go(func() error { w.count(kind.name, kind.do(w, detached)); return nil })
	}
}

func (w *workload) count(kind string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch code := status(err); {
	case err == nil:
		w.done[kind]++
	case code == http.StatusNotFound || code == http.StatusConflict:
		w.rejected++
	case code == http.StatusServiceUnavailable, errors.Is(err, fleet.ErrUnavailable), errors.Is(err, fleet.ErrNoWorker):
		w.timedOut++
	default:
		w.errs = append(w.errs, fmt.Errorf("%s: %w", kind, err))
	}
}

// status returns the HTTP status in err, or 0.
func status(err error) int {
	if s, ok := errors.AsType[*workerproc.StatusError](err); ok {
		return s.Status
	}
	return 0
}

func (w *workload) total() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, done := range w.done {
		n += done
	}
	return n
}

// check returns an error if too many changes failed or one kind never succeeded.
func (w *workload) check() error {
	total := w.total()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, kind := range kinds {
		if w.done[kind.name] == 0 {
			return fmt.Errorf("insufficient coverage: %q never succeeded", kind.name)
		}
	}
	if float64(len(w.errs)) > maxFailureRate*float64(total) {
		return fmt.Errorf("%d of %d changes failed, the first: %w", len(w.errs), total, w.errs[0])
	}
	return nil
}

// String formats the counts of changes by kind and outcome.
func (w *workload) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var b strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(w.done)) {
		fmt.Fprintf(&b, "%s=%d ", kind, w.done[kind])
	}
	fmt.Fprintf(&b, "refused=%d late=%d faults=%d", w.rejected, w.timedOut, len(w.errs))
	if n := len(w.errs); n > 0 {
		fmt.Fprintf(&b, " last=%.200q", w.errs[n-1].Error())
	}
	return b.String()
}

// setListed stores the latest proxy listing.
func (w *workload) setListed(listed []v1.Proxy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listed = listed
}

// pick returns a random candidate, if there is one. It calls candidates with w locked.
func pick[T any](w *workload, candidates func() []T) (_ T, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := candidates()
	if len(all) == 0 {
		var zero T
		return zero, false
	}
	return all[w.random.IntN(len(all))], true
}

// randomName returns a permanent or transient proxy.
func (w *workload) randomName() string {
	name, _ := pick(w, func() []string { return slices.Concat(w.permanent, w.transient) })
	return name
}

func (w *workload) randomInt(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.random.IntN(n)
}

func path(name string) string { return "/v1/namespaces/" + livefleet.Namespace + "/proxies/" + name }

func (w *workload) put(ctx context.Context, name string, port int, team string) error {
	body := fmt.Sprintf(`{"metadata": {"labels": {"team": %q}}, "spec": {"provider": %q, "port": %d, `+
		`"placement": {"region": "us-central1"}}}`, team, workerproc.Provider, port)
	_, err := w.worker.Request(ctx, http.MethodPut, path(name), body)
	return err
}

// replace deletes a transient proxy and creates one with a new name.
func (w *workload) replace(ctx context.Context) error {
	w.mu.Lock()
	at := w.random.IntN(len(w.transient))
	old, next := w.transient[at], w.nextName()
	w.transient = slices.Delete(w.transient, at, at+1) // hide it from concurrent changes
	w.mu.Unlock()
	err := w.retryUnavailable(ctx, func() error {
		_, err := w.worker.Request(ctx, http.MethodDelete, path(old), "")
		return err
	})
	if err == nil {
		old, err = next, w.retryUnavailable(ctx, func() error { return w.put(ctx, next, firstPort, "none") })
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.transient = append(w.transient, old)
	return err
}

// changeSpec changes a proxy's port, which replaces its instance.
func (w *workload) changeSpec(ctx context.Context) error {
	name, _ := pick(w, func() []string { return w.permanent })
	return w.put(ctx, name, firstPort+w.randomInt(ports), "none")
}

// label changes only labels, unless the port has changed since the last listing.
func (w *workload) label(ctx context.Context) error {
	p, ok := pick(w, func() []v1.Proxy {
		return slices.DeleteFunc(slices.Clone(w.listed), func(p v1.Proxy) bool {
			return !slices.Contains(w.permanent, p.Metadata.Name)
		})
	})
	if !ok {
		return nil
	}
	return w.put(ctx, p.Metadata.Name, p.Spec.Port, fmt.Sprintf("team-%d", w.randomInt(ports)))
}

func (w *workload) hold(ctx context.Context) error {
	_, err := w.worker.Request(ctx, http.MethodPost, path(w.randomName())+"/hold", `{"for": "30s", "reason": "soak"}`)
	return err
}

// health sends a random health report, as a health round does when a result changes.
func (w *workload) health(ctx context.Context) error {
	p, ok := pick(w, func() []v1.Proxy { return w.listed })
	if !ok {
		return nil
	}
	r := proxy.HealthReport{Healthy: w.randomInt(2) == 0, Reason: v1.ReasonHealthy, EgressIP: p.Status.IP}
	if !r.Healthy {
		r.Reason, r.Message = v1.ReasonUnreachable, "no response"
	}
	return w.fleet.Report(ctx, p, r)
}

// lose preempts or removes a random instance.
func (w *workload) lose(context.Context) error {
	all := w.cloud.Instances()
	if len(all) == 0 {
		return nil
	}
	i := all[w.randomInt(len(all))]
	zone := i.GetZone()[strings.LastIndex(i.GetZone(), "/")+1:]
	machine := w.cloud.Instance(gcefake.Place{Zone: zone, Name: i.GetName()})
	if w.randomInt(2) == 0 {
		machine.Preempt()
	} else {
		machine.Vanish()
	}
	return nil
}

// discover fetches the discovery list.
func (w *workload) discover(ctx context.Context) error {
	_, err := w.worker.Request(ctx, http.MethodGet, "/v1/discovery", "")
	return err
}

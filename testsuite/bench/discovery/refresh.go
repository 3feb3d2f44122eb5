package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/bench/stubfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
)

const (
	// period is the server's refresh interval.
	period = 5 * time.Second
	// repeats is the number of extra refreshes before retained memory is measured.
	repeats        = 2
	refreshTimeout = time.Minute
	// changeOneIn is the share of proxies that change between refreshes.
	changeOneIn       = 100
	maxRefreshSeconds = 1.0
)

// Refresh returns the benchmark of a list refresh from a real Temporal server.
func Refresh() runner.Part {
	return runner.Part{
		Name: "discovery-refresh",
		Description: "time to refresh the list from Temporal after 1% of the proxies changed, " +
			"including JSON and text rendering",
		Sizes: []int{100, 1000, maxSize}, Open: openRefresh,
		Figures: []runner.Figure{
			// Baseline: reading and discarding a full Visibility listing.
			{Name: "time", Unit: "s", Limit: runner.AtMost(maxRefreshSeconds), AtSize: maxSize},
			// A full scan, as at startup or with older workers. Same baseline.
			{Name: "full", Unit: "s"},
			{Name: "allocated", Unit: "B"},
			// Baseline: the live heap before the run.
			{Name: "held", Unit: "B", Limit: runner.RatioAtMost(1.1), AtSize: maxSize},
		},
	}
}

// refreshFixture is an API server with a manually advanced clock.
type refreshFixture struct {
	stubs   *stubfleet.Server
	mutable *stubfleet.Mutable
	size    int
	clock   *clock
	server  *server.Server
	stop    func() error
	last    time.Time // start of the last measured refresh
}

func openRefresh(ctx context.Context, size int) (runner.Fixture, error) {
	proxies := stubfleet.Proxies(size)
	s, err := stubfleet.Open(ctx, proxies[size/changeOneIn:])
	if err != nil {
		return runner.Fixture{}, err
	}
	r := &refreshFixture{stubs: s, size: size, clock: &clock{}, stop: func() error { return nil }}
	if err := r.start(ctx, proxies[:size/changeOneIn]); err != nil {
		return runner.Fixture{}, errors.Join(err, r.close())
	}
	return runner.Fixture{Run: r.run, Close: r.close}, nil
}

// start adds the mutable proxies, waits out the lookback window and starts the server.
func (r *refreshFixture) start(ctx context.Context, proxies []v1.Proxy) (err error) {
	if r.mutable, err = r.stubs.AddMutable(ctx, proxies); err != nil {
		return err
	}
	if err := r.stubs.WaitVisible(ctx, r.size); err != nil {
		return err
	}
	if err := pause.For(ctx, stubfleet.Lookback); err != nil {
		return err
	}
	if err := r.mutable.CompleteWorkflow(ctx); err != nil {
		return err
	}
	r.server = server.New(r.stubs.Fleet, server.Options{Clock: r.clock}) //nolint:contextcheck // per-request contexts
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	serverCtx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- r.server.Run(serverCtx, l) }()
	r.stop = func() error { cancel(); return <-done }
	return r.waitFresh(ctx)
}

func (r *refreshFixture) close() error {
	err := r.stop()
	if r.mutable != nil {
		r.mutable.Close()
	}
	return errors.Join(err, r.stubs.Close())
}

func (r *refreshFixture) run(ctx context.Context, iteration int) (runner.Samples, error) {
	var elapsed, full, allocated, retained runner.Sample
	retained.Baseline = stubfleet.LiveHeap()
	err := runner.Alternate(iteration, func() error {
		start := time.Now()
		n, err := r.stubs.List(ctx)
		elapsed.Baseline = time.Since(start).Seconds()
		if err == nil && n != r.size {
			err = fmt.Errorf("listed %d proxies, want %d", n, r.size)
		}
		return err
	}, func() error { return r.measure(ctx, &elapsed, &allocated) })
	for range repeats {
		err = errors.Join(err, r.mutable.Update(ctx), r.refresh(ctx))
	}
	retained.Value = stubfleet.LiveHeap()
	start := time.Now()
	view, listErr := fleet.New(r.stubs.Temporal, stubfleet.Installation).Follow(ctx)
	full = runner.Sample{Value: time.Since(start).Seconds(), Baseline: elapsed.Baseline}
	if err = errors.Join(err, listErr); err == nil && len(view.Proxies) != r.size {
		err = fmt.Errorf("the full scan found %d proxies, want %d", len(view.Proxies), r.size)
	}
	return runner.Samples{"time": elapsed, "full": full, "allocated": allocated, "held": retained}, err
}

// measure changes the mutable proxies and times one refresh. It waits a real period after the
// previous one, so that the refresh includes the scan for missed changes, as in production.
func (r *refreshFixture) measure(ctx context.Context, elapsed, allocated *runner.Sample) error {
	err := r.mutable.Update(ctx)
	if err = errors.Join(err, pause.For(ctx, period-time.Since(r.last))); err != nil {
		return err
	}
	before, start := stubfleet.Allocated(), time.Now()
	r.last = start
	if err := r.refresh(ctx); err != nil {
		return err
	}
	elapsed.Value, allocated.Value = time.Since(start).Seconds(), stubfleet.Allocated()-before
	return nil
}

// refresh triggers a refresh and waits for it.
func (r *refreshFixture) refresh(ctx context.Context) error {
	r.clock.advance(period)
	return r.waitFresh(ctx)
}

// waitFresh waits until the new list is served in both formats. The Age header distinguishes it
// from the previous list, which is a period older.
func (r *refreshFixture) waitFresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	for since := time.Now(); ; {
		resp := r.get(ctx, "?format=txt")
		age, err := strconv.Atoi(resp.Header().Get("Age"))
		if resp.Code == http.StatusOK && err == nil && age <= int(time.Since(since).Seconds()) {
			if resp = r.get(ctx, ""); resp.Code != http.StatusOK {
				return fmt.Errorf("GET /v1/discovery: %d: %.200s", resp.Code, resp.Body)
			}
			return nil
		}
		if pause.For(ctx, time.Millisecond) != nil {
			return fmt.Errorf("waiting for a refresh: %w; %d: %.200s", ctx.Err(), resp.Code, resp.Body)
		}
	}
}

func (r *refreshFixture) get(ctx context.Context, query string) *httptest.ResponseRecorder {
	resp := httptest.NewRecorder()
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1/v1/discovery"+query, nil)
	r.server.Handler().ServeHTTP(resp, req)
	return resp
}

// clock is real time plus an offset. Its tickers fire only on advance.
type clock struct {
	mu      sync.Mutex
	offset  time.Duration
	tickers []chan time.Time
}

// Now returns the current time plus the offset.
func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.offset)
}

// Ticker returns a ticker that fires on each advance.
func (c *clock) Ticker(time.Duration) (ticks <-chan time.Time, stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ticker := make(chan time.Time, 1)
	c.tickers = append(c.tickers, ticker)
	return ticker, func() {}
}

func (c *clock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset += d
	for _, ticker := range c.tickers {
		select {
		case ticker <- time.Now().Add(c.offset):
		default:
		}
	}
}

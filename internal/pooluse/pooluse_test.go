package pooluse

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// fixture is a Reporter with its view and its Temporal.
type fixture struct {
	*Reporter
	pools   []v1.Pool // nil until loaded
	changed chan struct{}
	down    atomic.Bool
	start   time.Time

	mu   sync.Mutex
	sent map[string][]time.Duration // simulated times of the successful reports
}

func (f *fixture) Pools() ([]v1.Pool, bool) { return f.pools, f.pools != nil }
func (f *fixture) Changed() <-chan struct{} { return f.changed }

func (f *fixture) usePool(ctx context.Context, namespace, name string) error {
	if name == "hangs" {
		<-ctx.Done()
	}
	if f.down.Load() {
		return errors.New("unavailable")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sent[namespace+"/"+name] = append(f.sent[namespace+"/"+name], time.Since(f.start))
	return nil
}

func (f *fixture) reports() map[string][]time.Duration {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sent
}

func simulate(t *testing.T, pools []v1.Pool, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{pools: pools, changed: make(chan struct{}), start: time.Now(), sent: map[string][]time.Duration{}}
		f.Reporter = New(f, f.usePool, slog.New(slog.DiscardHandler))
		go f.Run(t.Context())
		test(t, f)
	})
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func pool(namespace, name string, idleAfter v1.Duration) v1.Pool {
	return v1.Pool{
		Metadata: v1.Metadata{Namespace: namespace, Name: name}, Spec: v1.PoolSpec{Idle: v1.Idle{After: idleAfter}},
	}
}

func TestUse_ReportsAtOnceAndThenOnceAMinute(t *testing.T) {
	simulate(t, []v1.Pool{pool("a", "shop", "5m")}, func(t *testing.T, f *fixture) {
		for range 90 {
			f.Use("a", "shop")
			advance(time.Second)
		}
		advance(time.Hour - 90*time.Second)
		f.Use("a", "shop")
		advance(time.Hour)
		assert.Equal(t, []time.Duration{0, time.Minute, 2 * time.Minute, time.Hour}, f.reports()["a/shop"])
	})
}

func TestUse_RetriesThroughOutage(t *testing.T) {
	simulate(t, []v1.Pool{pool("a", "shop", "5m")}, func(t *testing.T, f *fixture) {
		f.down.Store(true)
		f.Use("a", "shop")
		advance(time.Hour)
		f.down.Store(false)
		advance(time.Hour)
		assert.Equal(t, []time.Duration{time.Hour + retryInterval}, f.reports()["a/shop"])
	})
}

func TestUse_ReportsOnlyPoolsThatCanSleep(t *testing.T) {
	pools := []v1.Pool{pool("a", "hangs", "5m"), pool("a", "shop", ""), pool("b", "news", "5m"), pool("b", "shop", "5m")}
	simulate(t, pools, func(t *testing.T, f *fixture) {
		for _, namespace := range []string{"a", "b", "c"} {
			for _, name := range []string{"hangs", "shop", "unknown", ""} {
				f.Use(namespace, name)
			}
		}
		assert.Equal(t, map[string][]time.Duration{"b/shop": {0}}, f.reports())
	})
}

func TestUse_ReportsBeforePoolsHaveLoaded(t *testing.T) {
	simulate(t, nil, func(t *testing.T, f *fixture) {
		f.Use("a", "")
		f.Use("a", "shop")
		assert.Equal(t, map[string][]time.Duration{"a/shop": {0}}, f.reports())
	})
}

func TestMatch_SelectsBySpreadEntry(t *testing.T) {
	news, shop := pool("a", "news", ""), pool("b", "shop", "")
	news.Spec.Template.Spec = v1.ProxySpec{Provider: "gcp", Placement: v1.Placement{Region: "us"}}
	shop.Spec.Spread = []v1.SpreadEntry{{Provider: "gcp", Placement: v1.Placement{Region: "eu"}}, {Provider: "rack"}}
	r := New(&fixture{pools: []v1.Pool{news, shop}}, nil, nil)
	for selector, want := range map[proxyselector.Selector][]string{
		{}:                               {"news", "shop"},
		{Pool: "shop"}:                   {"shop"},
		{Namespace: "a"}:                 {"news"},
		{Namespace: "a", Pool: "shop"}:   nil,
		{Provider: "gcp"}:                {"news", "shop"},
		{Provider: "rack"}:               {"shop"},
		{Region: "US"}:                   {"news"},
		{Region: "us"}:                   {"news"},
		{Provider: "rack", Region: "eu"}: nil,
	} {
		var names []string
		for _, p := range r.Match(selector, access.Everything()) {
			names = append(names, p.Metadata.Name)
		}
		assert.Equal(t, want, names, "%+v", selector)
	}
}

func TestWait_EndsOnChangeOrTimeout(t *testing.T) {
	simulate(t, nil, func(t *testing.T, f *fixture) {
		var ready atomic.Bool
		assert.False(t, f.Wait(t.Context(), time.Minute, ready.Load))
		assert.False(t, f.Waiting())

		result := make(chan bool)
		go func() { result <- f.Wait(t.Context(), time.Minute, ready.Load) }()
		synctest.Wait()
		assert.True(t, f.Waiting())
		ready.Store(true)
		close(f.changed)
		assert.True(t, <-result)
	})
}

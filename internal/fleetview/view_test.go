package fleetview

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

func TestRefreshTimeout_ScalesWithFleet(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		loaded   bool
		duration time.Duration
		want     time.Duration
	}{
		"first refresh":        {false, 0, 30 * time.Second},
		"small fleet":          {true, 20 * time.Millisecond, 4 * time.Second},
		"large fleet":          {true, 3 * time.Second, 9 * time.Second},
		"capped":               {true, 25 * time.Second, 30 * time.Second},
		"clock went backwards": {true, -time.Hour, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, refreshTimeout(c.loaded, c.duration))
		})
	}
}

func TestOverdue_AllowsForSlowRefresh(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		age, duration time.Duration
		want          bool
	}{
		"fast refresh, on time":      {6 * time.Second, 20 * time.Millisecond, false},
		"fast refresh, stalled":      {11 * time.Second, 20 * time.Millisecond, true},
		"slow refresh, just done":    {12 * time.Second, 12 * time.Second, false},
		"slow refresh, next one due": {25 * time.Second, 12 * time.Second, false},
		"slow refresh, stalled":      {30 * time.Second, 12 * time.Second, true},
		"clock went backwards":       {9 * time.Second, -time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, overdue(c.age, c.duration))
		})
	}
}

// slowSource lists one proxy, and takes a second to read it.
type slowSource struct {
	withoutPools
	proxy v1.Proxy
}

func (s slowSource) Follow(context.Context) (Listing, error) {
	return NewListing([]v1.Proxy{s.proxy}, 1), nil
}

func (s slowSource) Get(ctx context.Context, _, _ string) (v1.Proxy, error) {
	select {
	case <-time.After(time.Second):
		return s.proxy, nil
	case <-ctx.Done():
		return v1.Proxy{}, ctx.Err()
	}
}

func TestView_EarlierReadDoesNotUndoWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := *proxyInPhase("a", "gcp", v1.PhaseRunning, "")
		p.Status.IP = "203.0.113.7"
		view := New(slowSource{proxy: p}, Options{Clock: SystemClock{}, Logger: slog.New(slog.DiscardHandler)})
		view.Refresh(t.Context())
		before, _ := view.Current()
		require.Len(t, before.Endpoints(), 1)

		changed := view.Changed()
		var read sync.WaitGroup
		read.Go(func() { _, _ = view.Reload(t.Context(), "a", "a") })
		synctest.Wait()
		disconnected, cancel := context.WithCancel(t.Context())
		cancel()
		p.Status.Held = true
		view.RecordUpdate(disconnected, p)
		read.Wait()

		<-changed
		after, _ := view.Current()
		require.Empty(t, after.Endpoints())
	})
}

// storedSource lists nothing, and has one proxy in primary storage.
type storedSource struct {
	withoutPools
	stored *v1.Proxy
}

func (*storedSource) Follow(context.Context) (Listing, error) {
	return NewListing(nil, 1), nil
}

func (s *storedSource) Get(context.Context, string, string) (v1.Proxy, error) {
	if s.stored == nil {
		return v1.Proxy{}, fleeterr.ErrNotFound
	}
	return *s.stored, nil
}

func TestListProxies_ShowsWritesThatChangeNoEndpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source := &storedSource{}
		view := New(source, Options{Clock: SystemClock{}, Logger: slog.New(slog.DiscardHandler)})
		view.Refresh(t.Context())
		pending := proxyInPhase("a", "gcp", v1.PhasePending, "")
		labelled := *pending
		labelled.Metadata.Labels = map[string]string{"v": "1"}
		for _, step := range []struct {
			name string
			want []*v1.Proxy
		}{
			{"created", []*v1.Proxy{pending}},
			{"labelled", []*v1.Proxy{&labelled}},
			{"deleted", []*v1.Proxy{}},
			{"created again", []*v1.Proxy{pending}},
		} {
			if source.stored = nil; len(step.want) > 0 {
				source.stored = step.want[0]
			}
			view.RecordUpdate(t.Context(), *pending)
			listed, err := view.ListProxies(t.Context())
			require.NoError(t, err)
			require.Equal(t, step.want, listed, step.name)
		}
	})
}

// withoutPools is a Source that lists no Pool.
type withoutPools struct{ Source }

func (withoutPools) ListPools(context.Context, string) ([]v1.Pool, error) { return nil, nil }

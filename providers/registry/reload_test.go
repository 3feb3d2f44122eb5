package registry_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/registry"
)

type fakeWatcher struct {
	changed  chan struct{}
	watchErr error
	mu       sync.Mutex
	watched  []string
}

func (w *fakeWatcher) Watch(entries []string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watched = entries
	return w.watchErr
}

func (w *fakeWatcher) Changed() <-chan struct{} { return w.changed }
func (w *fakeWatcher) Close() error             { return nil }

// withFollow runs do in a synctest bubble while Follow listens to a fake watcher.
func withFollow(t *testing.T, watchErr error, do func(f *fixture, w *fakeWatcher)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, w := newFixture(t), &fakeWatcher{changed: make(chan struct{}), watchErr: watchErr}
		f.configure(oneProvider)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); f.live.Follow(ctx, w) }()
		advance(time.Second)
		do(f, w)
		cancel()
		<-done
	})
}

// advance moves the bubble's clock and waits for its goroutines to block.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// takeOutcome returns the pending outcome without waiting.
func (f *fixture) takeOutcome() (o registry.Outcome) {
	f.t.Helper()
	select {
	case o = <-f.outcomes:
	default:
		require.FailNow(f.t, "no reload was reported")
	}
	return o
}

const (
	oneProvider  = `providers: [{name: a, type: vault}]`
	twoProviders = `providers: [{name: a, type: vault}, {name: b, type: vault}]`
)

func TestFollow_DebouncesEvents(t *testing.T) {
	withFollow(t, nil, func(f *fixture, w *fakeWatcher) {
		f.write("providers.yaml", "providers: [") // a partial write
		for range 3 {
			w.changed <- struct{}{}
			advance(200 * time.Millisecond)
			require.Empty(f.t, f.outcomes, "reloaded while events were still arriving")
		}
		f.write("providers.yaml", twoProviders)
		w.changed <- struct{}{}
		advance(time.Second)
		o := f.takeOutcome()
		require.NoError(f.t, o.Err, "the partial file must not be read")
		require.Equal(f.t, []string{"b"}, o.Added)
	})
}

func TestFollow_IsNotDelayedByEventsWithoutAChange(t *testing.T) {
	withFollow(t, nil, func(f *fixture, w *fakeWatcher) {
		f.write("providers.yaml", twoProviders)
		for range 9 {
			w.changed <- struct{}{}
			advance(100 * time.Millisecond)
		}
		require.Empty(f.t, f.outcomes)
		w.changed <- struct{}{}
		advance(100 * time.Millisecond)
		require.Equal(f.t, []string{"b"}, f.takeOutcome().Added)
	})
}

func TestFollow_IgnoresSpuriousEvent(t *testing.T) {
	withFollow(t, nil, func(f *fixture, w *fakeWatcher) {
		w.changed <- struct{}{}
		advance(time.Minute)
		require.Empty(f.t, f.outcomes)
	})
}

func TestFollow_PollsWithoutEvents(t *testing.T) {
	withFollow(t, errors.New("no space left on device"), func(f *fixture, _ *fakeWatcher) {
		f.write("providers.yaml", twoProviders)
		advance(13 * time.Second)
		require.Empty(f.t, f.outcomes)
		advance(2 * time.Second)
		require.Equal(f.t, []string{"b"}, f.takeOutcome().Added)
	})
}

func TestFollow_ToleratesBrieflyMissingFile(t *testing.T) {
	withFollow(t, nil, func(f *fixture, w *fakeWatcher) {
		require.NoError(f.t, os.Remove(f.path("providers.yaml")))
		w.changed <- struct{}{}
		advance(100 * time.Millisecond)
		f.write("providers.yaml", twoProviders)
		w.changed <- struct{}{}
		advance(time.Second)
		require.NoError(f.t, f.takeOutcome().Err)
		require.Empty(f.t, f.outcomes)
	})
}

func TestFollow_ReportsErrorOnceAndRecovers(t *testing.T) {
	withFollow(t, nil, func(f *fixture, w *fakeWatcher) {
		f.write("providers.yaml", "providers: [{name: a, type: vault, vault: {size: -1}}]")
		w.changed <- struct{}{}
		advance(time.Second)
		require.ErrorContains(f.t, f.takeOutcome().Err, "size: -1")
		advance(time.Minute)
		require.Empty(f.t, f.outcomes, "a repeated error must not be reported")
		f.write("providers.yaml", oneProvider) // restore the last good content
		advance(16 * time.Second)
		require.NoError(f.t, f.takeOutcome().Err)
	})
}

func TestFollow_WatchesNewCredentialFiles(t *testing.T) {
	withFollow(t, nil, func(f *fixture, w *fakeWatcher) {
		watches := func(name string) bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return strings.Contains(strings.Join(w.watched, "\n")+"\n", "/"+name+"\n")
		}
		require.True(f.t, watches("providers.yaml"))
		require.False(f.t, watches("token"))
		f.write("token", "token-1")
		f.write("providers.yaml", `providers: [{name: a, type: vault, vault: {tokenFile: `+f.path("token")+`}}]`)
		w.changed <- struct{}{}
		advance(time.Second)
		f.takeOutcome()
		require.True(f.t, watches("token"))

		f.write("token", "token-2")
		w.changed <- struct{}{}
		advance(time.Second)
		require.Equal(f.t, []string{"a"}, f.takeOutcome().Changed)
		require.Equal(f.t, "token-2", f.current("a").token)
	})
}

func TestFollow_LogsWatcherErrorOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		live := registry.NewLive(registry.LiveOptions{
			File:   t.TempDir() + "/providers.yaml",
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		live.Follow(ctx, &fakeWatcher{watchErr: errors.New("no space left on device")})
		require.Equal(t, 1, strings.Count(log.String(), "no space left on device"), log.String())
	})
}

func TestFollow_PollWaitsUntilTheFileHasStoppedChanging(t *testing.T) {
	withFollow(t, nil, func(f *fixture, _ *fakeWatcher) {
		advance(13500 * time.Millisecond)
		for i := range 10 { // the poll comes after the first of these
			f.write("providers.yaml", "providers: []"+strings.Repeat(" ", i))
			advance(time.Second)
			require.Empty(f.t, f.outcomes)
		}
		f.write("providers.yaml", twoProviders)
		advance(2 * time.Second)
		require.Equal(f.t, []string{"a"}, f.takeOutcome().Kept)
	})
}

func TestRestore_LeavesOutAProviderThatCannotBeBuilt(t *testing.T) {
	t.Parallel()
	before, after := newFixture(t), newFixture(t)
	before.write("token", "token-1")
	before.configure(`providers: [{name: a, type: vault, vault: {tokenFile: ` + before.path("token") + `}},
 {name: b, type: vault}]`)
	before.write("token", "damaged")
	leftOut, err := after.live.Restore(t.Context(), before.live.Text())
	require.NoError(t, err)
	require.Equal(t, []string{"a"}, leftOut)
	require.Equal(t, []string{"b"}, after.live.Names())
	require.Equal(t, before.live.Text(), after.live.Text())
}

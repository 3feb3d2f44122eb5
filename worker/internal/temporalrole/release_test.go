package temporalrole

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// fakeReleaseClient records calls, and fails the given number of times before succeeding.
type fakeReleaseClient struct {
	start    time.Time
	mu       sync.Mutex
	failures int
	calls    []string // each with its time in seconds since start
}

func (w *fakeReleaseClient) record(name, provider string) (fleet.Released, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = append(w.calls, fmt.Sprintf("%s %s at %.0f", name, provider, time.Since(w.start).Seconds()))
	if w.failures > 0 {
		w.failures--
		return fleet.Released{Found: 2, Told: 1}, fleet.ErrUnavailable
	}
	return fleet.Released{Found: 2, Told: 2}, nil
}

func (w *fakeReleaseClient) Release(_ context.Context, provider string) (fleet.Released, error) {
	return w.record("all", provider)
}

func (w *fakeReleaseClient) ReleaseAtStart(_ context.Context, provider string) (fleet.Released, error) {
	return w.record("start", provider)
}

func (w *fakeReleaseClient) ReleaseRecovered(_ context.Context, provider string) (fleet.Released, error) {
	return w.record("recovered", provider)
}

// runReleaser runs a scenario on a fake clock until the releaser is idle, and returns the calls
// and the log.
func runReleaser(t *testing.T, failures int, scenario func(r *releaser, open func())) (calls []string, log string) {
	t.Helper()
	var text strings.Builder
	synctest.Test(t, func(t *testing.T) {
		w := &fakeReleaseClient{start: time.Now(), failures: failures}
		r := newReleaser(slog.New(slog.NewTextHandler(&text, nil)))
		scenario(r, func() { r.open(t.Context(), w) })
		r.work.Wait()
		calls = slices.Sorted(slices.Values(w.calls))
	})
	return calls, text.String()
}

var changed = registry.Outcome{Change: registry.Change{
	Kept: []string{"k"}, Added: []string{"a"}, Changed: []string{"c"}, Removed: []string{"r"},
}}

func TestReleaser_ReleasesChangedProvidersTwice(t *testing.T) {
	t.Parallel()
	calls, log := runReleaser(t, 0, func(r *releaser, open func()) {
		open()
		r.reloaded(changed)
	})
	require.Equal(t, []string{
		"all a at 0", "all a at 30", "all c at 0", "all c at 30", "all r at 0", "all r at 30",
	}, calls)
	require.Contains(t, log, "provider=a found=2 told=2")
}

func TestReleaser_FirstLoadReleasesOnceTemporalIsReached(t *testing.T) {
	t.Parallel()
	first := registry.Outcome{First: true, Change: registry.Change{Added: []string{"a"}}}
	calls, _ := runReleaser(t, 0, func(r *releaser, open func()) {
		r.reloaded(first)
		<-time.After(7 * time.Second) // until Temporal is reached
		open()
	})
	require.Equal(t, []string{"start a at 37", "start a at 7"}, calls)
}

func TestReleaser_IgnoresFailedLoad(t *testing.T) {
	t.Parallel()
	calls, log := runReleaser(t, 0, func(r *releaser, open func()) {
		open()
		r.reloaded(registry.Outcome{Err: errors.New("bad"), Names: []string{"a"}})
	})
	require.Empty(t, calls)
	require.Empty(t, log)
}

func TestReleaser_RetriesWithBackoff(t *testing.T) {
	t.Parallel()
	one := registry.Outcome{Change: registry.Change{Added: []string{"a"}}}
	calls, log := runReleaser(t, 2, func(r *releaser, open func()) {
		open()
		r.reloaded(one)
	})
	require.Equal(t, []string{"all a at 0", "all a at 1", "all a at 3", "all a at 33"}, calls)
	require.NotContains(t, log, "level=ERROR")

	calls, log = runReleaser(t, maxAttempts, func(r *releaser, open func()) {
		open()
		r.reloaded(one)
	})
	require.Len(t, calls, maxAttempts+1, "all attempts plus the second pass")
	require.Equal(t, 1, strings.Count(log, "level=ERROR"))
	require.Contains(t, log, "found=2 told=1")
	require.Contains(t, log, "recheck within an hour")
}

func TestReleaser_StopsOnCancel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := &fakeReleaseClient{start: time.Now()}
		r := newReleaser(slog.New(slog.DiscardHandler))
		r.open(ctx, w)
		r.reloaded(changed)
		synctest.Wait()
		cancel()
		r.work.Wait()
		require.Len(t, w.calls, 3)
		require.Zero(t, time.Since(w.start))
	})
}

func TestReleaser_ReleasesAProviderWhoseCheckPassesAgain(t *testing.T) {
	t.Parallel()
	// Each check is a list of targets, of which those with "!" fail.
	for checks, wantReleases := range map[string]int{
		"a, a":              0,
		"!a, !a":            0,
		"a, !a":             0,
		"!a, a, a":          1,
		"!a !b, a !b, a !b": 1,
		"!cloud, a b":       1, // a check that hung
		"!a b, !cloud":      0,
		"!a, a, !a, a":      2,
	} {
		calls, _ := runReleaser(t, 0, func(r *releaser, open func()) {
			open()
			for check := range strings.SplitSeq(checks, ", ") {
				result := providercheck.Result{Provider: "cloud"}
				for target := range strings.FieldsSeq(check) {
					name, fails := strings.CutPrefix(target, "!")
					result.Targets = append(result.Targets, providers.TargetStatus{Target: name, Ready: !fails})
				}
				r.checked([]providercheck.Result{result})
			}
		})
		want := slices.Repeat([]string{"recovered cloud at 0", "recovered cloud at 30"}, wantReleases)
		require.ElementsMatch(t, want, calls, checks)
	}
}

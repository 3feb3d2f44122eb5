package drift

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// blockedFleet has one proxy, and counts its releases.
type blockedFleet struct {
	proxy    Expected
	err      error
	releases int
}

func (f *blockedFleet) Expected(context.Context, string) ([]Expected, error) {
	return []Expected{f.proxy}, nil
}

func (f *blockedFleet) Hint(_ context.Context, _ Expected, h Hint) error {
	if h.Release && f.err == nil {
		f.releases++
	}
	return f.err
}

func TestSweepDrift_ReleasesABlockedProxyOnceForEachEvidence(t *testing.T) {
	t.Parallel()
	// Each word is one sweep, and says what differs from a sweep of a blocked proxy whose instance runs.
	for sweeps, want := range map[string]int{
		"same same same":       1,
		"uncreated uncreated":  1,
		"same retrying same":   1,
		"same timeout same":    1,
		"same refused same":    2,
		"same running same":    2,
		"same lost lost":       2,
		"same stopped stopped": 2,
		"same edited edited":   2,
		"same again again":     2,
		"refused refused":      0,
		"retrying running":     0,
		"plan":                 0,
		"plan same":            1,
		"unsignalled same":     1,
	} {
		fleet := &blockedFleet{}
		acts := &Activities{Fleet: fleet}
		for sweep := range strings.FieldsSeq(sweeps) {
			backend := activitytest.Backend(1)
			acts.Instances = activitytest.Instances(backend, func() {})
			fleet.arrange(sweep, backend)
			_, err := activitytest.Run[DriftReport](t, acts.SweepDrift, Input{Provider: "lab", Plan: sweep == "plan"})
			require.Equal(t, sweep == "refused" || sweep == "timeout", err != nil, sweeps)
		}
		require.Equal(t, want, fleet.releases, sweeps)
	}
}

func (f *blockedFleet) arrange(sweep string, backend *fake.Faults) {
	f.proxy = Expected{Name: "p0", UID: "uid-0", ID: fake.ID("p0"), NotRunning: true, AwaitsConfig: true}
	f.err = nil
	switch sweep {
	case "uncreated":
		f.proxy.ID = ""
	case "retrying", "running":
		f.proxy.AwaitsConfig = false
		f.proxy.NotRunning = sweep == "retrying"
	case "edited":
		f.proxy.Generation++
	case "again":
		f.proxy.LastWorked = activitytest.CreatedAt
	case "lost":
		backend.Lose(f.proxy.ID)
	case "stopped":
		backend.SetState(f.proxy.ID, providers.StateStopped)
	case "refused":
		backend.Before(providers.OpList, fake.FailingWith(providers.ErrPermanent, "401"))
	case "timeout":
		backend.Before(providers.OpList, fake.FailingWith(providers.ErrTransient, "timeout"))
	case "unsignalled":
		f.err = errors.New("unavailable")
	}
}

func TestReleaseReason_ClaimsOnlyWhatTheListingShows(t *testing.T) {
	t.Parallel()
	all := func(string) bool { return true }
	require.Empty(t, releaseReason(Expected{ID: "a"}, providers.Inventory{}, all))
	require.Contains(t, releaseReason(Expected{}, providers.Inventory{}, all), "answered a listing")
	listing := providers.Inventory{Instances: []providers.Instance{{ID: "a", IP: "192.0.2.1", State: "Running"}}}
	require.Contains(t, releaseReason(Expected{ID: "a"}, listing, all), "listed the instance")
}

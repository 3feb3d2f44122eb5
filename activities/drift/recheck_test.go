package drift_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdktest "go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

const (
	recheckIP      = "192.0.2.1"
	recheckFleet   = 120
	sweepInterval  = 2 * time.Minute
	attemptTimeout = 2 * time.Minute
)

// rechecked is a fleet of running proxies that counts the hints to each.
type rechecked struct {
	t       *testing.T
	backend *fake.Faults
	acts    *drift.Activities
	hints   map[string]int
	onHint  func(context.Context) error
}

func newRechecked(t *testing.T) *rechecked {
	t.Helper()
	r := &rechecked{t: t, backend: activitytest.Backend(recheckFleet), hints: map[string]int{}}
	r.onHint = func(context.Context) error { return nil }
	for _, i := range r.backend.Instances() {
		i.IP = recheckIP // without one, the fake lists it as provisioning
		r.backend.Plant(i)
	}
	r.acts = &drift.Activities{Instances: activitytest.Instances(r.backend, func() {}), Fleet: r, Recheck: time.Hour}
	return r
}

func (r *rechecked) Expected(context.Context, string) (all []drift.Expected, _ error) {
	for i := range recheckFleet {
		name := fmt.Sprintf("p%d", i)
		all = append(all, drift.Expected{Name: name, ID: fake.ID(name), UID: fmt.Sprintf("uid-%d", i), IP: recheckIP})
	}
	return append(all, drift.Expected{Name: "pending", UID: "uid-pending", NotRunning: true}), nil
}

func (r *rechecked) Hint(ctx context.Context, e drift.Expected, _ drift.Hint) error {
	if err := cmp.Or(ctx.Err(), r.onHint(ctx)); err != nil {
		return err
	}
	r.hints[e.Name]++
	return nil
}

// sweepFor sweeps at every sweepInterval for d, after a first sweep that it does not count. It
// returns the most proxies that one sweep hinted.
func (r *rechecked) sweepFor(d time.Duration, in drift.Input) (most int) {
	ticks := time.NewTicker(sweepInterval)
	defer ticks.Stop()
	in.Provider = "fake"
	for i := range d/sweepInterval + 1 {
		before := len(r.hints)
		env := new(sdktest.WorkflowTestSuite).NewTestActivityEnvironment()
		attempt, cancel := context.WithTimeout(r.t.Context(), attemptTimeout)
		env.SetWorkerOptions(worker.Options{BackgroundActivityContext: attempt})
		env.RegisterActivity(r.acts.SweepDrift)
		_, _ = env.ExecuteActivity(r.acts.SweepDrift, in) // most cases break the listing
		cancel()
		most = max(most, len(r.hints)-before)
		if i == 0 {
			clear(r.hints)
		}
		<-ticks.C
	}
	return most
}

func (r *rechecked) requireOneHintEach() {
	r.t.Helper()
	require.Len(r.t, r.hints, recheckFleet)
	for name, n := range r.hints {
		require.Equal(r.t, 1, n, name)
	}
}

// alteredListing changes a backend's inventory.
type alteredListing struct {
	*fake.Faults
	alter func(*providers.Inventory)
}

func (p alteredListing) Inventory(ctx context.Context) (providers.Inventory, error) {
	all, err := p.Faults.Inventory(ctx)
	p.alter(&all)
	return all, err
}

func (r *rechecked) alterListing(alter func(*providers.Inventory)) {
	r.acts.Instances = activitytest.Instances(alteredListing{r.backend, alter}, func() {})
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestDrift_RechecksEachProxyHourlyWhileListingsSayNothing(t *testing.T) {
	t.Parallel()
	for name, blind := range map[string]func(*rechecked){
		"listing fails": func(r *rechecked) { r.backend.Before(providers.OpList, fake.Failing(providers.ErrPermanent)) },
		"listing hangs": func(r *rechecked) { r.backend.Before(providers.OpList, hang) },
		"location omitted": func(r *rechecked) {
			r.alterListing(func(all *providers.Inventory) { *all = providers.Inventory{Omitted: []string{"mem"}} })
		},
		"listing without states": func(r *rechecked) {
			r.alterListing(func(all *providers.Inventory) {
				for i := range all.Instances {
					all.Instances[i].State = ""
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newRechecked(t)
				blind(r)
				require.Less(t, r.sweepFor(time.Hour, drift.Input{}), recheckFleet/4, "the reads are spread out")
				r.requireOneHintEach()
			})
		})
	}
}

func TestDrift_RechecksOnlyWhatTheListingOmits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRechecked(t)
		r.alterListing(func(all *providers.Inventory) {
			all.Omitted = []string{fake.ID("p7")}
			all.Instances = slices.DeleteFunc(all.Instances, func(i providers.Instance) bool { return i.UID == "uid-7" })
		})
		r.sweepFor(time.Hour, drift.Input{})
		require.Equal(t, map[string]int{"p7": 1}, r.hints)
	})
}

func TestDrift_DryRunRechecksNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRechecked(t)
		r.backend.Break(providers.ErrPermanent)
		r.sweepFor(time.Hour, drift.Input{Plan: true})
		require.Empty(t, r.hints)
	})
}

func TestDrift_RecheckCatchesUpAfterTemporalHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRechecked(t)
		r.backend.Break(providers.ErrPermanent)
		start := time.Now()
		r.onHint = func(ctx context.Context) error {
			if elapsed := time.Since(start); elapsed > 10*time.Minute && elapsed < 40*time.Minute {
				return hang(ctx)
			}
			return nil
		}
		r.sweepFor(time.Hour, drift.Input{})
		r.requireOneHintEach()
	})
}

func TestDrift_RecheckGoesOnAfterARejectedHint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRechecked(t)
		r.backend.Break(providers.ErrPermanent)
		attempts := 0
		r.onHint = func(context.Context) error {
			if attempts++; attempts == recheckFleet/2 {
				return errors.New("rejected")
			}
			return nil
		}
		r.sweepFor(time.Hour, drift.Input{})
		require.Len(t, r.hints, recheckFleet-1)
	})
}

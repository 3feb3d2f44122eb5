package cli

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// drainFleet removes deleted proxies, unless they are stuck.
type drainFleet struct {
	*fakeFleet
	stuckNames []string
	late       *v1.Proxy // appears only after the backends have been listed
	mu         sync.Mutex
}

func (d *drainFleet) Delete(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fakeFleet.Delete(ctx, namespace, name, reason, r)
}

func (d *drainFleet) WaitGone(ctx context.Context, _, name string) error {
	if slices.Contains(d.stuckNames, name) {
		<-ctx.Done()
		return ctx.Err()
	}
	d.proxies = slices.DeleteFunc(d.proxies, func(p v1.Proxy) bool { return p.Metadata.Name == name })
	return nil
}

func (d *drainFleet) RunSweep(ctx context.Context, s schedules.Schedule, input, result any) error {
	if d.late != nil {
		d.proxies, d.late = append(d.proxies, *d.late), nil
	}
	return d.fakeFleet.RunSweep(ctx, s, input, result)
}

// listing returns fakeSweeps that report one backend listing, modified by change.
func listing(change func(*gc.Sweep)) *fakeSweeps {
	s := gc.Sweep{SweepReport: gcact.SweepReport{Provider: "gcp"}}
	change(&s)
	return &fakeSweeps{result: gc.Result{Sweeps: []gc.Sweep{s}}}
}

func nothingListed() *fakeSweeps { return listing(func(*gc.Sweep) {}) }

func newDrainFleet(s *fakeSweeps) *drainFleet {
	f := fleetOfThree()
	f.Sweeps = s
	for i := range f.proxies {
		f.proxies[i].Metadata.UID = "uid-" + f.proxies[i].Metadata.Name
	}
	return &drainFleet{fakeFleet: f}
}

func TestDrain_IsDryRunWithoutYes(t *testing.T) {
	t.Parallel()
	f := newDrainFleet(nothingListed())
	out, errOut, code := run(t.Context(), f, "", "drain", "--all")
	require.Equal(t, 1, code)
	require.Contains(t, errOut, "pass --yes to delete these 3 proxies")
	require.Contains(t, out, "NAMESPACE")
	for _, p := range f.proxies {
		require.Contains(t, out, p.Metadata.Name)
	}
	require.Empty(t, f.calls)
	require.Len(t, f.proxies, 3)
}

func TestDrain_DeletesAndVerifiesBackend(t *testing.T) {
	t.Parallel()
	f := newDrainFleet(nothingListed())
	out, errOut, code := run(t.Context(), f, "", "drain", "--all", "--yes", "--reason", "moving")
	require.Zero(t, code, errOut)
	require.Equal(t, "nothing is left\n", out)
	require.Empty(t, f.proxies)
	require.Len(t, f.calls, 3, "one request per proxy")
	for _, call := range f.calls {
		require.Contains(t, call, "because moving")
	}
	sweeps := f.Sweeps.(*fakeSweeps)
	require.Equal(t, []string{`run orphan-gc/drain {"plan":true,"everything":true}`}, sweeps.calls)
}

func TestDrain_IgnoresOtherProviders(t *testing.T) {
	t.Parallel()
	f := newDrainFleet(nothingListed())
	targets, others := 0, 0
	for _, p := range f.proxies {
		if p.Spec.Provider == "gcp" {
			targets++
		} else {
			others++
		}
	}
	require.Positive(t, targets)
	require.Positive(t, others)
	_, errOut, code := run(t.Context(), f, "", "drain", "--provider", "gcp", "--yes")
	require.Zero(t, code, errOut)
	require.Len(t, f.calls, targets)
	require.Len(t, f.proxies, others)
	require.Equal(t, []string{`run orphan-gc/drain {"providers":["gcp"],"plan":true,"everything":true}`},
		f.Sweeps.(*fakeSweeps).calls)
}

func TestDrain_ListsLeftoversOnTimeout(t *testing.T) {
	t.Parallel()
	left := gcact.Finding{ID: "zone-a/x", Kind: "instance", Owner: "default/x", Reason: "Young"}
	for name, tc := range map[string]struct {
		fleet *drainFleet
		want  string
	}{
		"an instance": {newDrainFleet(listing(func(s *gc.Sweep) {
			s.Listed, s.TooNew, s.Findings = 1, 1, []gcact.Finding{left}
		})), "zone-a/x"},
		"count without findings": {newDrainFleet(listing(func(s *gc.Sweep) { s.Listed = 1 })), "gcp       1"},
		"partial listing":        {newDrainFleet(listing(func(s *gc.Sweep) { s.Omitted = []string{"zone-b"} })), "zone-b"},
		"unreachable backend": {
			newDrainFleet(listing(func(s *gc.Sweep) { s.Fault = &providererr.Fault{Text: "no route"} })),
			"gcp was skipped: no route",
		},
		"no worker": {
			newDrainFleet(&fakeSweeps{result: gc.Result{}, err: errors.New("no worker")}), "no worker",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, errOut, code := run(t.Context(), tc.fleet, "", "drain", "--all", "--yes", "--timeout", "3s")
			require.Equal(t, exitTimeout, code)
			require.Contains(t, out, tc.want)
			require.Contains(t, errOut, "resources remain")
		})
	}
}

func TestDrain_ReportsStuckProxy(t *testing.T) {
	t.Parallel()
	f := newDrainFleet(nothingListed())
	stuck := f.proxies[1].Metadata.Name
	f.stuckNames = []string{stuck}
	out, _, code := run(t.Context(), f, "", "drain", "--all", "--yes", "--timeout", "3s", "-o", "json")
	require.Equal(t, exitTimeout, code)
	var left struct{ Proxies []v1.Proxy }
	require.NoError(t, json.Unmarshal([]byte(out), &left))
	require.True(t, slices.ContainsFunc(left.Proxies, func(p v1.Proxy) bool { return p.Metadata.Name == stuck }))
	require.NotContains(t, out, "hunter2", "user-data is not shown")
	require.Empty(t, f.Sweeps.(*fakeSweeps).calls, "backends are listed only after the proxies are gone")
}

func TestDrain_DeletesLateProxy(t *testing.T) {
	t.Parallel()
	f := newDrainFleet(nothingListed())
	f.late = &v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: "late", UID: "late"}, Spec: v1.ProxySpec{Provider: "gcp"},
	}
	_, errOut, code := run(t.Context(), f, "", "drain", "--all", "--yes")
	require.Zero(t, code, errOut)
	require.Contains(t, f.calls, "delete default/late because egressfleet drain")
	require.Empty(t, f.proxies)
}

func TestDrain_RejectsInvalidFlags(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		"", "--all --provider gcp", "--provider NoLabel", "--all --timeout 0s", "--all x",
		"--all --reason " + strings.Repeat("x", 2000),
	} {
		f := newDrainFleet(nothingListed())
		_, errOut, code := run(t.Context(), f, "", append([]string{"drain", "--yes"}, strings.Fields(args)...)...)
		require.Equal(t, 2, code, args)
		require.NotEmpty(t, errOut)
		require.Empty(t, f.calls)
	}
}

package gc_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// duplicatedProxy is a live proxy with two instances.
type duplicatedProxy struct {
	activitytest.Owners
	used, extra providers.Instance
	owner       ownership.State
	recheck     func(*ownership.State) // changes the owner after both instances were examined
	calls       atomic.Int32
}

func (d *duplicatedProxy) Owner(context.Context, string, string) (ownership.State, error) {
	state := d.owner
	if d.calls.Add(1) > 2 && d.recheck != nil {
		d.recheck(&state)
	}
	return state, d.Err
}

func newDuplicatedProxy() *duplicatedProxy {
	d := &duplicatedProxy{used: activitytest.Backend(1).Instances()[0]}
	d.Open = map[string]bool{"uid-0": true}
	d.used.State, d.used.IP = providers.StateRunning, "127.0.0.1"
	d.extra = d.used
	d.extra.ID, d.extra.CreatedAt = fake.ID("extra"), yesterday()
	d.owner = ownership.State{Found: true, Running: true, UID: "uid-0", Provider: "lab", InstanceID: d.used.ID}
	return d
}

func TestGC_CollectsOnlyProvenDuplicates(t *testing.T) {
	t.Parallel()
	type state = ownership.State
	for name, tc := range map[string]struct {
		change             func(*duplicatedProxy)
		deleted, uncertain int
	}{
		"settled owner":         {func(*duplicatedProxy) {}, 1, 0},
		"owner not yet listed":  {func(d *duplicatedProxy) { d.Open = nil }, 1, 0},
		"young":                 {func(d *duplicatedProxy) { d.extra.CreatedAt = time.Now() }, 0, 0},
		"used one is foreign":   {func(d *duplicatedProxy) { d.used.Installation = "other" }, 0, 0},
		"owner is creating":     {func(d *duplicatedProxy) { d.owner.InstanceID = "" }, 0, 2},
		"used one is unlisted":  {func(d *duplicatedProxy) { d.owner.InstanceID = "third" }, 0, 2},
		"used one is stopped":   {func(d *duplicatedProxy) { d.used.State = providers.StateStopped }, 0, 1},
		"another provider":      {func(d *duplicatedProxy) { d.owner.Provider = "alias" }, 0, 1},
		"one instance, two IDs": {func(d *duplicatedProxy) { d.extra.CreatedAt = d.used.CreatedAt }, 0, 1},
		"owner lookup fails":    {func(d *duplicatedProxy) { d.Err = errors.New("unavailable") }, 0, 2},
		"listed owner missing":  {func(d *duplicatedProxy) { d.owner = state{} }, 0, 0},
		"recheck: replacing":    {func(d *duplicatedProxy) { d.recheck = func(s *state) { s.InstanceID = "" } }, 0, 0},
		"recheck: now in use": {
			func(d *duplicatedProxy) { d.recheck = func(s *state) { s.InstanceID = d.extra.ID } }, 0, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, backend := newDuplicatedProxy(), activitytest.Backend(0)
			tc.change(d)
			backend.Plant(d.used)
			backend.Plant(d.extra)
			report, err := runSweep(t, &gc.Activities{Instances: activitytest.Instances(backend, func() {}), Owners: d},
				gc.Input{Force: true, Unproven: true})
			require.NoError(t, err)
			require.Equal(t, tc.deleted, backend.Calls(providers.OpDelete))
			require.Equal(t, tc.uncertain, report.Uncertain)
			if tc.deleted > 0 {
				require.Equal(t, gc.ReasonDuplicate, report.Findings[0].Reason)
				require.Len(t, backend.Instances(), 1)
				require.Equal(t, d.used.ID, backend.Instances()[0].ID)
			}
		})
	}
}

// fixedListing is a backend with a canned inventory.
type fixedListing struct {
	*fake.Faults
	all providers.Inventory
}

func (f fixedListing) Inventory(context.Context) (providers.Inventory, error) { return f.all, nil }

func TestGC_KeepsResourcesThatDuplicatedProxyMayNeed(t *testing.T) {
	t.Parallel()
	d := newDuplicatedProxy()
	deleting, young := d.used, d.extra
	deleting.Deleting, young.CreatedAt = true, time.Now()
	volume := providers.Leftover{
		ID: fake.ID("disk"), Kind: "volume", UID: d.used.UID, Installation: d.used.Installation, Owner: d.used.Owner,
	}
	for name, all := range map[string]providers.Inventory{
		"deleting": {Instances: []providers.Instance{deleting, d.extra}},
		"leftover": {Instances: []providers.Instance{d.used, young}, Leftovers: []providers.Leftover{volume}},
	} {
		acts := &gc.Activities{
			Instances: activitytest.Instances(fixedListing{activitytest.Backend(0), all}, func() {}), Owners: d,
		}
		report, err := runSweep(t, acts, gc.Input{})
		require.NoError(t, err)
		require.Zero(t, report.Orphans, name)
	}
}

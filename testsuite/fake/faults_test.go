package fake_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestBefore_SkipsBackendOnError(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	f.Before(providers.OpCreate, fake.FailingWith(providers.ErrPermanent, "no such zone"))
	_, err := f.Create(t.Context(), request("a"))
	want := &providers.Error{}
	require.ErrorAs(t, err, &want)
	require.Equal(t, "f: create mem/a: Permanent: no such zone", want.Error())
	require.Empty(t, f.Instances())
}

func TestAfter_LosesOnlyResponse(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	f.After(providers.OpCreate, fake.Once(providers.ErrTransient))
	_, err := f.Create(t.Context(), request("a"))
	require.ErrorIs(t, err, providers.ErrTransient)
	require.Len(t, f.Instances(), 1)
	create(t, f, request("a"))
	require.Equal(t, 2, f.Calls(providers.OpCreate))
}

func TestBreak_FailsEveryCallUntilHeal(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	calls := []struct {
		name string
		call func() error
	}{
		{"create", func() error { _, err := f.Create(t.Context(), request("a")); return err }},
		{"get", func() error { _, err := f.Get(t.Context(), fake.ID("a")); return err }},
		{"list", func() error { _, err := f.ListByTag(t.Context()); return err }},
		{"inventory", func() error { _, err := f.Inventory(t.Context()); return err }},
		{"delete", func() error { return f.Delete(t.Context(), fake.ID("a")) }},
	}
	f.Break(providers.ErrQuotaExceeded)
	for _, c := range calls {
		err := c.call()
		require.ErrorIs(t, err, providers.ErrQuotaExceeded, c.name)
		require.Equal(t, c.name == "create", providers.IsCreateFailed(err), c.name)
	}
	f.Heal()
	for _, c := range calls {
		require.NoError(t, c.call(), c.name)
	}
	require.Equal(t, 4, f.Calls(providers.OpList), "the inventory counts as a list")
}

func TestHanging_ReturnsOnCancel(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	f.Before(providers.OpGet, fake.Hanging)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { _, err := f.Get(ctx, fake.ID("a")); done <- err }()
	cancel()
	err := <-done
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorIs(t, err, context.Canceled)
}

func TestHook_MayReturnUnclassifiedError(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	raw := errors.New("socket hang up")
	f.Before(providers.OpGet, func(context.Context) error { return raw })
	_, err := f.Get(t.Context(), fake.ID("a"))
	require.Equal(t, raw, err)
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
}

// Simulates a single false NotFound (kubernetes-sigs/cluster-api-provider-aws#2915).
func TestNextErr_ReturnsErrorsInOrder(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	id := create(t, f, request("a"))
	f.NextErr(providers.OpGet, providers.ErrNotFound, nil, fake.FailingWith(providers.ErrPermanent, "no")(t.Context()))
	classes := []providers.Class{}
	for range 4 {
		_, err := f.Get(t.Context(), id)
		classes = append(classes, providers.ClassOf(err))
	}
	require.Equal(t, []providers.Class{providers.ErrNotFound, "", providers.ErrPermanent, ""}, classes)
	f.NextErr(providers.OpGet, providers.ErrNotFound)
	f.Heal()
	_, err := f.Get(t.Context(), id)
	require.NoError(t, err)
}

func TestRecorded_IncludesOutcomes(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	req := request("a")
	req.Attempt = 3
	id := create(t, f, req)
	f.Before(providers.OpDelete, fake.Panicking("a bug"))
	require.PanicsWithValue(t, "a bug", func() { _ = f.Delete(t.Context(), id) })
	f.NextErr(providers.OpList, providers.ErrTransient)
	_, err := f.ListByTag(t.Context())
	require.Error(t, err)
	require.Equal(t, []fake.Call{
		{Op: providers.OpCreate, ID: id, Attempt: 3},
		{Op: providers.OpDelete, ID: id, Panicked: true},
		{Op: providers.OpList, Class: providers.ErrTransient, Err: err},
	}, f.Recorded())
}

func TestGate_BlocksUntilOpen(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	gate := fake.NewGate()
	f.Before(providers.OpCreate, gate.Wait)
	done := make(chan error)
	go func() { _, err := f.Create(t.Context(), request("a")); done <- err }()
	<-gate.Arrived()
	require.Empty(t, f.Instances(), "the call must block at the gate")
	gate.Open()
	require.NoError(t, <-done)
	create(t, f, request("b"))

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, fake.NewGate().Wait(ctx), context.Canceled)
}

func TestDelayed_UsesGivenClock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := fake.WithFaults(fake.New("f"))
		f.Before(providers.OpCreate, fake.Delayed(time.Hour, time.After))
		start := time.Now()
		create(t, f, request("a"))
		require.Equal(t, time.Hour, time.Since(start))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := f.Create(ctx, request("b"))
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// Simulates lagging reads (gardener/machine-controller-manager-provider-aws#54).
func TestHideNew_LastsForGivenReads(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	f.HideNew(2)
	req := request("a")
	for range 2 { // a recreated instance is hidden again
		id := create(t, f, req)
		require.Equal(t, id, create(t, f, req), "a retry must return the same ID")
		_, err := f.Get(t.Context(), id)
		require.ErrorIs(t, err, providers.ErrNotFound)
		listed, err := f.ListByTag(t.Context())
		require.NoError(t, err)
		require.Empty(t, listed)
		_, err = f.Get(t.Context(), id)
		require.NoError(t, err)
		require.NoError(t, f.Delete(t.Context(), id))
	}
}

// Simulates a list that omits existing instances (scrapoxy/scrapoxy#46).
func TestPartialList_OmitsSilently(t *testing.T) {
	t.Parallel()
	f := fake.WithFaults(fake.New("f"))
	omitted, visible := create(t, f, request("a")), create(t, f, request("b"))
	f.PartialList(omitted)
	listed, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, listed, 1)
	require.Equal(t, visible, listed[0].ID)
	inventory, err := f.Inventory(t.Context())
	require.NoError(t, err)
	require.Len(t, inventory.Instances, 1)
	require.Empty(t, inventory.Omitted)
	f.Heal()
	listed, err = f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, listed, 2)
}

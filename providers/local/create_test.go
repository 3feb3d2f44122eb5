package local_test

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestCreate_RejectsInvalidRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	mark := map[string]string{providers.MarkUID: "x"}
	for name, c := range map[string]struct {
		mutate   func(*providers.CreateRequest)
		wantText []string
	}{
		"invalid name":      {func(r *providers.CreateRequest) { r.Name = "../x" }, []string{"name", "../x"}},
		"a name with a dot": {func(r *providers.CreateRequest) { r.Name = "a.b" }, []string{"name", "a.b"}},
		"no UID":            {func(r *providers.CreateRequest) { r.UID = "" }, []string{"uid"}},
		"port 0":            {func(r *providers.CreateRequest) { r.Port = 0 }, []string{"spec.port", "0"}},
		"port too large":    {func(r *providers.CreateRequest) { r.Port = 65536 }, []string{"spec.port", "65536"}},
		"reserved label": {
			func(r *providers.CreateRequest) { r.Labels = mark }, []string{"labels", providers.MarkUID},
		},
	} {
		t.Run(name, func(t *testing.T) {
			req := request("refused")
			c.mutate(&req)
			_, err := f.Create(t.Context(), req)
			require.ErrorIs(t, err, providers.ErrPermanent)
			for _, text := range c.wantText {
				require.ErrorContains(t, err, text)
			}
			require.NoDirExists(t, f.root(), "an invalid request must create no files")
		})
	}
}

func TestCreate_AssignsDistinctAddresses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	one, two := f.createRunning("one"), f.createRunning("two")
	require.NotEqual(t, one.IP, two.IP)
	for _, i := range []providers.Instance{one, two} {
		require.Equal(t, i.IP, i.EgressIP)
		c, err := net.Dial("tcp", net.JoinHostPort(i.IP, "3128"))
		require.NoError(t, err)
		require.NoError(t, c.Close())
	}
}

func TestCreate_SingleAddressAllowsEachPortOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t, withSingleAddress)
	shared := reservePort()
	first, second, third := request("first"), request("second"), request("third")
	first.Port, second.Port, third.Port = shared, reservePort(), shared

	id := f.create(first)
	require.Equal(t, "127.0.0.1", f.get(id).IP)
	require.Equal(t, "127.0.0.1", f.get(f.create(second)).IP)

	_, err := f.Create(t.Context(), third)
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "127.0.0.1 port "+strconv.Itoa(shared))
	require.NotContains(t, f.instanceDirs(), third.Name, "a failed Create must clean up")

	require.NoError(t, f.Delete(t.Context(), id))
	f.create(third)
}

func TestCreate_PortInUseIsQuotaError(t *testing.T) {
	t.Parallel()
	f := newFixture(t, withSingleAddress)
	other, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = other.Close() }()
	req := request("u")
	req.Port = other.Addr().(*net.TCPAddr).Port
	_, err = f.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "port "+strconv.Itoa(req.Port))
}

func TestCreate_FullRangeIsQuotaError(t *testing.T) {
	t.Parallel()
	prefix := reserveRange()
	f := newFixture(t, withRange(prefix+".0/30"))
	one, two := f.createRunning("one"), f.createRunning("two")
	require.ElementsMatch(t, []string{prefix + ".1", prefix + ".2"}, []string{one.IP, two.IP})

	other := request("three")
	other.Port = 3129 // an instance reserves its address for all ports
	_, err := f.Create(t.Context(), other)
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, prefix+".0/30")

	require.NoError(t, f.Delete(t.Context(), one.ID))
	require.Equal(t, one.IP, f.get(f.create(other)).IP)
}

func TestCreate_SkipsBusyAddress(t *testing.T) {
	t.Parallel()
	prefix := reserveRange()
	f := newFixture(t, withRange(prefix+".0/30"))
	busy, err := net.Listen("tcp", prefix+".1:3128")
	require.NoError(t, err)
	defer func() { _ = busy.Close() }()
	require.Equal(t, prefix+".2", f.createRunning("one").IP)
	_, err = f.Create(t.Context(), request("two"))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
}

func TestCreate_ReusesPreviousAddress(t *testing.T) {
	t.Parallel()
	f := newFixture(t, withRange(reserveRange()+".0/24"))
	first := f.createRunning("u")
	require.NoError(t, f.Delete(t.Context(), first.ID))
	require.Equal(t, first.IP, f.createRunning("u").IP)
}

func TestCreate_Concurrent(t *testing.T) {
	t.Parallel()
	const count = 50
	f := newFixture(t)
	var wg sync.WaitGroup
	for i := range count {
		wg.Go(func() {
			if _, err := f.Create(t.Context(), request(strconv.Itoa(i))); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	listed, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, listed, count)
	addresses := map[string]bool{}
	for _, i := range listed {
		require.Equal(t, providers.StateRunning, i.State)
		addresses[i.IP] = true
	}
	require.Len(t, addresses, count)
	require.Len(t, f.processes(), count)
}

// The ports differ, so bind cannot detect a conflict and only the records prevent one.
func TestCreate_ConcurrentWorkersGetDistinctAddresses(t *testing.T) {
	t.Parallel()
	const count = 14
	f := newFixture(t, withRange(reserveRange()+".0/28"))
	var wg sync.WaitGroup
	for i := range count {
		p := f.reopen() // simulates a separate worker
		wg.Go(func() {
			req := request(strconv.Itoa(i))
			req.Port += i
			if _, err := p.Create(t.Context(), req); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	addresses := map[string]bool{}
	for _, i := range f.inventory().Instances {
		addresses[i.IP] = true
	}
	require.Len(t, addresses, count)
}

func TestCreate_ConcurrentCallsStartOneProcess(t *testing.T) {
	t.Parallel()
	const count = 20
	f := newFixture(t)
	var wg sync.WaitGroup
	for range count {
		p := f.reopen() // simulates a separate worker
		wg.Go(func() {
			if _, err := p.Create(t.Context(), request("u")); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	require.Len(t, f.processes(), 1)
	require.Len(t, f.instanceDirs(), 1)
}

func TestProvider_ConcurrentOperationsOnOneName(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	ctx := t.Context()
	id := "local/" + request("u").Name
	f.create(request("u")) // creates the root directory
	allowed := func(err error, classes ...providers.Class) {
		for _, c := range append(classes, "") {
			if providers.ClassOf(err) == c {
				return
			}
		}
		t.Error(err)
	}
	var wg sync.WaitGroup
	for range 5 {
		wg.Go(func() { _, err := f.Create(ctx, request("u")); allowed(err) })
		wg.Go(func() { allowed(f.Delete(ctx, id)) })
		wg.Go(func() { _, err := f.Get(ctx, id); allowed(err, providers.ErrNotFound) })
		wg.Go(func() { _, err := f.ListByTag(ctx); allowed(err) })
	}
	wg.Wait()
	require.NoError(t, f.Delete(ctx, id))
	require.Empty(t, f.processes())
	require.Empty(t, f.instanceDirs())
}

func TestCreate_WritesMarksToRecord(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request("u")
	req.Placement = providers.Placement{Zone: "z", Region: "r", MachineType: "m", Image: "i"}
	f.create(req)
	rec := f.readRecord(req.Name)
	marks := rec["marks"].(map[string]any)
	require.Equal(t, map[string]any{
		"proxy-operator-managed": "true", "proxy-operator-uid": "u", "proxy-operator-installation": installation,
		"proxy-operator-owner": "default/u", "proxy-operator-spec": `{"port":3128}`,
	}, marks)
	require.Equal(t, map[string]any{"team": "crawlers"}, rec["labels"])
	require.Equal(t, map[string]any{"zone": "z", "region": "r", "machineType": "m", "image": "i"}, rec["placement"])
	require.ElementsMatch(t, []string{
		"version", "name", "marks", "labels", "placement", "address", "port", "attempt", "createdAt", "startingAt",
	}, slices.Collect(maps.Keys(rec)))
}

package remote_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/remote"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// fixture is a fake provider behind a socket. Unwrap exposes the fake to the suite's hooks.
type fixture struct {
	*remote.Provider
	backend *fake.Faults
}

func (f fixture) Unwrap() providers.Provider { return f.backend }

func newFixture(t *testing.T) fixture {
	t.Helper()
	dir, err := os.MkdirTemp("", "remote-") //nolint:usetesting // the path of a socket has to be short
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, "s")
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	require.NoError(t, err)
	backend := fake.WithFaults(fake.New("lab"))
	server := &http.Server{Handler: remote.Handler(backend), ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return fixture{remote.New("lab", socket), backend}
}

func TestProvider_Conformance(t *testing.T) {
	t.Parallel()
	find := func(t *testing.T, p providers.Provider) *fake.Faults {
		f, ok := providers.As[*fake.Faults](p)
		require.True(t, ok)
		return f
	}
	providertest.Suite{
		Name: "lab", Installation: fake.DefaultInstallation, Inventory: true, Poll: time.Millisecond,
		PromptWithin: time.Minute,
		New:          func(t *testing.T) providers.Provider { return newFixture(t) },
		Lab: providertest.Lab{
			Break: func(t *testing.T, p providers.Provider) func() {
				find(t, p).Break(providers.ErrTransient)
				return find(t, p).Heal
			},
			Stall: func(t *testing.T, p providers.Provider) func() { return find(t, p).Stall() },
		},
	}.Run(t)
}

func TestProvider_PreservesErrors(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	calls := map[string]func() error{
		providers.OpCreate: func() error { _, err := f.Create(t.Context(), providers.CreateRequest{Name: "a"}); return err },
		providers.OpGet:    func() error { _, err := f.Get(t.Context(), fake.ID("a")); return err },
		providers.OpDelete: func() error { return f.Delete(t.Context(), fake.ID("a")) },
		providers.OpList:   func() error { _, err := f.ListByTag(t.Context()); return err },
	}
	for op, call := range calls {
		for _, class := range providers.Classes() {
			f.backend.Before(op, fake.FailingWith(class, "no room in zone a"))
			err := call()
			e, ok := errors.AsType[*providers.Error](err)
			require.True(t, ok, err)
			require.Equal(t, class, e.Class)
			require.Equal(t, op, e.Op)
			require.Equal(t, "lab", e.Provider)
			require.ErrorContains(t, err, "no room in zone a")
		}
	}
}

func TestProvider_PreservesLateFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.backend.FailCreate(providers.ErrQuotaExceeded, "stockout")
	id, err := f.Create(t.Context(), providers.CreateRequest{Name: "a", UID: "u"})
	require.NoError(t, err)
	_, err = f.Get(t.Context(), id)
	require.True(t, providers.IsCreateFailed(err))
	require.Equal(t, providers.ErrQuotaExceeded, providers.ClassOf(err))
}

func TestProvider_PreservesForeignError(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.backend.Plant(providers.Instance{ID: fake.ID("a"), UID: "theirs", Installation: "prod"})
	_, err := f.Create(t.Context(), providers.CreateRequest{Name: "a", UID: "ours"})
	foreign, ok := errors.AsType[*providers.ForeignError](err)
	require.True(t, ok, err)
	require.Equal(t, "theirs", foreign.Found.UID)
	require.Equal(t, "ours", foreign.Wanted.UID)
}

func TestProvider_PropagatesCancellation(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	arrived, cancelled := make(chan struct{}), make(chan struct{})
	f.backend.Before(providers.OpGet, func(ctx context.Context) error {
		close(arrived)
		<-ctx.Done()
		close(cancelled)
		return ctx.Err()
	})
	ctx, cancel := context.WithCancel(t.Context())
	errc := make(chan error)
	go func() { _, err := f.Get(ctx, fake.ID("a")); errc <- err }()
	<-arrived
	cancel()
	err := <-errc
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, providers.ErrTransient)
	<-cancelled
}

func TestProvider_UnreachableBackendIsTransient(t *testing.T) {
	t.Parallel()
	p := remote.New("lab", filepath.Join(t.TempDir(), "nobody"))
	_, err := p.Get(t.Context(), fake.ID("a"))
	require.ErrorIs(t, err, providers.ErrTransient)
	require.NotErrorIs(t, err, providers.ErrNotFound)
}

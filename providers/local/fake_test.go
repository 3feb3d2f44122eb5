package local

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// faultyMachine fails listen with listenErr and runs no processes.
type faultyMachine struct {
	machine
	listenErr error
	failRange netip.Prefix // if set, listen fails only within it
	listens   []netip.AddrPort
}

func (f *faultyMachine) listen(_ context.Context, endpoint netip.AddrPort) (*os.File, error) {
	f.listens = append(f.listens, endpoint)
	if f.failRange.IsValid() && !f.failRange.Contains(endpoint.Addr()) {
		return os.Open(os.DevNull)
	}
	return nil, &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", f.listenErr)}
}

func (*faultyMachine) inspect(string) (processState, error) { return processState{}, nil }
func (*faultyMachine) stop(context.Context, string) error   { return nil }

func newFaulty(t *testing.T, listenErr error, addresses string) (*Provider, *faultyMachine) {
	t.Helper()
	p, err := New(t.Context(), "here", "test", Config{Dir: t.TempDir(), AddressRange: addresses})
	require.NoError(t, err)
	f := &faultyMachine{listenErr: listenErr}
	l := p.(*Provider)
	l.machine = f
	return l, f
}

func TestCreate_CleansUpAfterBindFailure(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err       error
		addresses string
		want      providers.Class
		wantText  string
		listens   int
	}{
		"a privileged port":     {syscall.EACCES, linuxRange, providers.ErrPermanent, "spec.port: 80", 1},
		"unavailable address":   {syscall.EADDRNOTAVAIL, linuxRange, providers.ErrPermanent, "set it to 127.0.0.1/32", 1},
		"a busy port":           {syscall.EADDRINUSE, singleAddressRange, providers.ErrQuotaExceeded, "127.0.0.1 port 80", 1},
		"busy port keeps cause": {syscall.EADDRINUSE, singleAddressRange, providers.ErrQuotaExceeded, "already in use", 1},
		"wildcard listener stops the search": {
			syscall.EADDRINUSE, linuxRange, providers.ErrQuotaExceeded,
			"tried 16, last error: listen: bind: address already in use; " +
				"check for a listener on every address (0.0.0.0:80)", 17,
		},
		"descriptor limit": {syscall.EMFILE, linuxRange, providers.ErrTransient, "too many", 1},
		"unexpected error": {syscall.EPROTO, linuxRange, providers.ErrTransient, "protocol error", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, f := newFaulty(t, c.err, c.addresses)
			_, err := p.Create(t.Context(), providers.CreateRequest{
				Name: "proxy-a", UID: "u", Installation: "test", Port: 80,
			})
			require.ErrorIs(t, err, c.want)
			require.ErrorContains(t, err, c.wantText)
			require.Len(t, f.listens, c.listens)
			names, err := p.store.names()
			require.NoError(t, err)
			require.Empty(t, names)
		})
	}
}

func TestCreate_KeepsSearchingWithoutWildcardListener(t *testing.T) {
	t.Parallel()
	p, f := newFaulty(t, syscall.EADDRINUSE, linuxRange)
	f.failRange = netip.MustParsePrefix(linuxRange)
	_, err := p.Create(t.Context(), providers.CreateRequest{Name: "proxy-a", UID: "u", Installation: "test", Port: 80})
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "tried 4096, last error: listen: bind: address already in use")
	require.NotContains(t, err.Error(), "every address")
	require.Len(t, f.listens, maxCandidates+1)
}

func TestCheck_Reasons(t *testing.T) {
	t.Parallel()
	p, _ := newFaulty(t, syscall.EACCES, linuxRange)
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"healthy":          {nil, providers.ReasonReachable},
		"timeout":          {context.DeadlineExceeded, providers.ReasonTimeout},
		"cancelled":        {context.Canceled, providers.ReasonTimeout},
		"no permission":    {&os.PathError{Op: "write", Path: "/x", Err: syscall.EACCES}, providers.ReasonForbidden},
		"a read-only disk": {&os.PathError{Op: "write", Path: "/x", Err: syscall.EROFS}, providers.ReasonForbidden},
		"missing root":     {p.store.missingRootError(), providers.ReasonUnreachable},
		"I/O error":        {syscall.EIO, providers.ReasonUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			status := p.status(c.err)
			require.Equal(t, c.want, status.Reason)
			require.Equal(t, c.err == nil, status.Ready)
			require.Equal(t, c.err != nil, status.Message != "")
		})
	}
}

package kvm

import (
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

func TestCheck_ReportsEachHost(t *testing.T) {
	t.Parallel()
	f := newFixture("a", "b")
	f.hosts["a"].fail(conn.StageHostKey, conn.HostKeyMismatch)
	statuses := f.open(t).Check(t.Context())
	require.Len(t, statuses, 2)
	require.Equal(t, "a", statuses[0].Target)
	require.Equal(t, "HostKeyMismatch", statuses[0].Reason)
	require.Contains(t, statuses[0].Message, "hostkey", "the message must name the stage")
	require.Equal(t, providers.TargetStatus{
		Target: "b", Ready: true, Reason: providers.ReasonReachable, Details: map[string]string{
			"libvirt": "9.0.0", "hypervisor": "7.2.22", "memoryAvailableMiB": "65536", "memoryTotalMiB": "65536",
			"poolFreeMiB": "51200", "poolTotalMiB": "102400",
		},
	}, statuses[1])
}

func TestCheck_Reasons(t *testing.T) {
	t.Parallel()
	failRPC := func(rpc string, err error) func(*fakeLink) {
		return func(h *fakeLink) {
			h.intercept(func(called, _ string) error {
				if called == rpc {
					return err
				}
				return nil
			})
		}
	}
	for want, c := range map[string]struct {
		inject   func(*fakeLink)
		wantText string
	}{
		"Unreachable":        {func(h *fakeLink) { h.fail(conn.StageDial, conn.Unreachable) }, "dial"},
		"SSHHandshakeFailed": {func(h *fakeLink) { h.fail(conn.StageHandshake, conn.SSHHandshakeFailed) }, "handshake"},
		"LibvirtUnreachable": {func(h *fakeLink) { h.fail(conn.StageForward, conn.LibvirtUnreachable) }, "forward"},
		"Unauthorized":       {func(h *fakeLink) { h.fail(conn.StageAuth, conn.Unauthorized) }, "auth"},
		"Timeout":            {func(h *fakeLink) { h.fail(conn.StageLibvirt, conn.Canceled) }, "libvirt"},
		"PoolNotFound":       {func(h *fakeLink) { h.pool = "another" }, "'default'"},
		"NetworkNotFound":    {func(h *fakeLink) { h.network = "another" }, "'default'"},
		"PoolFull":           {func(h *fakeLink) { h.poolFree = 1 }, "0 MiB free"},
		"MemoryFull":         {func(h *fakeLink) { h.memoryFree = 1 << 29 }, "512 MiB of memory"},
		"Forbidden": {
			failRPC("DomainSetMetadata", virError(libvirt.ErrAccessDenied, "access denied")), "access denied",
		},
		"ReadOnly": {
			failRPC("DomainSetMetadata", virError(libvirt.ErrOperationDenied, "read only access prevents it")), "is read-only",
		},
		"APIError": {failRPC("NetworkIsActive", virError(libvirt.ErrInternalError, "odd")), "odd"},
		"DomainTypeUnsupported": {
			failRPC("ConnectGetDomainCapabilities", virError(libvirt.ErrInvalidArg, "KVM is not supported on this host")),
			`"kvm"`,
		},
	} {
		f := newFixture("a")
		c.inject(f.hosts["a"])
		status := f.open(t).Check(t.Context())[0]
		require.False(t, status.Ready, want)
		require.Equal(t, want, status.Reason, status.Message)
		require.Contains(t, status.Message, c.wantText, want)
	}
}

func TestCheck_ReportsDetailsOfFullHost(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	f.hosts["a"].exhaustMemory()
	status := f.open(t).Check(t.Context())[0]
	require.Equal(t, "0", status.Details["memoryAvailableMiB"])
	require.Equal(t, "9.0.0", status.Details["libvirt"])
}

func TestCheck_FallsBackToFreeMemory(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	f.hosts["a"].intercept(func(rpc, _ string) error {
		if rpc == "NodeGetMemoryStats" || rpc == "ConnectGetDomainCapabilities" {
			return virError(libvirt.ErrNoSupport, "this function is not supported by the connection driver")
		}
		return nil
	})
	status := f.open(t).Check(t.Context())[0]
	require.True(t, status.Ready, status.Message)
	require.Equal(t, "65536", status.Details["memoryAvailableMiB"])
}

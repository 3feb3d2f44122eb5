package kvm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func (f *fakeLibvirt) calls(rpc string) (all []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, call := range f.callLog {
		if name, subject, _ := strings.Cut(call, " "); name == rpc {
			all = append(all, subject)
		}
	}
	return all
}

func TestDelete_RemovesDomainFirstAndMarksLast(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p, req := f.open(t), request("ordered")
	id, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	f.hosts["a"].callLog = nil
	require.NoError(t, p.Delete(t.Context(), id))
	deleteRPCs := []string{"DomainDestroyFlags", "DomainUndefineFlags", "StorageVolDelete"}
	var sequence []string
	for _, call := range f.hosts["a"].callLog {
		if name, _, _ := strings.Cut(call, " "); slices.Contains(deleteRPCs, name) {
			sequence = append(sequence, name)
		}
	}
	require.Equal(t, []string{
		"DomainDestroyFlags", "DomainUndefineFlags", "StorageVolDelete", "StorageVolDelete", "StorageVolDelete",
	}, sequence)
	require.True(t, strings.HasSuffix(f.hosts["a"].calls("StorageVolDelete")[2], marksSuffix))
}

func TestDelete_DropsUnsupportedUndefineFlags(t *testing.T) {
	t.Parallel()
	const known = libvirt.DomainUndefineManagedSave | libvirt.DomainUndefineSnapshotsMetadata | libvirt.DomainUndefineNvram
	for name, message := range map[string]func(flags int) string{
		"all at once": func(flags int) string {
			return fmt.Sprintf("unsupported flags (0x%x) in function qemuDomainUndefineFlags", flags&^int(known))
		},
		"one by one": func(flags int) string {
			for _, flag := range []int{int(libvirt.DomainUndefineTpm), int(libvirt.DomainUndefineCheckpointsMetadata)} {
				if flags&flag != 0 {
					return fmt.Sprintf("unsupported flags (0x%x) in function qemuDomainUndefineFlags", flag)
				}
			}
			return ""
		},
	} {
		f := newFixture("a")
		h, p, req := f.hosts["a"], f.open(t), request("older")
		id, err := p.Create(t.Context(), req)
		require.NoError(t, err)
		h.intercept(func(rpc, subject string) error {
			var domain string
			var flags int
			if rpc != "DomainUndefineFlags" {
				return nil
			}
			_, err := fmt.Sscan(subject, &domain, &flags)
			require.NoError(t, err)
			if flags&^int(known) == 0 {
				return nil
			}
			return libvirt.Error{Code: uint32(libvirt.ErrInvalidArg), Message: message(flags)}
		})
		require.NoError(t, p.Delete(t.Context(), id), name)
		calls := h.calls("DomainUndefineFlags")
		require.Equal(t, fmt.Sprint(req.Name, " ", int(known)), calls[len(calls)-1], name)
		require.Equal(t, fmt.Sprint(req.Name, " ", int(undefineAll)), calls[0], "%s: first call has all flags", name)
		require.Empty(t, f.resources(req.UID), name)
	}
}

// Retrying these errors would loop forever.
func TestDropUnsupportedFlags_IgnoresUnrelatedErrors(t *testing.T) {
	t.Parallel()
	_, retry := dropUnsupportedFlags(undefineAll,
		virError(libvirt.ErrInvalidArg, "unsupported flags (0x100000) in function f"))
	require.False(t, retry)
	_, retry = dropUnsupportedFlags(undefineAll,
		virError(libvirt.ErrOperationInvalid, "unsupported flags (0x20) in function f"))
	require.False(t, retry)
}

func TestDelete_KeepsForeignResources(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	h, p, req := f.hosts["a"], f.open(t), request("theirs")
	id := formatID("a", req.Name)
	h.putVolume(overlayName(req.Name), 1) // no marks volume
	require.NoError(t, p.Delete(t.Context(), id))
	require.NotNil(t, h.volumes[overlayName(req.Name)])

	foreign := req
	foreign.Installation = "elsewhere"
	h.addOrphanVolumes(t, foreign)
	require.NoError(t, p.Delete(t.Context(), id))
	require.NotNil(t, h.volumes[overlayName(req.Name)], "marked by another installation")

	h.defineDomain(t, foreign, func(*marks) {})
	require.ErrorIs(t, p.Delete(t.Context(), id), providers.ErrPermanent)
	require.NotNil(t, h.domains[req.Name])
}

func TestDelete_UsesPoolRecordedAtCreate(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	req := request("moved")
	id, err := f.open(t).Create(t.Context(), req)
	require.NoError(t, err)
	f.cfg.Hosts[0].Pool = "another"
	require.NoError(t, f.open(t).Delete(t.Context(), id))
	require.Empty(t, f.resources(req.UID))
}

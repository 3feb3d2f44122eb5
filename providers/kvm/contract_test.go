package kvm

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// fixtures maps each provider under test to its fixture.
type fixtures struct{ byProvider sync.Map }

func (m *fixtures) open(t *testing.T) providers.Provider {
	f := newFixture("a", "b")
	f.withImage(t, qcow2(2<<30), formatQCOW2)
	f.installImage()
	p := f.open(t)
	p.timeouts.call, p.timeouts.start, p.timeouts.transfer = callTimeout, callTimeout, callTimeout
	m.byProvider.Store(providers.Provider(p), f)
	return p
}

// callTimeout only guards against a hang.
const callTimeout = 2 * time.Minute

func (m *fixtures) get(t *testing.T, p providers.Provider) *fixture {
	t.Helper()
	f, ok := m.byProvider.Load(p)
	require.True(t, ok)
	return f.(*fixture)
}

func TestContract(t *testing.T) {
	t.Parallel()
	m := new(fixtures)
	providertest.Suite{
		New: m.open, Installation: installation, Name: providerName,
		Checker: true, Inventory: true, ListsState: true,
		Request: func(_ *testing.T, req *providers.CreateRequest) {
			req.Placement = providers.Placement{Zone: "a", MachineType: smallMachine, Image: debian}
		},
		Lab: m.hooks(), PromptWithin: callTimeout / 2,
	}.Run(t)
}

// stall blocks every host. Only the row that waits for the call timeout gets a short one,
// so that no successful call has to beat it.
func (m *fixtures) stall(t *testing.T, p providers.Provider) func() {
	t.Helper()
	release := m.get(t, p).forEachHost((*fakeLink).stall)
	if !strings.HasSuffix(t.Name(), "/StalledCallIsGivenUp") {
		return release
	}
	p.(*Provider).timeouts.call = 50 * time.Millisecond
	return func() {
		p.(*Provider).timeouts.call = callTimeout
		release()
	}
}

// hooks returns the suite's fault-injection hooks.
func (m *fixtures) hooks() providertest.Lab {
	hooks := m.backendHooks()
	hooks.Break = func(t *testing.T, p providers.Provider) func() {
		return m.get(t, p).forEachHost(func(h *fakeLink) func() { return h.fail(conn.StageDial, conn.Unreachable) })
	}
	hooks.Unprepare = func(t *testing.T, p providers.Provider) func() {
		f := m.get(t, p)
		f.removeImage()
		return f.installImage
	}
	hooks.Stall, hooks.CallWithin = m.stall, callTimeout/2
	hooks.HalfWay = func(t *testing.T, p providers.Provider) func() {
		undo := m.get(t, p).intercept(func(rpc, _ string) error {
			if rpc == rpcUpload {
				return virError(libvirt.ErrInternalError, "internal error: the stream ended")
			}
			return nil
		})
		return func() {
			undo()
			m.get(t, p).forEachHost(func(h *fakeLink) func() { h.ageVolumes(time.Hour); return nil }) // past startWindow
		}
	}
	hooks.Part = &providertest.Part{
		Name:  location("b"),
		Place: func(req *providers.CreateRequest) { req.Placement.Zone = "b" },
		Cut: func(t *testing.T, p providers.Provider) func() {
			return m.get(t, p).hosts["b"].fail(conn.StageDial, conn.Unreachable)
		},
	}
	hooks.Mount = func(t *testing.T, p providers.Provider, c providertest.Credential) {
		f := m.get(t, p)
		switch c {
		case providertest.CredentialMissing:
			f.forEachHost(func(h *fakeLink) func() { return h.fail(conn.StageFiles, conn.FileMissing) })
		case providertest.CredentialUnreadable:
			f.forEachHost(func(h *fakeLink) func() { return h.fail(conn.StageFiles, conn.FileInvalid) })
		case providertest.CredentialRotated:
			f.forEachHost(func(h *fakeLink) func() { return h.fail(conn.StageAuth, conn.Unauthorized) })()
		}
	}
	hooks.Refuse = func(t *testing.T, p providers.Provider) func() {
		return m.get(t, p).forEachHost(func(h *fakeLink) func() { return h.fail(conn.StageAuth, conn.Unauthorized) })
	}
	return hooks
}

// backendHooks returns the hooks that inspect or modify the hosts directly.
func (m *fixtures) backendHooks() providertest.Lab {
	return providertest.Lab{
		Reopen: func(t *testing.T, p providers.Provider) providers.Provider { return m.get(t, p).open(t) },
		Neighbour: func(t *testing.T, p providers.Provider, installation string) providers.Provider {
			return m.get(t, p).openFor(t, installation)
		},
		Plant: func(t *testing.T, p providers.Provider) []string {
			h, bare, foreign := m.get(t, p).hosts["a"], request("bare"), request("foreign")
			h.defineDomain(t, bare, func(meta *marks) { *meta = marks{} })
			h.defineDomain(t, foreign, func(meta *marks) { meta.Installation = "elsewhere" })
			return []string{formatID("a", bare.Name), formatID("a", foreign.Name)}
		},
		Squat: func(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
			m.get(t, p).hosts["a"].defineDomain(t, req, func(meta *marks) {
				switch missing {
				case providers.MarkManaged:
					meta.Managed = ""
				case providers.MarkUID:
					meta.UID = ""
				case providers.MarkInstallation:
					meta.Installation = ""
				}
			})
		},
		Orphan: func(t *testing.T, p providers.Provider, req providers.CreateRequest) {
			m.get(t, p).hosts["a"].addOrphanVolumes(t, req)
		},
		Leftovers: func(t *testing.T, p providers.Provider, uid string) []string { return m.get(t, p).resources(uid) },
		Delivered: func(t *testing.T, p providers.Provider, id string) []byte { return m.get(t, p).userData(t, id) },
		Backend: func(t *testing.T, p providers.Provider, onCall func(context.Context)) {
			for _, h := range m.get(t, p).hosts {
				h.linkMu.Lock()
				h.onCall = onCall
				h.linkMu.Unlock()
			}
		},
		MaxCloudInit: maxCloudInit,
		Exhaust: func(t *testing.T, p providers.Provider) func() {
			return m.get(t, p).forEachHost(func(h *fakeLink) func() { return h.exhaustMemory() })
		},
		Confuse: func(t *testing.T, p providers.Provider) func() {
			return m.get(t, p).intercept(func(_, _ string) error {
				return virError(libvirt.ErrNoStoragePool, "Storage pool not found: no storage pool with matching name 'gone'")
			})
		},
		Silence: func(t *testing.T, p providers.Provider) func() {
			return m.get(t, p).forEachHost(func(h *fakeLink) func() { return h.hideAddresses() })
		},
		Lock: func(t *testing.T, p providers.Provider, id string) func() {
			m.get(t, p).updateDomain(t, id, func(d *fakeDomain) { d.locked = true })
			return sync.OnceFunc(func() { m.get(t, p).updateDomain(t, id, func(d *fakeDomain) { d.locked = false }) })
		},
		PowerOff: func(t *testing.T, p providers.Provider, id string) {
			m.get(t, p).updateDomain(t, id, withState(libvirt.DomainShutoff, int32(libvirt.DomainShutoffDestroyed)))
		},
		Odd: func(t *testing.T, p providers.Provider, id string) { m.get(t, p).updateDomain(t, id, withState(42, 0)) },
	}
}

func (f *fakeLibvirt) exhaustMemory() (restore func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	previous := f.memoryFree
	f.memoryFree = 0
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.memoryFree = previous
	}
}

func (f *fakeLibvirt) hideAddresses() (restore func()) {
	set := func(hidden bool) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.noAddresses = hidden
	}
	set(true)
	return func() { set(false) }
}

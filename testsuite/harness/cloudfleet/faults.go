package cloudfleet

import (
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
)

// KillDoctor kills a "doctor --create" while its VM exists.
func (f *Fleet) KillDoctor() {
	f.T.Helper()
	before := len(f.Primary.Instances())
	// The doctor cannot delete its VM, however late the kill comes. Nor can the fleet delete any meanwhile.
	allowDeletes := f.Primary.Inject(gcefake.Fault{Method: "instances.delete", Hang: true})
	defer allowDeletes()
	doctor := fleettest.Start(f.T, f.Command("egressfleet", "doctor", "--create", "--yes", "--provider", "primary"))
	doctor.WaitUntil(func() bool { return len(f.Primary.Instances()) > before })
	doctor.Kill()
}

// RemoveState removes the state directory. A running "up" may be writing it again, so it is moved first.
func (f *Fleet) RemoveState() {
	f.T.Helper()
	lost := f.T.TempDir() + "/state"
	require.NoError(f.T, os.Rename(f.Path("state"), lost))
	require.NoError(f.T, os.RemoveAll(lost))
}

// switchedListener closes each connection at once while down is true.
type switchedListener struct {
	net.Listener
	down *atomic.Bool
}

func (l switchedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !l.down.Load() {
			return conn, err
		}
		_ = conn.Close()
	}
}

// VMOutage stops the proxies of a cloud's VMs, including those that are created meanwhile.
type VMOutage struct {
	port int

	mu     sync.Mutex
	active bool
	silent map[netip.Addr]net.Listener // nil if the VMs refuse connections
	only   netip.Addr                  // if valid, the other VMs work
}

// Begin makes the VMs refuse connections or, if silent, accept them and never answer.
func (o *VMOutage) Begin(silent bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.active = true
	if silent {
		o.silent = map[netip.Addr]net.Listener{}
	}
}

// Hang makes one VM silent.
func (o *VMOutage) Hang(address netip.Addr) {
	o.mu.Lock()
	o.only = address
	o.mu.Unlock()
	o.Begin(true)
}

// End makes the VMs work again.
func (o *VMOutage) End() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.active = false
	for _, l := range o.silent {
		_ = l.Close()
	}
	o.silent = nil
}

// works is the callback of guest.GCEWhere. It takes the port of a silent VM once the guest has released it.
func (o *VMOutage) works(m guest.Machine) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.only.IsValid() && m.Address != o.only {
		return true
	}
	if o.silent != nil && o.silent[m.Address] == nil {
		if l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: m.Address.AsSlice(), Port: o.port}); err == nil {
			o.silent[m.Address] = l
		}
	}
	return !o.active
}

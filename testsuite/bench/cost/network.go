package cost

import (
	"context"
	"net"
	"sync"

	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
)

// network makes in-memory instances reachable. It redirects their addresses to one working proxy
// or one hanging proxy.
type network struct {
	farm *proxyfarm.Farm

	mu   sync.Mutex
	hung map[string]bool // by address
}

func newNetwork(ctx context.Context) (*network, error) {
	s, err := proxyfarm.Open(ctx)
	return &network{farm: s, hung: map[string]bool{}}, err
}

// hang makes ip accept connections and never respond.
func (n *network) hang(ip string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hung[ip] = true
}

// probeConcurrency is low so that TLS handshakes do not time out on a busy machine, which would
// add health signals to the count. It does not affect the cost of a round.
const probeConcurrency = 40

// health returns health activities that probe through this network.
func (n *network) health() *health.Activities {
	return &health.Activities{
		Prober:   &probe.Prober{Dial: n.dial, Concurrency: probeConcurrency},
		TargetOf: func(string) probe.Target { return n.farm.Target },
	}
}

// dial connects to the probe target directly and treats any other address as an instance.
func (n *network) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if address != n.farm.Target.Address() {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		address = n.proxyAddress(host)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (n *network) proxyAddress(ip string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hung[ip] {
		return n.farm.Hanging
	}
	return n.farm.Working
}

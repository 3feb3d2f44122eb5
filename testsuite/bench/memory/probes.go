package memory

import (
	"fmt"
	"net/netip"
	"sync"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/workflows/health"
)

// openProxies starts a proxy on loopback for each instance, gives the instances those addresses, and returns the port.
func (fx *fixture) openProxies() (port int, err error) {
	if port, err = ports.Take(); err != nil {
		return 0, err
	}
	for n := range fx.size {
		address := netip.AddrPortFrom(instanceIP(n), uint16(port)) //nolint:gosec // a port
		if err := fx.farm.OpenInstance(address, func() {}); err != nil {
			return 0, err
		}
	}
	var mu sync.Mutex
	ips := map[uint64]netip.Addr{} // by serial number, which has gaps
	fx.cloud.Addresses(func(serial uint64) string {
		mu.Lock()
		defer mu.Unlock()
		if !ips[serial].IsValid() {
			ips[serial] = instanceIP(len(ips))
		}
		return ips[serial].String()
	})
	return port, nil
}

// instanceIP returns the address of the n-th instance, up to 65,535.
func instanceIP(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, 2, byte(n >> 8), byte(n)}) //nolint:gosec // the two low bytes
}

// checkPassed returns an error if probes are on and a proxy did not pass. A probe that fails before its TLS
// handshake takes less memory, and would flatter the figure.
func (fx *fixture) checkPassed(round health.Result) error {
	passed := 0
	for _, p := range round.Providers {
		passed += p.Tally.Passed
	}
	if fx.farm != nil && passed != fx.size {
		return fmt.Errorf("%d of %d proxies passed their probe: %v", passed, fx.size, round.Reasons)
	}
	return nil
}

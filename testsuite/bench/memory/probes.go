package memory

import (
	"fmt"
	"net/netip"

	"github.com/egressfleet/egressfleet/testsuite/bench/workerproc"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/workflows/health"
)

// openProxies starts a proxy on loopback for each instance, gives the instances those addresses, and returns the port.
func (fx *fixture) openProxies() (port int, err error) {
	if port, err = ports.Take(); err != nil {
		return 0, err
	}
	for n := range fx.size {
		address := netip.AddrPortFrom(workerproc.InstanceIP(n), uint16(port)) //nolint:gosec // a port
		if err := fx.farm.OpenInstance(address, func() {}); err != nil {
			return 0, err
		}
	}
	fx.cloud.UseInstanceIPs()
	return port, nil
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

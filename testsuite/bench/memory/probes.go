package memory

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/workflows/health"
)

// openProxies starts a proxy on loopback for each instance, and gives the instances those addresses.
func (fx *fixture) openProxies(ctx context.Context, port int) (err error) {
	if fx.farm, err = proxyfarm.Open(ctx); err != nil {
		return err
	}
	for n := range fx.size {
		address := netip.AddrPortFrom(instanceIP(n), uint16(port)) //nolint:gosec // a port
		if err := fx.farm.OpenInstance(address, func() {}); err != nil {
			return err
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
	return nil
}

// instanceIP returns the address of the n-th instance, up to 65,535.
func instanceIP(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, 2, byte(n >> 8), byte(n)}) //nolint:gosec // the two low bytes
}

// setProbes turns probes on or off, and waits until every proxy has been told its new health.
func (fx *fixture) setProbes(ctx context.Context, on bool) error {
	if fx.probes == on {
		return nil
	}
	fx.probes = on
	w, err := fx.startWorker(ctx, "", setupSettings)
	if err != nil {
		return err
	}
	return errors.Join(fx.settle(ctx), w.Close())
}

// checkPassed returns an error if probes are on and a proxy did not pass. A probe that fails before its TLS
// handshake takes less memory, and would flatter the figure.
func (fx *fixture) checkPassed(round health.Result) error {
	passed := 0
	for _, p := range round.Providers {
		passed += p.Tally.Passed
	}
	if fx.probes && passed != fx.size {
		return fmt.Errorf("%d of %d proxies passed their probe: %v", passed, fx.size, round.Reasons)
	}
	return nil
}

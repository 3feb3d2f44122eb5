package firewall

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges/rangecheck"
)

// sampleSize is how many proxies are dialled to see whether a firewall blocks this machine.
const sampleSize = 5

// bootTime is how long a new instance may drop connections, because its system has not started yet.
const bootTime = 2 * time.Minute

// Check tells the provider check whether each managed firewall admits this machine.
type Check struct {
	Keeper    *Keeper
	Providers Providers
	// Proxies lists the proxies of a provider. They are shared and must not be modified.
	Proxies func(ctx context.Context, provider string) ([]*v1.Proxy, error)
	// Connect returns nil if address accepts a TCP connection within a few seconds.
	Connect func(ctx context.Context, address string) error
	// WorkerHosts returns the sorted names of the machines that run a worker.
	WorkerHosts func(context.Context) ([]string, error)
}

// Targets returns the provider's rangecheck.Target, or nothing if it manages no firewall or nothing
// is known.
func (c Check) Targets(ctx context.Context, provider string) []providers.TargetStatus {
	ranges := managedRanges(c.Providers)[provider]
	if ranges == nil {
		return nil
	}
	select {
	case <-c.Keeper.started:
	case <-ctx.Done():
		return nil
	}
	known, err := c.Keeper.knowledge(), c.Keeper.updateError(provider)
	switch {
	case errors.Is(err, providererr.ErrNotListed): // no update was tried, and the listing's error is the one to show
		return nil
	case err != nil:
		return notReady(rangecheck.ReasonUpdateFailed,
			"the firewall cannot be updated to match sourceRanges, and the worker keeps trying (%v)", err)
	case ranges.IsAuto():
		return c.checkAuto(ctx, provider, ranges.Fixed(), known)
	case !known.address.IsValid() || known.stale():
		return nil
	default:
		return c.checkFixed(ctx, provider, ranges.Fixed(), known.address)
	}
}

func (c Check) checkAuto(
	ctx context.Context, provider string, fixed []netip.Prefix, known knowledge,
) []providers.TargetStatus {
	fix := "set health.target to a server that responds with the client's address, or list CIDRs in sourceRanges"
	if fault, ok := errors.AsType[*localhost.Fault](known.err); ok {
		fix = fault.Error()
	}
	switch {
	case !known.address.IsValid() && known.err == nil:
		return nil // a reload has just added the provider
	case !known.address.IsValid():
		return notReady(rangecheck.ReasonAddressUnknown,
			"this machine's public address is unknown, so with sourceRanges: [auto] no instance is created; %s (%v)",
			fix, known.err)
	case known.stale():
		return notReady(rangecheck.ReasonAddressUnknown,
			"this machine's public address cannot be confirmed, so the firewall still admits %s; if this lasts, %s (%v)",
			known.address, fix, known.err)
	case known.rival.IsValid() && !sourceranges.Contain(fixed, known.rival):
		return notReady(rangecheck.ReasonAddressUnstable,
			"this machine has connected from both %s and %s, and auto admits only the first; "+
				"add %[1]s/32 and %[2]s/32 to sourceRanges", known.address, known.rival)
	}
	if opponents := c.Keeper.Opponents(); len(opponents) > 0 {
		return notReady(rangecheck.ReasonSeveralMachines,
			"auto admits one address, but workers at %s keep overwriting each other's in the firewall; "+
				"replace auto in sourceRanges with CIDRs that cover every worker and gateway, such as %s/32",
			joinAddresses(append(opponents, known.address)), known.address)
	}
	if hosts, err := c.WorkerHosts(ctx); err == nil && len(hosts) > 1 {
		return notReady(rangecheck.ReasonSeveralMachines,
			"auto admits one machine, but workers run on %d, and each overwrites the others' address; "+
				"replace auto in sourceRanges with CIDRs that cover every worker and gateway (%s)",
			len(hosts), strings.Join(hosts, ", "))
	}
	return c.checkAdmitted(ctx, provider, known.address)
}

// checkFixed raises an alarm only if the proxies are in fact blocked. A worker may reach them over a
// private network, or by another route than it takes to the health target.
func (c Check) checkFixed(
	ctx context.Context, provider string, fixed []netip.Prefix, address netip.Addr,
) []providers.TargetStatus {
	if sourceranges.Contain(fixed, address) {
		return c.checkAdmitted(ctx, provider, address)
	}
	proxies, err := c.Proxies(ctx, provider)
	if err == nil && c.blocked(ctx, proxies) {
		return notReady(rangecheck.ReasonNotAdmitted,
			"this machine's public address is %s, which sourceRanges does not admit, and the proxies do not respond; "+
				"add %[1]s/32 to sourceRanges in the providers file, or auto if the fleet runs on one machine", address)
	}
	return []providers.TargetStatus{{
		Target: rangecheck.Target, Ready: true, Reason: rangecheck.ReasonNotListed,
		Message: fmt.Sprintf("this machine's public address is %s; add %[1]s/32 unless it reaches the proxies from another",
			address),
	}}
}

// checkAdmitted tests whether admitting address is enough. It is the address that the health target
// sees, and the proxies see another behind a split-tunnel VPN, or a NAT that chooses by destination.
func (c Check) checkAdmitted(ctx context.Context, provider string, address netip.Addr) []providers.TargetStatus {
	proxies, err := c.Proxies(ctx, provider)
	if err != nil || slices.ContainsFunc(proxies, isHealthy) {
		return admitted(address)
	}
	booted := slices.DeleteFunc(slices.Clone(proxies), func(p *v1.Proxy) bool {
		return time.Since(p.Status.InstanceCreatedAt) < bootTime
	})
	if !c.blocked(ctx, booted) {
		return admitted(address)
	}
	return notReady(rangecheck.ReasonProxiesUnreachable,
		"the proxies do not respond, although sourceRanges admits %s, which health.target sees; unless they are down, "+
			"this machine reaches them from another address, as through a VPN, so add that to sourceRanges", address)
}

// blocked reports whether there are proxies with public addresses, and a sample of them all
// drop connections. A refusal counts as a response: it has passed the firewall.
func (c Check) blocked(ctx context.Context, proxies []*v1.Proxy) bool {
	addresses := sample(proxies)
	dialCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, len(addresses))
	for _, address := range addresses {
		go func() { results <- c.Connect(dialCtx, address) }()
	}
	for range addresses {
		if err := <-results; err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			return false
		}
	}
	return len(addresses) > 0 && ctx.Err() == nil
}

// sample returns the host:port of some running proxies with public addresses, healthy ones first.
func sample(proxies []*v1.Proxy) []string {
	var healthy, others []string
	for _, p := range proxies {
		ip, _ := netip.ParseAddr(p.Status.IP) // an invalid address is not public
		if !p.Status.Serving() || !sourceranges.IsPublic(ip) {
			continue
		}
		address := net.JoinHostPort(p.Status.IP, strconv.Itoa(p.InstanceSpec().Port))
		if isHealthy(p) {
			healthy = append(healthy, address)
		} else {
			others = append(others, address)
		}
	}
	all := slices.Concat(healthy, others)
	return all[:min(len(all), sampleSize)]
}

func isHealthy(p *v1.Proxy) bool { return p.Status.Healthy != nil && *p.Status.Healthy }

func admitted(address netip.Addr) []providers.TargetStatus {
	return []providers.TargetStatus{{
		Target: rangecheck.Target, Ready: true, Reason: rangecheck.ReasonAdmitted,
		Message: "this machine's public address is " + address.String(),
	}}
}

func notReady(reason, format string, args ...any) []providers.TargetStatus {
	return []providers.TargetStatus{{Target: rangecheck.Target, Reason: reason, Message: fmt.Sprintf(format, args...)}}
}

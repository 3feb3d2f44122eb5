package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// portKey is the metadata key that holds the proxy's port.
const portKey = providers.MarkPrefix + "port"

const pollInterval = 100 * time.Millisecond

// address returns the external address of instance n. Linux routes all of 127.0.0.0/8. Other
// systems have only 127.0.0.1 by default, so their proxies need distinct ports.
func address(goos string, n uint64) string {
	if goos != "linux" {
		return "127.0.0.1"
	}
	return fmt.Sprintf("127.32.%d.%d", n/250%250, 1+n%250)
}

// endpoints returns the address and port of each running instance on loopback.
func endpoints(all []*computepb.Instance) (addrs []netip.AddrPort) {
	for _, i := range all {
		ip, err := netip.ParseAddr(externalIP(i))
		port, ok := portOf(i)
		if err == nil && ok && ip.IsLoopback() && i.GetStatus() == gcefake.Running {
			addrs = append(addrs, netip.AddrPortFrom(ip, port))
		}
	}
	return addrs
}

func externalIP(i *computepb.Instance) string {
	for _, nic := range i.GetNetworkInterfaces() {
		for _, access := range nic.GetAccessConfigs() {
			if ip := access.GetNatIP(); ip != "" {
				return ip
			}
		}
	}
	return ""
}

func portOf(i *computepb.Instance) (uint16, bool) {
	for _, item := range i.GetMetadata().GetItems() {
		if item.GetKey() == portKey {
			port, err := strconv.ParseUint(item.GetValue(), 10, 16)
			return uint16(port), err == nil && port > 0
		}
	}
	return 0, false
}

// guests runs the local provider's forward proxy for each running instance.
type guests struct {
	cloud   *gcefake.Server
	out     io.Writer
	running map[netip.AddrPort]context.CancelFunc
	lastErr map[netip.AddrPort]string // last listen error, to avoid logging it repeatedly
	wg      sync.WaitGroup
}

func newGuests(cloud *gcefake.Server, out io.Writer) *guests {
	cloud.Addresses(func(n uint64) string { return address(runtime.GOOS, n) })
	return &guests{
		cloud: cloud, out: out, running: map[netip.AddrPort]context.CancelFunc{}, lastErr: map[netip.AddrPort]string{},
	}
}

// run starts and stops guests until ctx is done, then waits for them to exit.
func (g *guests) run(ctx context.Context) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	defer g.wg.Wait()
	for {
		g.reconcile(ctx, endpoints(g.cloud.Instances()))
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (g *guests) reconcile(ctx context.Context, want []netip.AddrPort) {
	for addr, cancel := range g.running {
		if !slices.Contains(want, addr) {
			cancel()
			delete(g.running, addr)
		}
	}
	for _, addr := range want {
		if _, ok := g.running[addr]; !ok {
			g.boot(ctx, addr)
		}
	}
}

// boot starts a guest. If addr is in use, the next poll retries.
func (g *guests) boot(ctx context.Context, addr netip.AddrPort) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp4", addr.String())
	if err != nil {
		if g.lastErr[addr] != err.Error() {
			g.lastErr[addr] = err.Error()
			_, _ = fmt.Fprintln(g.out, "guest failed to listen:", err)
		}
		return
	}
	delete(g.lastErr, addr)
	ctx, g.running[addr] = context.WithCancel(ctx)
	g.wg.Go(func() { _ = local.Serve(ctx, l, slog.New(slog.DiscardHandler)) })
	_, _ = fmt.Fprintln(g.out, "guest listening on", addr)
}

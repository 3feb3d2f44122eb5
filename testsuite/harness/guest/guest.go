// Package guest runs a forward proxy on the loopback address of each running instance of a fake cloud.
// The proxy has the port, the login and the certificate that the instance's user-data gives Squid.
//
//	cloud := guest.Hetzner(t, hcloudfake.Options{})
//
// Unlike Squid with the sample cloud-init, a guest connects to any address and port, so that tests
// can use sites on loopback. It ignores the cloud's firewall; to enforce that, see slowcloud.Cloud.Admitting.
package guest

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers/local"
)

const pollInterval = 20 * time.Millisecond

// Machine is a running instance.
type Machine struct {
	ID       string
	Address  netip.Addr
	UserData string
	// Port gets a proxy without a login if the user-data does not configure Squid. Zero means none.
	Port uint16
}

// Run keeps a guest on each of the machines until ctx is done, and then waits for the guests to
// exit. It reports their starts and failures to out.
func Run(ctx context.Context, machines func() []Machine, out io.Writer) {
	g := guests{out: out, running: map[Machine]context.CancelFunc{}, lastErr: map[Machine]string{}}
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	defer g.wg.Wait()
	for {
		g.reconcile(ctx, machines())
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

type guests struct {
	out     io.Writer
	running map[Machine]context.CancelFunc
	lastErr map[Machine]string // to avoid reporting a failure at every poll
	wg      sync.WaitGroup
}

func (g *guests) reconcile(ctx context.Context, want []Machine) {
	for m, cancel := range g.running {
		if !slices.Contains(want, m) {
			cancel()
			delete(g.running, m)
		}
	}
	for _, m := range want {
		if _, ok := g.running[m]; !ok && m.Address.IsLoopback() {
			g.boot(ctx, m)
		}
	}
}

// boot starts a guest. If that fails, for example because its port is in use, the next poll retries.
func (g *guests) boot(ctx context.Context, m Machine) {
	l, err := listen(ctx, m)
	if err != nil {
		if g.lastErr[m] != err.Error() {
			g.lastErr[m] = err.Error()
			_, _ = fmt.Fprintf(g.out, "guest %s failed to listen: %v\n", m.ID, err)
		}
		return
	}
	delete(g.lastErr, m)
	ctx, g.running[m] = context.WithCancel(ctx)
	g.wg.Go(func() { _ = local.Serve(ctx, l, slog.New(slog.DiscardHandler)) })
	_, _ = fmt.Fprintln(g.out, "guest listening on", l.Addr())
}

func listen(ctx context.Context, m Machine) (net.Listener, error) {
	s, err := squidOf(m)
	if err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp4", netip.AddrPortFrom(m.Address, s.port).String())
	if err != nil {
		return nil, err
	}
	if s.tls != nil {
		l = tls.NewListener(l, s.tls)
	}
	if s.login != "" {
		l = loginListener{l, s.login}
	}
	return l, nil
}

// Package gatewayenv is the set-up of chaos scenarios that send traffic through the gateway: a
// worker with the local provider, a gateway process, a site and clients that never retry.
//
// A scenario calls Start, creates its proxies, calls StartTraffic and injects faults. It then
// calls StopTraffic, deletes the proxies and calls Finish.
package gatewayenv

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

// SettleTimeout limits each wait for the fleet.
const SettleTimeout = 2 * time.Minute

// exitRange holds the proxies' addresses. A direct connection would come from 127.0.0.1.
var exitRange = netip.MustParsePrefix("127.48.0.0/16")

// Env is a running worker, gateway and site. Its methods are for one goroutine.
type Env struct {
	*scenario.Env
	Gateway *workerproc.Gateway

	proxyPort  int
	processes  []*workerproc.Process
	site       *site
	traffic    *traffic.Source[request]
	sent       atomic.Uint64
	keepAlives []*keepAliveClient
	stubs      *stubFleet
	observed   observations
}

// Start starts the processes. base needs Scenario.RestartsServer. The caller must call Close.
func Start(ctx context.Context, base *scenario.Env) (_ *Env, err error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New("this scenario needs Linux, where each local proxy has its own address")
	}
	e := &Env{Env: base}
	if e.proxyPort, err = ports.Take(); err != nil {
		return nil, err
	}
	if e.site, err = startSite(ctx); err != nil {
		return nil, err
	}
	if err := e.startProcesses(ctx); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return e, nil
}

func (e *Env) startProcesses(ctx context.Context) error {
	_, temporalPort, err := net.SplitHostPort(e.Server.Address)
	if err != nil {
		return err
	}
	const providers = "providers: [{name: local, type: local, local: {dir: %q, addressRange: %s}}]"
	file := filepath.Join(e.Dir, "providers.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, providers, e.instanceDir(), exitRange), 0o600); err != nil {
		return err
	}
	worker, err := workerproc.NewProcess(e.Dir, "worker",
		"--providers-file", file, "--api-port", "0", "--echo-port", "0", "--drift-interval", "10s")
	if err != nil {
		return err
	}
	e.Gateway, err = workerproc.NewGateway(e.Dir, "--gateway-allow-private-targets", "--gateway-access-log")
	if err != nil {
		return err
	}
	login := "EGRESSFLEET_SECRET_PROXY_LOGIN=fleet:" + rand.Text()
	for _, p := range []*workerproc.Process{worker, e.Gateway.Process} {
		p.Argv = append(p.Argv, "--installation", scenario.Installation, "--temporal-port", temporalPort)
		p.Env = append(p.Env, login)
		if err := p.Launch(ctx); err != nil {
			return err
		}
		e.processes = append(e.processes, p)
	}
	return nil
}

// Spec returns the spec of a local proxy that requires a login.
func (e *Env) Spec(drain time.Duration) v1.ProxySpec {
	spec := v1.ProxySpec{Provider: "local", Port: e.proxyPort, AuthRef: &v1.SecretRef{Name: "proxy", Key: "login"}}
	if drain > 0 {
		spec.DrainTimeout = v1.Duration(drain.String())
	}
	return spec
}

// WaitFor polls check until it returns nil. A timeout is a violation and not an error, so that
// the traffic is still evaluated.
func (e *Env) WaitFor(ctx context.Context, goal string, check func() error) error {
	var pending error
	_, err := e.Settle(ctx, goal, SettleTimeout, func() (bool, error) {
		for _, p := range e.processes {
			if err := p.Alive(); err != nil {
				return false, err
			}
		}
		pending = check()
		return pending == nil, nil
	})
	if pending != nil {
		e.Violatef("not settled: %s: %v", goal, pending)
	}
	return err
}

// Violatef records a violation that the scenario found itself.
func (e *Env) Violatef(format string, args ...any) {
	e.observed.violations = append(e.observed.violations, fmt.Sprintf(format, args...))
}

// Close stops the traffic and all processes. It fails if one of them does not shut down cleanly.
func (e *Env) Close() (err error) {
	e.StopTraffic()
	if e.stubs != nil {
		e.stubs.traffic.Stop()
	}
	for _, p := range e.processes {
		_, stopErr := p.Stop()
		err = errors.Join(err, stopErr)
	}
	return errors.Join(err, e.killInstances())
}

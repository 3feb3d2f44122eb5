package scale

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

const roleWorker, roleGateway, roleAPI = "worker", "gateway", "api"

// roles has an entry for each process. The worker is first, because it prepares the namespace.
var roles = []string{roleWorker, roleGateway, roleGateway, roleGateway, roleAPI, roleAPI}

// process is the release binary in one role.
type process struct {
	*workerproc.Process
	role    string
	address string // of a gateway or an API
}

// fixture is a running installation on gcefake, whose instances are proxies on loopback.
type fixture struct {
	runner.Config
	*livefleet.Fleet

	dir       string
	farm      *proxyfarm.Farm
	proxyPort int
	// lastChosen holds when a gateway last chose each instance, in Unix nanoseconds, by IP.
	lastChosen map[string]*atomic.Int64
	processes  []process
	closers    []func() error
}

func open(ctx context.Context, c runner.Config) (_ *fixture, err error) {
	if c.Size < rotatingPools {
		return nil, fmt.Errorf("size %d is too small; use at least %d", c.Size, rotatingPools)
	}
	fx := &fixture{Config: c, lastChosen: map[string]*atomic.Int64{}}
	if fx.dir, err = os.MkdirTemp("", "bench-scale-"); err != nil {
		return nil, err
	}
	fx.closers = append(fx.closers, func() error { return os.RemoveAll(fx.dir) })
	for _, step := range []func(context.Context) error{fx.startProxies, fx.startCloud, fx.startServer, fx.startWorker} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, fx.close())
		}
	}
	return fx, nil
}

func (fx *fixture) close() error {
	var errs []error
	for _, closer := range slices.Backward(fx.closers) {
		errs = append(errs, closer())
	}
	return errors.Join(errs...)
}

// startProxies opens a proxy for each instance that the run creates, and as many spares as it rotates.
func (fx *fixture) startProxies(ctx context.Context) (err error) {
	if fx.proxyPort, err = ports.Take(); err != nil {
		return err
	}
	if fx.farm, err = proxyfarm.Open(ctx); err != nil {
		return err
	}
	fx.closers = append(fx.closers, fx.farm.Close)
	for n := range fx.Size + 2*rotatingPools*fx.replicas() {
		ip, chosen := workerproc.InstanceIP(n), new(atomic.Int64)
		fx.lastChosen[ip.String()] = chosen
		address := netip.AddrPortFrom(ip, uint16(fx.proxyPort)) //nolint:gosec // a port
		if err := fx.farm.OpenInstance(address, func() { chosen.Store(time.Now().UnixNano()) }); err != nil {
			return err
		}
	}
	return fx.farm.WriteCertificate(filepath.Join(fx.dir, "target.pem"))
}

func (fx *fixture) startCloud(ctx context.Context) error {
	cloud, err := workerproc.NewCloud(ctx, fx.Size)
	if err != nil {
		return err
	}
	fx.closers = append(fx.closers, cloud.Close)
	cloud.UseInstanceIPs()
	return os.WriteFile(filepath.Join(fx.dir, "providers.yaml"), gcefake.Providers(cloud.URL), 0o600)
}

func (fx *fixture) startServer(ctx context.Context) (err error) {
	if fx.Fleet, err = livefleet.StartServer(ctx); err == nil {
		fx.closers = append(fx.closers, fx.Close)
	}
	return err
}

// startWorker prepares every process, and starts the first.
func (fx *fixture) startWorker(ctx context.Context) error {
	for i, role := range roles {
		p, err := fx.newProcess(role+strconv.Itoa(i), role)
		if err != nil {
			return err
		}
		fx.processes = append(fx.processes, p)
	}
	fx.closers = append(fx.closers, fx.killProcesses)
	return fx.processes[0].Launch(ctx)
}

func (fx *fixture) killProcesses() error {
	for _, p := range fx.processes {
		if p.Program.Process != nil { // it was started
			_ = p.Kill()
		}
	}
	return nil
}

// newProcess sets only names and addresses, and leaves every other setting at its default.
func (fx *fixture) newProcess(name, role string) (p process, err error) {
	port, err := ports.Take()
	if err != nil {
		return p, err
	}
	_, temporalPort, err := net.SplitHostPort(fx.Server.Address)
	if err != nil {
		return p, err
	}
	args := append([]string{
		"--role", role, "--installation", livefleet.Installation, "--temporal-port", temporalPort,
		"--health-target", fx.farm.Target.Address(), "--providers-file", filepath.Join(fx.dir, "providers.yaml"),
	}, map[string][]string{
		roleGateway: {"--gateway-port", strconv.Itoa(port)},
		roleAPI:     {"--api-port", strconv.Itoa(port), "--echo-port", "0"},
	}[role]...)
	p = process{role: role, address: "127.0.0.1:" + strconv.Itoa(port)}
	if p.Process, err = workerproc.NewProcess(fx.dir, name, args...); err == nil {
		p.Env = append(p.Env, "SSL_CERT_FILE="+filepath.Join(fx.dir, "target.pem"))
	}
	return p, err
}

// views returns the processes that have a view of the fleet.
func (fx *fixture) views() []process { return fx.processes[1:] }

// startViews starts the gateways and APIs together, and waits until each has a view that is
// younger than freshAge. The first one is as old as its scan took.
func (fx *fixture) startViews(ctx context.Context) error {
	var group errgroup.Group
	for _, p := range fx.views() {
		group.Go(func() error { return p.Launch(ctx) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return fx.awaitViews(ctx)
}

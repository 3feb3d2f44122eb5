package cost

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

const crawlPool = "crawl"

// crawlSettings leave every interval at its default. The site is the probe target, which is on loopback.
const crawlSettings = `roles: [worker, api, gateway]
gateway:
  port: %d
  allowPrivateTargets: true
  sites: [` + workerproc.NoLimitsRule + `]
  budgets: [{provider: %s, bytes: 500GB, per: month}]`

// crawlFixture is the release binary in all three roles, with one Pool on gcefake.
type crawlFixture struct {
	runner.Config
	*livefleet.Fleet

	meter     *meter
	farm      *proxyfarm.Farm
	proxyPort int
	worker    *livefleet.Process
	crawler   *http.Client
	closers   []func() error
}

func openCrawl(ctx context.Context, c runner.Config) (*crawlFixture, error) {
	if c.Size < 2 {
		return nil, fmt.Errorf("size %d leaves no exit after the ban; use at least 2", c.Size)
	}
	fx := &crawlFixture{Config: c}
	steps := []func(context.Context) error{fx.startServer, fx.startProxies, fx.startWorker, fx.createPool, fx.banOneExit}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, fx.close())
		}
	}
	return fx, nil
}

func (fx *crawlFixture) close() error {
	var errs []error
	for _, closer := range slices.Backward(fx.closers) {
		errs = append(errs, closer())
	}
	return errors.Join(errs...)
}

func (fx *crawlFixture) startServer(ctx context.Context) (err error) {
	if fx.Fleet, fx.meter, err = startMeteredServer(ctx); err != nil {
		return err
	}
	fx.closers = append(fx.closers, fx.Close)
	return nil
}

func (fx *crawlFixture) startProxies(ctx context.Context) (err error) {
	if fx.proxyPort, err = ports.Take(); err != nil {
		return err
	}
	if fx.farm, err = proxyfarm.Open(ctx); err != nil {
		return err
	}
	fx.closers = append(fx.closers, fx.farm.Close)
	for n := range fx.Size {
		if err := fx.farm.OpenInstance(fx.proxyAddress(n), func() {}); err != nil {
			return err
		}
	}
	return nil
}

func (fx *crawlFixture) proxyAddress(n int) netip.AddrPort {
	return netip.AddrPortFrom(workerproc.InstanceIP(n), uint16(fx.proxyPort)) //nolint:gosec // a port
}

func (fx *crawlFixture) startWorker(ctx context.Context) error {
	cloud, err := workerproc.NewCloud(ctx, fx.Size)
	if err != nil {
		return err
	}
	fx.closers = append(fx.closers, cloud.Close)
	cloud.UseInstanceIPs()

	gatewayPort, err := ports.Take()
	if err != nil {
		return err
	}
	fx.worker, err = livefleet.StartProcess(ctx, livefleet.ProcessOptions{
		Temporal: fx.Server.Address, Backend: cloud.URL, Farm: fx.farm,
		Settings: fmt.Sprintf(crawlSettings, gatewayPort, livefleet.CloudProvider),
	})
	if err != nil {
		return err
	}
	fx.closers = append(fx.closers, fx.worker.Close)

	gateway := &url.URL{
		Scheme: "http", Host: "127.0.0.1:" + strconv.Itoa(gatewayPort), User: url.UserPassword("pool-"+crawlPool, "x"),
	}
	fx.crawler = &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		Proxy:             http.ProxyURL(gateway),
		TLSClientConfig:   &tls.Config{RootCAs: fx.farm.Target.Roots, MinVersion: tls.VersionTLS12},
		DisableKeepAlives: true, // so that the gateway chooses an exit for each request
	}}
	return nil
}

// createPool returns when the Pool has settled and the gateway knows all its members.
func (fx *crawlFixture) createPool(ctx context.Context) error {
	member := v1.ProxySpec{Provider: livefleet.CloudProvider, Port: fx.proxyPort}
	member.CloudInit.Inline = "#cloud-config\n"
	p := v1.Pool{
		Metadata: v1.Metadata{Namespace: livefleet.Namespace, Name: crawlPool},
		Spec:     v1.PoolSpec{Replicas: new(fx.Size), Template: v1.PoolTemplate{Spec: member}},
	}
	p.Spec.Rotation.MaxBans = 2 // the Pool follows the bans, but keeps a member that has only one
	if _, _, err := fx.ApplyPool(ctx, p, fleet.Request{}); err != nil {
		return err
	}
	return waitFor(ctx, func(ctx context.Context) (bool, error) {
		current, err := fx.GetPool(ctx, livefleet.Namespace, crawlPool)
		if err != nil {
			return false, err
		}
		if !current.Settled() {
			return false, fx.worker.Alive()
		}
		var list v1.Discovery
		err = fx.worker.Call(ctx, http.MethodGet, "/v1/discovery", "", &list)
		return len(list.Proxies) == fx.Size, err
	})
}

func (fx *crawlFixture) banOneExit(ctx context.Context) error {
	report := fmt.Sprintf(`{"proxy": %q, "domain": %q, "kind": "banned"}`, fx.proxyAddress(0), fx.farm.Target.Host)
	if err := fx.worker.Call(ctx, http.MethodPost, "/v1/discovery/report", report, new(v1.Reported)); err != nil {
		return err
	}
	return waitFor(ctx, func(ctx context.Context) (bool, error) {
		stored, err := fx.Bans(ctx, 0)
		return len(stored.Bans) > 0, err
	})
}

// fetch gets one page through the gateway.
func (fx *crawlFixture) fetch(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+fx.farm.Target.Address(), http.NoBody)
	if err != nil {
		return err
	}
	response, err := fx.crawler.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s through the gateway: %s", request.URL, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

const (
	concurrency       = 16
	settleTimeout     = 10 * time.Minute
	pollInterval      = time.Second
	progressInterval  = 10 * time.Second
	discoveryDuration = 30 * time.Second // long enough for sweeps over the whole fleet
	preemptOneIn      = 20               // share of the instances to preempt
	// failOneIn is the share of backend calls that fail.
	failOneIn = 50
)

// cloud is a fake Compute Engine that fails some calls.
type cloud struct {
	*workerproc.Cloud
	faultCount atomic.Int64
}

func newCloud(ctx context.Context, proxies int) (*cloud, error) {
	backend, err := workerproc.NewCloud(ctx, proxies)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = backend.Close() })
	c := &cloud{Cloud: backend}
	// A 429 would delay a proxy for half a minute.
	responses := []string{"get-503-backend", "get-500"}
	for i, name := range responses {
		every, next := int64(len(responses)*failOneIn), new(atomic.Int64)
		next.Store(int64(i * failOneIn))
		c.Inject(gcefake.Fault{Answer: gcefake.Captured(name), When: func(gcefake.Call) bool {
			hit := next.Add(1)%every == 0
			if hit {
				c.faultCount.Add(1)
			}
			return hit
		}})
	}
	return c, nil
}

// suite holds the state of one run.
type suite struct {
	cloud      *cloud
	container  *container
	apiURL     string
	metricsURL string
	started    time.Time
	size       int // proxies
}

const settings = `installation: memory
providersFile: /etc/providers.yaml
api: {port: %d}
metrics: {port: %d}
echo: {port: 0}
drift: {interval: 10s}
gc: {interval: 20s}
check: {interval: 10s}
log: {format: json}
temporal: {port: %s}
`

// start starts the worker and waits until it is ready.
func (s *suite) start(ctx context.Context, temporal string) error {
	api, err := ports.Take()
	if err != nil {
		return err
	}
	metrics, err := ports.Take()
	if err != nil {
		return err
	}
	_, port, err := net.SplitHostPort(temporal)
	if err != nil {
		return err
	}
	s.apiURL, s.metricsURL = "http://127.0.0.1:"+strconv.Itoa(api), "http://127.0.0.1:"+strconv.Itoa(metrics)
	err = errors.Join(
		s.container.writeFile("etc/worker.yaml", fmt.Appendf(nil, settings, api, metrics, port), 0o644),
		s.container.writeFile("etc/providers.yaml", gcefake.Providers(s.cloud.URL), 0o644),
		s.container.run("--config", "/etc/worker.yaml"))
	if err != nil {
		return err
	}
	if err := s.sendUntilAccepted(ctx, http.MethodGet, s.metricsURL+"/readyz", ""); err != nil {
		return err
	}
	return s.container.checkConfinement()
}

const proxyJSON = `{"spec": {"provider": "gcp", "port": 3128, "placement": {"region": "us-central1"}}}`

// run creates the proxies, preempts some instances, waits for recovery and deletes everything.
func (s *suite) run(ctx context.Context) (m measurements, err error) {
	sendAll := func(method, body string) error {
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(concurrency)
		for n := range s.size {
			group.Go(func() error {
				return s.sendUntilAccepted(ctx, method, fmt.Sprintf("%s/v1/namespaces/default/proxies/p%d", s.apiURL, n), body)
			})
		}
		return group.Wait()
	}
	if err := sendAll(http.MethodPut, proxyJSON); err != nil {
		return m, err
	}
	if err := s.waitServing(ctx, s.size); err != nil {
		return m, err
	}
	if err := s.logUsage(ctx, "all proxies serving"); err != nil {
		return m, err
	}
	if m.lists, m.misses, err = s.preemptAndDiscover(ctx); err != nil {
		return m, err
	}
	if err := s.waitServing(ctx, s.size); err != nil {
		return m, err
	}
	if err := s.logUsage(ctx, "recovered from preemption"); err != nil {
		return m, err
	}
	if err := sendAll(http.MethodDelete, ""); err != nil {
		return m, err
	}
	if err := s.waitFor(ctx, s.checkNoInstance); err != nil {
		return m, err
	}
	return m, s.collectResults(ctx, &m)
}

func (s *suite) checkNoInstance(context.Context) error {
	if left := len(s.cloud.Instances()); left > 0 {
		return fmt.Errorf("%d instances are not deleted", left)
	}
	return nil
}

// preemptAndDiscover preempts some instances and then calls discovery in a tight loop. It
// returns the number of successful calls and the number that failed from overload.
func (s *suite) preemptAndDiscover(ctx context.Context) (lists, misses int, err error) {
	for _, i := range s.cloud.Instances()[:s.size/preemptOneIn] {
		zone := i.GetZone()[strings.LastIndex(i.GetZone(), "/")+1:]
		s.cloud.Instance(gcefake.Place{Zone: zone, Name: i.GetName()}).Preempt()
	}
	for end := time.Now().Add(discoveryDuration); time.Now().Before(end) && ctx.Err() == nil; {
		_, err := s.countEndpoints(ctx)
		switch {
		case err == nil:
			lists++
		case isOverloaded(err):
			misses++
		default:
			return lists, misses, fmt.Errorf("discovery: %w", err)
		}
		if err := s.container.worker.Alive(); err != nil {
			return lists, misses, err
		}
	}
	return lists, misses, ctx.Err()
}

// isOverloaded reports whether err is a timeout, or the 503 for a stale discovery list.
func isOverloaded(err error) bool {
	if status, ok := errors.AsType[*workerproc.StatusError](err); ok {
		return status.Status == http.StatusServiceUnavailable
	}
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// waitServing waits until discovery returns want endpoints.
func (s *suite) waitServing(ctx context.Context, want int) error {
	return s.waitFor(ctx, func(ctx context.Context) error {
		got, err := s.countEndpoints(ctx)
		if err == nil && got != want {
			return fmt.Errorf("%d of %d proxies serve", got, want)
		}
		return err
	})
}

func (s *suite) countEndpoints(ctx context.Context) (int, error) {
	text, err := workerproc.Send(ctx, http.MethodGet, s.apiURL+"/v1/discovery?format=txt", "")
	return strings.Count(text, "\n"), err
}

// sendUntilAccepted retries a request, because a busy worker may reject it.
func (s *suite) sendUntilAccepted(ctx context.Context, method, url, body string) error {
	return s.waitFor(ctx, func(ctx context.Context) error {
		_, err := workerproc.Send(ctx, method, url, body)
		return err
	})
}

// waitFor polls check until it succeeds or the worker exits. It polls slowly, because that adds to the measured load.
func (s *suite) waitFor(ctx context.Context, check func(context.Context) error) error {
	return poll.Until(ctx, settleTimeout, pollInterval, func(ctx context.Context) error {
		if err := s.container.worker.Alive(); err != nil {
			return poll.Abort(err)
		}
		return check(ctx)
	})
}

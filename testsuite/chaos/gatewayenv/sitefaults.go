package gatewayenv

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

const (
	// siteWarmUp lets every exit serve both sites, and pins sticky ids, before the faults begin.
	siteWarmUp    = 10 * time.Second
	siteFaultTime = 50 * time.Second
	siteRate      = 40 // requests per second, for both sites together
	// readmissionTimeout is the gateway's longest backoff, plus time for a request to arrive.
	readmissionTimeout = 2*time.Minute + 15*time.Second
)

// stubFailures has one entry for each stub exit. Half of them fail.
var stubFailures = []int{
	http.StatusForbidden, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, hangs,
	neverFails, neverFails, neverFails, neverFails, neverFails,
}

// stubFleet is a second gateway with a list of stub exits, and its traffic. It is separate so that
// the faults of the fleet's proxies can excuse no ejection or moved sticky id here.
type stubFleet struct {
	gateway *workerproc.Gateway
	exits   []*stubExit
	failing window
	traffic *traffic.Source[request]
}

// StartSiteFaults starts traffic to two sites, one of which some exits fail for a while. It runs
// in the background until StopSiteFaults.
func (e *Env) StartSiteFaults(ctx context.Context) error {
	from := time.Now().Add(siteWarmUp)
	s := &stubFleet{failing: window{from, from.Add(siteFaultTime)}}
	var list []byte
	for n, failure := range stubFailures {
		// The addresses are in exitRange, so that the site does not take them for direct connections.
		x := &stubExit{ip: fmt.Sprint("127.48.255.", n+1), failure: failure, failing: s.failing}
		stub := testexit.Stub{Address: x.ip + ":0", Intercept: x.intercept}
		stub.Resolve = func(string) string { return e.site.address }
		if err := stub.Start(ctx); err != nil {
			return err
		}
		s.exits = append(s.exits, x)
		list = fmt.Appendf(list, "http://%s\n", stub.Address)
	}
	if err := s.startGateway(ctx, filepath.Join(e.Dir, "stubs"), list); err != nil {
		return err
	}
	s.traffic = traffic.NewSource[request](ctx)
	e.stubs, e.processes = s, append(e.processes, s.gateway.Process)
	c := client{gateway: s.gateway.Address, token: s.gateway.Token, selector: "provider-static"}
	s.traffic.Pace(time.Second/siteRate, math.MaxInt, func(n int) request {
		p := planOf(firstSiteFaultID + uint64(n)) //nolint:gosec // not negative
		return c.send(ctx, p, p.site+":443")
	})
	return nil
}

func (s *stubFleet) startGateway(ctx context.Context, dir string, list []byte) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	file := filepath.Join(dir, "upstreams.txt")
	if err := os.WriteFile(file, list, 0o600); err != nil {
		return err
	}
	s.gateway, err = workerproc.NewGateway(dir,
		"--gateway-upstreams-file", file, "--gateway-attempt-timeout", "3s", "--gateway-access-log")
	if err != nil {
		return err
	}
	return s.gateway.Launch(ctx)
}

// StopSiteFaults waits until every exit serves blockedSite again, or should, and stops that traffic.
func (e *Env) StopSiteFaults(ctx context.Context) error {
	s, o := e.stubs, &e.observed.siteFaults
	observe := func() {
		*o = siteObservations{failing: s.failing, requests: s.traffic.Results()}
		e.site.annotate(o.requests)
		for _, x := range s.exits {
			o.exits = append(o.exits, x.record())
		}
	}
	timeout := time.Until(s.failing.until.Add(readmissionTimeout))
	if _, err := e.Settle(ctx, "exits readmitted for their site", timeout, func() (bool, error) {
		observe()
		return !slices.ContainsFunc(o.exits, func(x exitRecord) bool { return !o.readmitted(x) }), nil
	}); err != nil {
		return err
	}
	s.traffic.Stop()
	observe()
	ejections, err := s.gateway.Metrics(ctx, "egressfleet_gateway_ejections_total")
	if err != nil {
		return err
	}
	o.ejections = int(ejections[0])
	return nil
}

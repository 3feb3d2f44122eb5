package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	runExits     = 20
	pagesPerSite = 20
	sitesAtOnce  = 20
)

// crawler is the way in which a client uses its connections.
type crawler struct {
	name               string
	protocol           protocol
	pagesPerConnection int
}

// Run measures what interception costs a crawl of many sites under "egressfleet run". The size is the number of sites.
func Run() runner.Part {
	crawlers := []crawler{
		{"HTTP/1.1", http1, pagesPerSite},
		{"HTTP/2", http2, pagesPerSite},
		{"new connections", http1, 1},
	}
	var figures []runner.Figure
	limit := runner.RatioAtMost(1.05)
	for _, c := range crawlers {
		figures = append(figures,
			runner.Figure{Name: "time against tunnels, " + c.name, Unit: "ms/page", Limit: limit},
			runner.Figure{Name: "bytes against tunnels, " + c.name, Unit: "bytes/page", Limit: limit})
	}
	measure := func(ctx context.Context, r round) (samples []runner.Sample, err error) {
		far := new(farSide)
		defer func() { err = errors.Join(err, far.close()) }()
		if err := far.start(ctx, runExits); err != nil {
			return nil, err
		}
		for _, c := range crawlers {
			intercepted, err := far.crawlSites(ctx, r, c, true)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			plain, err := far.crawlSites(ctx, r, c, false)
			if err != nil {
				return nil, fmt.Errorf("%s in tunnels: %w", c.name, err)
			}
			samples = append(samples,
				runner.Sample{Value: intercepted.milliseconds, Baseline: plain.milliseconds},
				runner.Sample{Value: intercepted.bytes, Baseline: plain.bytes})
		}
		return samples, nil
	}
	const description = "Time and billed bytes of a run over 20 distant exits, against the same run with --no-intercept."
	part := newPart("run", description, manySites, figures, measure)
	part.ShortSize = 2
	part.Runs = 1 // each figure is already the mean of many pages
	return part
}

type pageCost struct{ milliseconds, bytes float64 }

// crawlSites starts a gateway, and crawls through it. Nothing else may use the exits meanwhile.
func (f *farSide) crawlSites(ctx context.Context, r round, c crawler, intercepts bool) (_ pageCost, err error) {
	if r.size > manySites {
		return pageCost{}, fmt.Errorf("the size is %d; use at most %d sites", r.size, manySites)
	}
	b := &testbed{round: r}
	defer func() { err = errors.Join(err, b.close()) }()
	gateway := egressfleet(fullHandshakes, "--gateway-intercept-site-ca", f.siteCAFile())
	if err := f.connect(ctx, b, throughRun(gateway, intercepts)); err != nil {
		return pageCost{}, err
	}

	before := f.bytes.Load()
	times := make([]time.Duration, r.size)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(sitesAtOnce)
	for site := range r.size {
		group.Go(func() error {
			start := time.Now()
			for range pagesPerSite / c.pagesPerConnection {
				if err := f.fetchPages(ctx, b, c.protocol.atSite(site), c.pagesPerConnection); err != nil {
					return err
				}
			}
			times[site] = time.Since(start)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return pageCost{}, err
	}
	var total time.Duration
	for _, ofSite := range times {
		total += ofSite
	}
	pages := float64(r.size * pagesPerSite)
	return pageCost{
		milliseconds: float64(total.Milliseconds()) / pages,
		bytes:        float64(f.bytes.Load()-before) / pages,
	}, nil
}

// fetchPages fetches pages one after another on a new connection. The client trusts either the run's CA or that of the
// sites, so it fails unless the run intercepts as intended.
func (f *farSide) fetchPages(ctx context.Context, b *testbed, site protocol, pages int) error {
	conn, err := site.connect(ctx, b.interceptingProxy(), cmp.Or(b.roots, f.trusted), f.sitePort)
	if err != nil {
		return err
	}
	defer conn.Close()
	buffer := make([]byte, pageBytes)
	for range pages {
		if err := conn.fetch(pageBytes, buffer); err != nil {
			return err
		}
	}
	return nil
}

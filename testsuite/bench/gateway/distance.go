package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

// roundTrip is the delay between a subject and its exits. Clients and sites add none.
const roundTrip = 100 * time.Millisecond

// crawl starts pages on a schedule, however long the earlier ones take.
type crawl struct {
	name     string
	interval time.Duration // between the starts of two batches
	pages    int           // in a batch, all at once
	warmUp   int           // batches before the measured ones
	batches  int           // measured
}

func steadyCrawl(r round) crawl {
	return crawl{name: "steady", interval: roundTrip, pages: 1, warmUp: 10, batches: scaled(r, 120)}
}

func burstyCrawl(r round) crawl {
	c := crawl{name: "bursty", interval: 3 * time.Second, pages: r.size, warmUp: 1, batches: 8}
	if r.short {
		c.interval = time.Second
		c.batches = 1
	}
	return c
}

// The subjects of a crawl, in the order of farSide.crawl's results. The first is compared with the others.
var crawlSubjects = []string{"egressfleet", "HAProxy", "direct", "no spares"}

var percentiles = []struct {
	name    string
	percent float64
	limit   float64 // of the ratio to HAProxy, which is 0.6 at three round trips against five
}{
	{"median", 50, 0.7},
	{"p95", 95, 0.8},
}

// Distance measures how long clients wait when the exits are far away. The size is the number of
// pages in a burst.
func Distance() runner.Part {
	const burst = 16
	var figures []runner.Figure
	for _, crawlName := range []string{"steady", "bursty"} {
		for _, p := range percentiles {
			for _, peer := range crawlSubjects[1:] {
				figure := runner.Figure{Name: fmt.Sprintf("%s %s against %s", crawlName, p.name, peer), Unit: "ms/page"}
				if peer == "HAProxy" {
					figure.Limit = runner.RatioAtMost(p.limit)
				}
				figures = append(figures, figure)
			}
		}
		figures = append(figures, runner.Figure{Name: crawlName + " first pages against HAProxy", Unit: "ms/page"})
	}
	figures = append(figures,
		runner.Figure{Name: "POST beside no spares, HTTP/1.1", Unit: "round trips", Limit: runner.AtMost(2.5)},
		runner.Figure{Name: "POST beside no spares, HTTP/2", Unit: "round trips", Limit: runner.AtMost(2.5)},
	)
	const description = "Time per page through Squid with TLS, 100 ms away, against HAProxy and a direct connection."
	part := newPart("distance", description, burst, figures, measureDistance)
	part.Runs = 1 // each figure is already a percentile of many requests
	return part
}

// measureDistance returns the samples in the order of Distance's figures.
func measureDistance(ctx context.Context, r round) (samples []runner.Sample, err error) {
	far := new(farSide)
	defer func() { err = errors.Join(err, far.close()) }()
	if err := far.start(ctx, stubPorts); err != nil {
		return nil, err
	}
	for _, c := range []crawl{steadyCrawl(r), burstyCrawl(r)} {
		times, err := far.crawl(ctx, r.named(c.name), c)
		if err != nil {
			return nil, fmt.Errorf("%s crawl: %w", c.name, err)
		}
		warm := c.warmUp * c.pages
		for _, p := range percentiles {
			for _, peer := range times[1:] {
				samples = append(samples, runner.Sample{
					Value:    runner.Percentile(times[0][warm:], p.percent),
					Baseline: runner.Percentile(peer[warm:], p.percent),
				})
			}
		}
		// These are the pages that start before any has ended.
		first := max(c.pages, stubPorts)
		samples = append(samples, runner.Sample{
			Value:    runner.Median(times[0][:first]),
			Baseline: runner.Median(times[1][:first]),
		})
	}
	for _, p := range []protocol{http1, http2} {
		trips, err := far.post(ctx, r.named("post-"+p.site), p)
		if err != nil {
			return nil, fmt.Errorf("POST in %s: %w", p.name, err)
		}
		samples = append(samples, runner.Sample{Value: trips[0], Baseline: trips[1]})
	}
	return samples, nil
}

// sideBySide starts the subjects, and then measures all of them at once, since they mostly wait.
// measure gets the subject's index.
func sideBySide[T any](
	ctx context.Context, far *farSide, r round, subjects []subject,
	measure func(context.Context, int, *testbed) (T, error),
) (_ []T, err error) {
	beds := make([]*testbed, len(subjects))
	for i, s := range subjects {
		beds[i] = &testbed{round: r.named(fmt.Sprint(i))}
		defer func() { err = errors.Join(err, beds[i].close()) }()
		if err := far.connect(ctx, beds[i], s); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
	}
	results := make([]T, len(subjects))
	group, groupCtx := errgroup.WithContext(ctx)
	for i, s := range subjects {
		group.Go(func() (err error) {
			if results[i], err = measure(groupCtx, i, beds[i]); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			return nil
		})
	}
	return results, group.Wait()
}

// direct is no proxy of its own. Its testbed has no address, so clients rotate over the exits.
func direct() subject {
	return subject{name: "direct", start: func(context.Context, *testbed) error { return nil }}
}

// proxyFor returns the proxy that the numbered page goes through.
func (b *testbed) proxyFor(page int) *url.URL {
	if b.address == "" {
		return &url.URL{Scheme: "https", Host: loopback(b.upstreams[page%stubPorts])}
	}
	return &url.URL{Scheme: "http", Host: b.address, User: url.UserPassword(anyExit, b.token)}
}

// crawl returns the milliseconds of each page, including the warm-up, for each of crawlSubjects.
func (f *farSide) crawl(ctx context.Context, r round, c crawl) ([][]float64, error) {
	subjects := []subject{
		egressfleet(fullHandshakes), haproxy(fullHandshakes, ""), direct(), egressfleet(fullHandshakes, noSpares),
	}
	return sideBySide(ctx, f, r, subjects, func(ctx context.Context, i int, b *testbed) ([]float64, error) {
		// The subjects take turns, so that their handshakes do not compete for Squid and the cores.
		start := time.Now().Add(c.interval * time.Duration(i) / time.Duration(len(subjects)))
		times := make([]float64, (c.warmUp+c.batches)*c.pages)
		group, ctx := errgroup.WithContext(ctx)
		for page := range times {
			due := start.Add(time.Duration(page/c.pages) * c.interval)
			group.Go(func() (err error) {
				if err := sleep.For(ctx, time.Until(due)); err != nil {
					return err
				}
				times[page], err = f.fetchPage(ctx, b.proxyFor(page))
				return err
			})
		}
		return times, group.Wait()
	})
}

// fetchPage returns the milliseconds for a new tunnel, TLS to the site and one GET.
func (f *farSide) fetchPage(ctx context.Context, proxy *url.URL) (float64, error) {
	start := time.Now()
	conn, err := http1.connect(ctx, proxy, f.trusted, f.sitePort)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	err = conn.fetch(pageBytes, make([]byte, pageBytes))
	return float64(time.Since(start)) / float64(time.Millisecond), err
}

// post returns the median round trips of an intercepted POST, with spares and without. One client
// sends each POST as soon as it has the response to the previous one.
func (f *farSide) post(ctx context.Context, r round, p protocol) ([]float64, error) {
	const warmUp = 2 * stubPorts // a site is in use from its second POST through an exit
	measured := max(scaled(r, 8), 1)
	subjects := []subject{
		intercepting(fullHandshakes, f.siteCAFile()), intercepting(fullHandshakes, f.siteCAFile(), noSpares),
	}
	sent := make([][]string, len(subjects))
	medians, err := sideBySide(ctx, f, r, subjects, func(ctx context.Context, i int, b *testbed) (float64, error) {
		conn, err := p.connect(ctx, b.interceptingProxy(), b.roots, f.sitePort)
		if err != nil {
			return 0, err
		}
		defer conn.Close()
		var trips []float64
		for range warmUp + measured {
			body := rand.Text()
			sent[i] = append(sent[i], body)
			start := time.Now()
			if err := conn.send(http.MethodPost, strings.NewReader(body), pageBytes, nil); err != nil {
				return 0, err
			}
			trips = append(trips, float64(time.Since(start))/float64(roundTrip))
		}
		return runner.Median(trips[warmUp:]), nil
	})
	if err != nil {
		return nil, err
	}
	// The subjects have stopped, so a late duplicate would have been sent by now.
	return medians, f.posts.checkOnce(slices.Concat(sent...))
}

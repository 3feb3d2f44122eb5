// Package broad measures crawls of many hosts under `run`, with the rules of `init --agent`. The web is seeded, and a
// tenth of it is dead. The logs of the sites and of the crawler are the judges.
package broad

import (
	"context"
	_ "embed" // for the spider
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	lostPages   = "pages lost"
	brokenRules = "broken rules"
	fetches     = "fetches of robots.txt"
	problems    = "problems in status"
	peakMemory  = "peak RSS of the worker"
	crawlTime   = "time against the crawler alone"
	pageCPU     = "CPU against a tenth of the hosts"

	shortSize = 200
)

// newPart returns a part whose size is the number of hosts. It runs once, since each figure sums up many pages.
func newPart(
	name, description string, size int, measure func(ctx context.Context, hosts int) (runner.Samples, error),
	more ...runner.Figure,
) runner.Part {
	figures := []runner.Figure{
		{Name: lostPages, Unit: "pages", Limit: runner.AtMost(0), Always: true},
		{Name: brokenRules, Unit: "requests", Limit: runner.AtMost(0)},
		{Name: fetches, Unit: "per live origin", Limit: runner.AtMost(1.05), Always: true},
		{Name: problems, Unit: "problems", Limit: runner.AtMost(0)},
		{Name: peakMemory, Unit: "MiB", Limit: runner.AtMost(512), Always: true},
	}
	return runner.Part{
		Name: "broad-" + name, Description: description, Size: size, ShortSize: shortSize, Runs: 1,
		Figures: append(figures, more...),
		Open: func(_ context.Context, c runner.Config) (runner.Fixture, error) {
			run := func(ctx context.Context, _ int) (runner.Samples, error) { return measure(ctx, c.Size) }
			return runner.Fixture{Run: run}, nil
		},
	}
}

// samples returns the figures that the crawls share. It prints a few lost pages, broken rules and problems.
func (o outcome) samples(lost []string) runner.Samples {
	var messages []string
	for _, problem := range o.problems {
		messages = append(messages, problem.Summary)
	}
	samples := runner.Samples{
		fetches:    {Value: o.fetchesPerOrigin},
		peakMemory: {Value: float64(o.worker.PeakRSS) / (1 << 20)},
	}
	for figure, faults := range map[string][]string{lostPages: lost, brokenRules: o.brokenRules, problems: messages} {
		const maxExamples = 10
		samples[figure] = runner.Sample{Value: float64(len(faults))}
		for _, fault := range faults[:min(len(faults), maxExamples)] {
			_, _ = fmt.Fprintf(os.Stderr, "%s: %s\n", figure, fault)
		}
	}
	return samples
}

// Crawl compares a crawl over HTTPS with the same crawler on the same exits, which is polite by itself.
// Its time is close to the limit, so it needs an idle machine.
func Crawl() runner.Part {
	const atOnce = 100 // which leaves CPU to spare on two cores
	return newPart("crawl", "A crawl of many HTTPS hosts, against a crawler that is polite by itself.", 10_000,
		func(ctx context.Context, hosts int) (runner.Samples, error) {
			w := web{Hosts: hosts, HTTPSPercent: 100}
			baseline, err := crawlAlone(ctx, w, atOnce)
			if err != nil {
				return nil, err
			}
			ours, err := crawlUnderRun(ctx, w, atOnce)
			if err != nil {
				return nil, err
			}
			var lost []string
			for page, cause := range ours.Failures {
				if baseline.Failures[page] == "" {
					lost = append(lost, page+": "+cause)
				}
			}
			samples := ours.samples(lost)
			samples[crawlTime] = runner.Sample{Value: ours.Seconds, Baseline: baseline.Seconds}
			return samples, nil
		}, runner.Figure{Name: crawlTime, Unit: "s", Limit: runner.RatioAtMost(1.1)})
}

// Growth compares a crawl with one of a tenth of its hosts. A tenth of the hosts have HTTPS.
func Growth() runner.Part {
	const atOnce = 800
	return newPart("growth", "A very broad crawl, against one of a tenth of its hosts.", 100_000,
		func(ctx context.Context, hosts int) (runner.Samples, error) {
			small, err := crawlUnderRun(ctx, web{Hosts: hosts / 10, HTTPSPercent: 10}, atOnce)
			if err != nil {
				return nil, err
			}
			w := web{Hosts: hosts, HTTPSPercent: 10}
			large, err := crawlUnderRun(ctx, w, atOnce)
			if err != nil {
				return nil, err
			}
			samples := large.samples(w.lostIn(large.crawlLog))
			samples[pageCPU] = runner.Sample{Value: large.cpuPerPage, Baseline: small.cpuPerPage}
			return samples, nil
		}, runner.Figure{Name: pageCPU, Unit: "µs/page", Limit: runner.RatioAtMost(1.1)})
}

// lostIn returns the pages that a polite crawler could have got, each with the cause of its failure.
func (w web) lostIn(log crawlLog) (lost []string) {
	for number := range w.Hosts {
		h := w.host(number)
		for page := range pagesPerHost {
			if cause := log.Failures[h.page(page)]; cause != "" && h.offers(page) {
				lost = append(lost, h.page(page)+": "+cause)
			}
		}
	}
	return lost
}

//go:embed testdata/spider.py
var spider []byte

// Scrapy has the real Scrapy fetch one page of each host. It and the gateway may each open 1,024 files.
func Scrapy() runner.Part {
	return newPart("scrapy", "Scrapy on many HTTPS hosts, with 1,024 files for it and for the gateway.", 3000,
		func(ctx context.Context, hosts int) (samples runner.Samples, _ error) {
			err := withLab(ctx, web{Hosts: hosts, HTTPSPercent: 100}, func(l *lab) (err error) {
				samples, err = l.runScrapy(ctx)
				return err
			})
			return samples, err
		})
}

func (l *lab) runScrapy(ctx context.Context) (runner.Samples, error) {
	var urls []byte
	for number := range l.web.Hosts {
		urls = fmt.Appendln(urls, l.web.host(number).page(0))
	}
	err := errors.Join(os.WriteFile(l.file("urls.txt"), urls, 0o600), os.WriteFile(l.file("spider.py"), spider, 0o600))
	if err != nil {
		return nil, err
	}
	l.fleet.MaxFiles = 1024
	o, err := l.run(ctx, []string{"env", "--chdir", l.dir, "scrapy", "runspider", "spider.py", "-o", "items.jsonl"}, 1)
	if err != nil {
		return nil, err
	}
	items, err := os.ReadFile(l.file("items.jsonl"))
	if err != nil {
		return nil, err
	}
	var lost []string
	for number := range l.web.Hosts {
		// Scrapy follows only one redirect to the seller's page.
		h := l.web.host(number)
		if h.offers(0) && h.kind != parked && !strings.Contains(string(items), h.page(0)) {
			lost = append(lost, h.page(0))
		}
	}
	return o.samples(lost), nil
}

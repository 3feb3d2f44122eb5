package gateway

import (
	"bytes"
	"context"
	_ "embed" // for the spider
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/folder"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

//go:embed testdata/shop.py
var shopSpider []byte

// The figures of ResumeScrapy.
const (
	scrapyTime      = "time against the cache"
	scrapyCPU       = "CPU against the cache"
	scrapyDelayTime = "time against the cache, with DOWNLOAD_DELAY"
	scrapyDelayCPU  = "CPU against the cache, with DOWNLOAD_DELAY"
)

// ResumeScrapy measures Scrapy under the real "egressfleet run --resume". The size is the number of saved pages.
func ResumeScrapy() runner.Part {
	return runner.Part{
		Name:        "resume-scrapy",
		Description: "Scrapy through saved pages, against its own HTTP cache.",
		Size:        10_000,
		ShortSize:   100,
		Figures: []runner.Figure{
			{Name: scrapyTime, Unit: "s"},
			{Name: scrapyCPU, Unit: "s"},
			{Name: scrapyDelayTime, Unit: "s"},
			{Name: scrapyDelayCPU, Unit: "s"},
		},
		Open: func(ctx context.Context, c runner.Config) (runner.Fixture, error) {
			s := &scrapyCrawl{pages: c.Size}
			if err := s.bed.open(ctx, subject{stub: httpsSites, start: s.start}); err != nil {
				return runner.Fixture{}, errors.Join(err, s.bed.close())
			}
			return runner.Fixture{Run: s.measure, Close: s.bed.close}, nil
		},
	}
}

// scrapyCrawl is a running fleet on the stub, in whose folder both a history and Scrapy's cache have all pages.
type scrapyCrawl struct {
	bed   testbed
	fleet folder.Fleet
	pages int
}

func (s *scrapyCrawl) start(ctx context.Context, b *testbed) error {
	list := filepath.Join(b.dir, "upstreams.txt")
	if err := os.WriteFile(list, []byte("http://"+loopback(b.upstreams[0])), 0o600); err != nil {
		return err
	}
	b.cleanups = append(b.cleanups, func() error { return s.fleet.Close(ctx) })
	if err := s.fleet.Create(ctx, "--list", list); err != nil {
		return err
	}

	settings, err := os.ReadFile(filepath.Join(s.fleet.Dir, "egressfleet.yaml"))
	if err != nil {
		return err
	}
	settings = bytes.Replace(settings, []byte(`{match: "*",`), []byte(`{match: "*", rate: 0,`), 1)
	var urls []byte
	for number := range s.pages {
		urls = fmt.Appendln(urls, shopPage{coding: gzipped, number: number}.url())
	}
	err = errors.Join(s.write("egressfleet.yaml", settings), s.write("urls.txt", urls), s.write("shop.py", shopSpider))
	if err != nil {
		return err
	}

	s.fleet.Env = append(s.fleet.Env, "SSL_CERT_FILE="+b.certificateFile())
	if err := s.fleet.Start(ctx); err != nil {
		return err
	}
	_, err = s.crawl(s.resumed(ctx), "-s HTTPCACHE_ENABLED=1", 0)
	return err
}

func (s *scrapyCrawl) write(name string, text []byte) error {
	return os.WriteFile(filepath.Join(s.fleet.Dir, name), text, 0o600) //nolint:gosec // the benchmark names it
}

// crawlScript takes its settings from a variable, because other arguments would begin another crawl. It ends with
// unfinished, so that the history stays.
const (
	crawlScript = "scrapy runspider shop.py -O items.jsonl $SETTINGS && exit 9"
	unfinished  = 9
)

func (s *scrapyCrawl) resumed(ctx context.Context) *exec.Cmd {
	return s.fleet.Command(ctx, "run", "--resume", "12h", "--", "sh", "-c", crawlScript)
}

func (s *scrapyCrawl) alone(ctx context.Context) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-c", crawlScript)
	cmd.Dir = s.fleet.Dir
	cmd.Env = s.fleet.Env
	return cmd
}

// crawl returns the time of cmd, and the CPU time of its processes and of the worker.
func (s *scrapyCrawl) crawl(cmd *exec.Cmd, settings string, wantFromDisk int) (cost, error) {
	cmd.Env = append(cmd.Environ(), "SETTINGS="+settings)
	before, err := s.fleet.Worker()
	if err != nil {
		return cost{}, err
	}
	start := time.Now()
	out, err := cmd.CombinedOutput()
	elapsed := time.Since(start)

	want := fmt.Appendf(nil, "<%d from disk>", wantFromDisk)
	if cmd.ProcessState.ExitCode() != unfinished || !bytes.Contains(out, want) {
		return cost{}, errors.Join(err, fmt.Errorf("the crawl with %q must print %s:\n%s", settings, want, out))
	}
	after, err := s.fleet.Worker()
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime() + after.CPU() - before.CPU()
	return cost{time: elapsed, cpu: cpu}, err
}

func (s *scrapyCrawl) measure(ctx context.Context, iteration int) (runner.Samples, error) {
	var cached, resumed, delayed cost
	err := runner.Alternate(iteration, func() (err error) {
		// Without a proxy, a page that the cache lacks must not be requested.
		cached, err = s.crawl(s.alone(ctx), "-s HTTPCACHE_ENABLED=1 -s HTTPCACHE_IGNORE_MISSING=1", s.pages)
		return err
	}, func() (err error) {
		resumed, err = s.crawl(s.resumed(ctx), "", s.pages)
		if err != nil {
			return err
		}
		const ofNewProject = "-s DOWNLOAD_DELAY=1 -s CONCURRENT_REQUESTS_PER_DOMAIN=1"
		delayed, err = s.crawl(s.resumed(ctx), ofNewProject, s.pages)
		return err
	})
	return runner.Samples{
		scrapyTime:      {Value: resumed.time.Seconds(), Baseline: cached.time.Seconds()},
		scrapyCPU:       {Value: resumed.cpu.Seconds(), Baseline: cached.cpu.Seconds()},
		scrapyDelayTime: {Value: delayed.time.Seconds(), Baseline: cached.time.Seconds()},
		scrapyDelayCPU:  {Value: delayed.cpu.Seconds(), Baseline: cached.cpu.Seconds()},
	}, err
}

package pacing

import (
	"context"
	_ "embed" // for the spider
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// crawlerKind is a way to run Scrapy, by its name in the table.
type crawlerKind string

const (
	fixedDelay   crawlerKind = "`DOWNLOAD_DELAY=1`"
	autoThrottle crawlerKind = "AutoThrottle"
	underRun     crawlerKind = "`run`"
)

var crawlerKinds = []crawlerKind{fixedDelay, autoThrottle, underRun}

// AutoThrottle has the delay as its minimum, so that all three aim at the same rate.
var scrapySettings = map[crawlerKind]string{
	fixedDelay:   `{"DOWNLOAD_DELAY": 1}`,
	autoThrottle: `{"DOWNLOAD_DELAY": 1, "AUTOTHROTTLE_ENABLED": true}`,
	underRun:     `{}`,
}

//go:embed testdata/endless.py
var spider []byte

// startCrawler starts one process for all the sites of a crawler. The summary of `run` goes to standard error.
func (l *lab) startCrawler(ctx context.Context, kind crawlerKind) (*program.Process, error) {
	argv := []string{crawler.SystemPython, l.file("endless.py"), scrapySettings[kind]}
	for _, s := range l.sites {
		if s.crawler == kind {
			argv = append(argv, s.url)
		}
	}

	var cmd *exec.Cmd
	if kind == underRun {
		// A cancelled context would kill `run` before it has deleted its proxies.
		cmd = l.fleet.Command(context.WithoutCancel(ctx), append([]string{"run", "--no-proxy=", "--"}, argv...)...)
	} else {
		cmd = exec.Command(argv[0], argv[1:]...) //nolint:gosec // our own spider
		cmd.Env = []string{"HOME=" + l.dir}
	}
	cmd.Stderr = os.Stderr
	return program.StartWithLogFile("Scrapy with "+string(kind), cmd, l.file("given-up.log"))
}

// parseGivenUp reads the spiders' output. It returns when they gave up a page, by the URL of the site.
//
// The site's log cannot tell that. It lacks the attempts that the gateway has answered itself, so it would hide some of
// the pages that are lost under `run`.
func parseGivenUp(text string) (map[string][]time.Time, error) {
	times := map[string][]time.Time{}
	for line := range strings.Lines(text) {
		var milliseconds int64
		var siteURL string
		if _, err := fmt.Sscan(line, &milliseconds, &siteURL); err != nil {
			return nil, fmt.Errorf("the spider's output: %q: %w", line, err)
		}
		times[siteURL] = append(times[siteURL], time.UnixMilli(milliseconds))
	}
	return times, nil
}

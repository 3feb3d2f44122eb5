package broad

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/folder"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// lab has the exits, the sites and the fleet folder of one crawl.
type lab struct {
	*exits
	dir   string
	fleet folder.Fleet
}

// withLab gives do a lab, and closes it afterwards.
func withLab(ctx context.Context, w web, do func(*lab) error) (err error) {
	l := new(lab)
	if l.dir, err = os.MkdirTemp("", "bench-broad-"); err != nil {
		return err
	}
	l.exits, err = startExits(ctx, w)
	defer func() { err = errors.Join(err, l.fleet.Close(ctx), l.close(), os.RemoveAll(l.dir)) }()
	if err != nil {
		return err
	}
	if err := os.WriteFile(l.file("sites.crt"), l.caPEM, 0o600); err != nil {
		return err
	}
	return do(l)
}

func (l *lab) file(name string) string { return filepath.Join(l.dir, name) }

func (l *lab) trustSites() string { return "SSL_CERT_FILE=" + l.file("sites.crt") }

func (l *lab) writeExits() error {
	return os.WriteFile(l.file("exits.txt"), []byte(strings.Join(l.urls, "\n")), 0o600)
}

// startFleet starts the folder of `init --agent` on the exits. It is up before the run, so that its worker can be
// measured afterwards.
func (l *lab) startFleet(ctx context.Context) error {
	if err := l.writeExits(); err != nil {
		return err
	}
	if err := l.fleet.Create(ctx, "--list", l.file("exits.txt")); err != nil {
		return err
	}
	l.fleet.Env = append(l.fleet.Env, l.trustSites())
	return l.fleet.Start(ctx)
}

// outcome is what the crawler, the sites and the system say about one crawl.
type outcome struct {
	crawlLog
	fetchesPerOrigin float64
	brokenRules      []string
	worker           usage.Usage // at the end
	cpuPerPage       float64     // of the worker, in microseconds
	problems         []v1.FleetProblem
}

// crawlAlone is the baseline.
func crawlAlone(ctx context.Context, w web, atOnce int) (o outcome, _ error) {
	err := withLab(ctx, w, func(l *lab) (err error) {
		o, err = l.crawl(ctx, crawlOrder{AtOnce: atOnce, Exits: l.urls}, l.trustSites())
		return err
	})
	return o, err
}

// crawl runs the crawler without `run`.
func (l *lab) crawl(ctx context.Context, order crawlOrder, env ...string) (o outcome, _ error) {
	argv, err := l.crawlerArgs(order)
	if err != nil {
		return o, err
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // our own program
	cmd.Env = env
	if out, err := cmd.CombinedOutput(); err != nil {
		return o, fmt.Errorf("the crawler: %w\n%s", err, out)
	}
	o.fetchesPerOrigin, o.brokenRules = l.log.verdict()
	err = l.readLog(&o.crawlLog)
	return o, err
}

func crawlUnderRun(ctx context.Context, w web, atOnce int) (o outcome, _ error) {
	err := withLab(ctx, w, func(l *lab) error {
		argv, err := l.crawlerArgs(crawlOrder{AtOnce: atOnce})
		if err != nil {
			return err
		}
		if o, err = l.run(ctx, argv, pagesPerHost); err != nil {
			return err
		}
		return l.readLog(&o.crawlLog)
	})
	return o, err
}

// run runs a crawler under `run`, whose summary goes to standard error. The crawler asks each host for a number
// of pages, and only those of the dead hosts may be missing.
func (l *lab) run(ctx context.Context, argv []string, pages int) (o outcome, _ error) {
	if err := l.startFleet(ctx); err != nil {
		return o, err
	}
	before, err := l.fleet.Worker()
	if err != nil {
		return o, err
	}
	maxMissing := strconv.Itoa(pages * l.web.deadHosts())
	cmd := l.fleet.Command(ctx, append([]string{"run", "--max-missing", maxMissing, "--"}, argv...)...)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return o, fmt.Errorf("egressfleet run: %w", err)
	}
	if o.worker, err = l.fleet.Worker(); err != nil {
		return o, err
	}
	o.cpuPerPage = float64((o.worker.CPU() - before.CPU()).Microseconds()) / float64(l.web.Hosts*pagesPerHost)
	o.fetchesPerOrigin, o.brokenRules = l.log.verdict()

	text, exitErr := l.fleet.Command(ctx, "status", "-o", "json").Output() // it fails if it has a problem to show
	var status v1.FleetStatus
	if err := json.Unmarshal(text, &status); err != nil {
		return o, fmt.Errorf("egressfleet status: %w", errors.Join(exitErr, err))
	}
	o.problems = status.Problems
	return o, nil
}

func (l *lab) crawlerArgs(order crawlOrder) ([]string, error) {
	order.Web = l.web
	order.LogFile = l.file("crawl.json")
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(order)
	return []string{self, CrawlerCommand, string(text)}, err
}

func (l *lab) readLog(log *crawlLog) error {
	text, err := os.ReadFile(l.file("crawl.json"))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, log)
}

package pacing

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/folder"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// pair is one row of the comparison.
type pair struct {
	kind    siteKind
	crawler crawlerKind
}

// pairs returns all rows in the order of the table.
func pairs() (all []pair) {
	for _, kind := range siteKinds {
		for _, crawler := range crawlerKinds {
			all = append(all, pair{kind, crawler})
		}
	}
	return all
}

// lab has the sites, nginx, the fleet folder and the crawlers of one measurement.
type lab struct {
	dir      string
	sites    []*site
	nginx    *program.Process
	visitors *http.Client
	fleet    folder.Fleet
	crawlers []*program.Process
}

func (l *lab) file(name string) string { return filepath.Join(l.dir, name) }

// open starts the sites and writes the folder. The caller must call close, even after an error.
func (l *lab) open(ctx context.Context) (err error) {
	if l.dir, err = os.MkdirTemp("", "bench-pacing-"); err != nil {
		return err
	}
	port, err := ports.Take()
	if err != nil {
		return err
	}
	var addresses []net.IP
	for _, p := range pairs() {
		s, err := startSite(p, port)
		if err != nil {
			return err
		}
		l.sites = append(l.sites, s)
		addresses = append(addresses, net.ParseIP(s.ip))
	}

	certificate, err := certificates.Generate(time.Now().Add(24*time.Hour), addresses...)
	if err != nil {
		return err
	}
	l.visitors = &http.Client{Transport: &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: certificate.Roots()},
		DisableKeepAlives: true,
	}}
	err = errors.Join(
		os.WriteFile(l.file("sites.crt"), certificate.PEM, 0o600),
		os.WriteFile(l.file("sites.key"), certificate.KeyPEM, 0o600),
		os.WriteFile(l.file("endless.py"), spider, 0o600))
	if err != nil {
		return err
	}
	if err := l.startNginx(ctx); err != nil {
		return err
	}

	const proxies = 2 // as init writes
	if err := l.fleet.CreateLocal(ctx, proxies); err != nil {
		return err
	}
	l.fleet.Env = append(l.fleet.Env,
		"SSL_CERT_FILE="+l.file("sites.crt"),
		"EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS=loopback", // the sites are on loopback
	)
	return nil
}

// crawl returns when every site has been crawled for duration, and has logged the requests of that time.
func (l *lab) crawl(ctx context.Context, duration time.Duration) error {
	processes := map[crawlerKind]*program.Process{}
	for _, kind := range crawlerKinds {
		process, err := l.startCrawler(ctx, kind)
		if err != nil {
			return err
		}
		processes[kind] = process
		l.crawlers = append(l.crawlers, process)
	}

	group, ctx := errgroup.WithContext(ctx)
	for _, s := range l.sites {
		group.Go(func() error { return l.accompany(ctx, s, processes[s.crawler], duration) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return errors.Join(l.nginx.Alive(), l.stopCrawlers())
}

// accompany sends a site its other visitors while it is crawled. It fails if the crawler has ended early.
func (l *lab) accompany(ctx context.Context, s *site, crawler *program.Process, duration time.Duration) error {
	err := crawler.WaitUntil(ctx, program.StartTimeout, func(context.Context) error {
		select {
		case <-s.crawlStarted:
			return nil
		default:
			return fmt.Errorf("%s has had no request", s.url)
		}
	})
	if err != nil {
		return err
	}

	// nginx logs a request at its end, which for the last one may be a whole timeout later.
	end := time.Now().Add(duration + backendTimeout + time.Second)
	if err := s.sendVisitors(ctx, l.visitors, duration); err != nil {
		return fmt.Errorf("a visitor: %w", err)
	}
	if err := sleep.For(ctx, time.Until(end)); err != nil {
		return err
	}
	return crawler.Alive()
}

func (l *lab) stopCrawlers() (err error) {
	for _, crawler := range l.crawlers {
		err = errors.Join(err, stopCrawler(crawler))
	}
	l.crawlers = nil
	return err
}

// stopCrawler accepts a death by SIGTERM, which is how `run` ends if its command answers that signal by exiting with 0.
func stopCrawler(crawler *program.Process) error {
	err := crawler.Terminate(syscall.SIGTERM, program.StopTimeout)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		status, _ := exit.Sys().(syscall.WaitStatus)
		if status.Signal() == syscall.SIGTERM {
			return nil
		}
	}
	return err
}

func (l *lab) close(ctx context.Context) error {
	err := errors.Join(l.stopCrawlers(), l.fleet.Close(ctx), l.nginx.Terminate(syscall.SIGTERM, program.StopTimeout))
	for _, s := range l.sites {
		s.close()
	}
	return errors.Join(err, os.RemoveAll(l.dir))
}

// scores reads the logs of a finished crawl.
func (l *lab) scores(duration time.Duration) (scoreTable, error) {
	accessLog, err := os.ReadFile(l.file("access.log"))
	if err != nil {
		return nil, err
	}
	requests, err := parseAccessLog(string(accessLog))
	if err != nil {
		return nil, err
	}
	spiderOutput, err := os.ReadFile(l.file("given-up.log"))
	if err != nil {
		return nil, err
	}
	givenUp, err := parseGivenUp(string(spiderOutput))
	if err != nil {
		return nil, err
	}

	table := scoreTable{}
	for _, s := range l.sites {
		table[s.pair] = newScore(requests[s.ip], givenUp[s.url], duration)
	}
	return table, nil
}

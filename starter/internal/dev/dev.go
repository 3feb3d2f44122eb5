// Package dev runs a whole fleet on one machine: it supervises a Temporal dev server and a
// worker, applies sample proxies, and cleans up their instances and state.
package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/codec"
)

// readyLine is the last line of a run that is up; scripts wait for it.
const readyLine = "egressfleet is ready"

// dev runs until ctx ends, which is no error once all is up, or a process dies.
func Run(ctx context.Context, s Settings, keys *codec.Ring, out io.Writer) error {
	// In "make run | tee log" a Ctrl-C ends tee first. The write that finds nobody must
	// not end us before what we started.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	defer signal.Stop(pipe)
	home, err := openHome(s.dir)
	if err != nil {
		return err
	}
	defer home.close()
	if err := errors.Join(s.checkFree(ctx), s.checkBinaries(), s.checkSamples(ctx), s.check()); err != nil {
		return err
	}
	if err := s.forget(home); err != nil {
		return err
	}
	if err := s.record(home); err != nil {
		return err
	}
	alive, died := context.WithCancelCause(ctx)
	defer died(nil)
	r := &devRun{out: out, settings: s, home: home, keys: keys, died: died}
	err = r.up(alive)
	if err == nil {
		<-alive.Done()
	}
	r.down(ctx)
	left := r.leave(ctx)
	return errors.Join(r.verdict(ctx, alive, err), left)
}

func (s Settings) checkSamples(ctx context.Context) error {
	proxies, err := s.sampleProxies()
	if err != nil {
		return err
	}
	return checkSamplePorts(ctx, s.samplesFile(), proxies)
}

// verdict says how the run ended: by a process that died, by a step that failed, or
// because somebody wanted it.
func (r *devRun) verdict(ctx, alive context.Context, failed error) error {
	cause := context.Cause(alive)
	if dead, ok := errors.AsType[*deadError](cause); ok {
		return dead
	}
	switch {
	case failed == nil:
		r.say("%s", r.settings.farewell())
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted before all was up; what was started is stopped")
	default:
		return failed
	}
}

// devRun is one run: what has been started so far.
type devRun struct {
	out      io.Writer
	settings Settings
	home     *devHome
	keys     *codec.Ring // what encrypts, for the worker too; there may be none
	died     context.CancelCauseFunc
	beside   *child // what the run is on; there may be none
	server   *child
	worker   *child
}

// say writes a line of progress.
func (r *devRun) say(format string, args ...any) {
	_, _ = fmt.Fprintf(r.out, format+"\n", args...)
}

// step is a part of coming up, with the longest it may take on a slow machine.
type step struct {
	what  string
	limit time.Duration
	do    func(context.Context) error
}

// up starts everything and prints the page. It returns the first failure.
func (r *devRun) up(ctx context.Context) error {
	for _, s := range []step{
		{"starting the Temporal dev server", 2 * time.Minute, r.startServer},
		{"starting the worker", 2 * time.Minute, r.startWorker},
		{"applying the sample proxies", time.Minute, r.applySamples},
		{"waiting until they carry traffic", 3 * time.Minute, r.waitSamples},
	} {
		r.say("%s …", s.what)
		within, cancel := context.WithTimeoutCause(ctx, s.limit, fmt.Errorf("took longer than %s", s.limit))
		err := s.do(within)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", s.what, err)
		}
	}
	return r.printPage(ctx)
}

// down stops what was started: the worker first, so that it can tell Temporal what
// its last activities came to. A second Ctrl-C kills instead of waiting.
func (r *devRun) down(ctx context.Context) {
	hurry, stop := signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, c := range []struct {
		*child
		grace time.Duration
	}{{r.worker, workerGrace}, {r.server, serverGrace}, {r.beside, serverGrace}} {
		if c.child != nil && !c.gone() {
			r.say("stopping %s …", c.name)
			c.stop(hurry, c.grace)
		}
	}
}

// checkBinaries looks for the programs beside this one.
func (s Settings) checkBinaries() error {
	for _, name := range append([]string{temporalBinary, workerBinary}, s.beside[:min(1, len(s.beside))]...) {
		if _, err := os.Stat(filepath.Join(s.binaries, name)); err != nil {
			return fmt.Errorf("%w; \"make run\" builds it", err)
		}
	}
	return nil
}

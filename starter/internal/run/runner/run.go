package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/terminal"
)

const (
	// How long a run waits for a stopped fleet to return. Only the user, or a service manager, starts "up" again.
	patienceWithUp   = time.Minute
	patienceWithHost = 3 * time.Second

	// meterInterval is how often the backends are listed, so that the cost includes the instances that are replaced.
	meterInterval = 2 * time.Minute
	meterTimeout  = 10 * time.Second

	// timeoutGrace is how long a command has to finish after its --timeout, and killTimeout how long it has to die then.
	timeoutGrace = time.Minute
	killTimeout  = 10 * time.Second
)

// run is one call of Run.
type run struct {
	Options
	out     io.Writer // Options.Out, with a prefix
	signals chan os.Signal
	noProxy clientenv.NoProxy
	meter   *runsummary.Meter
	// hasExit is closed once the gateway has an exit for the run.
	hasExit chan struct{}

	// discreetError, if set, replaces in a message an error that quotes the command line, which may have a secret.
	discreetError string

	settings settings.Folder // zero until the folder has been entered
	fleet    *membership     // nil until its locks are open

	summary runsummary.Summary
	traffic runlink.Traffic
	ending  ending
}

// Run carries out a run, and returns the exit code for it. An error, if any, is still to be printed. ctx must end with
// the first signal. It ends only the wait for the fleet: once the command runs, that decides when the run is over.
func Run(ctx context.Context, opts Options) (exitCode int, err error) {
	defer child.CatchSIGPIPE()()
	signals, stop := catchSignals()
	defer stop()
	start := time.Now()
	r := &run{
		Options: opts,
		out:     &prefixedOutput{to: opts.Out},
		signals: signals,
		meter:   runsummary.NewMeter(start),
		hasExit: make(chan struct{}),
		summary: runsummary.Summary{StartedAt: start.UTC()},
	}
	// Opening the file first reports a wrong path before the crawl, and leaves no earlier summary to mislead.
	summaryFile, summaryErr := createSummary(opts.SummaryFile)
	summaryPath, _ := filepath.Abs(opts.SummaryFile) // before the run enters the folder
	err, cleanupErr := r.carryOut(ctx, summaryErr)
	err = r.finishSummary(ctx, err, cleanupErr)
	_, _ = io.WriteString(opts.Out, r.summary.Text())
	fail := func(cause error) {
		err = errors.Join(err, cause)
		r.summary.ExitCode = ExitFailure
		r.summary.Error = err.Error()
	}
	if writeErr := r.writeSummary(summaryFile); writeErr != nil {
		fail(writeErr)
	}
	r.notifyIfNeeded(ctx)

	// The other runs may take hours, so the summary and the message have not waited for them.
	if leftErr := r.outlastHost(context.WithoutCancel(ctx)); leftErr != nil {
		fail(leftErr)
		if summaryFile != nil {
			rewritten, createErr := createSummary(summaryPath)
			err = errors.Join(err, createErr, r.writeSummary(rewritten))
		}
		r.notifyIfNeeded(ctx)
	}
	if r.fleet != nil {
		r.fleet.locks.close()
	}
	return r.summary.ExitCode, err
}

// createSummary returns nil if there is no path.
func createSummary(path string) (file *os.File, err error) {
	if path != "" {
		file, err = os.Create(path) //nolint:gosec // the user's own choice
	}
	if err != nil {
		return nil, fmt.Errorf("--summary: %w", err)
	}
	return file, nil
}

// writeSummary closes file, which may be nil.
func (r *run) writeSummary(file *os.File) error {
	if file == nil {
		return nil
	}
	encoder := json.NewEncoder(file)
	encoder.SetIndent("", "  ")
	if err := errors.Join(encoder.Encode(r.summary), file.Close()); err != nil {
		return fmt.Errorf("--summary: %w", err)
	}
	return nil
}

// prepare checks the flags, and looks the command up from where the user is.
func (r *run) prepare() (_ *exec.Cmd, err error) {
	if r.UsageErr != nil {
		r.discreetError = "the command line is wrong; the output of the run says how"
		return nil, r.UsageErr
	}
	if err := r.check(); err != nil {
		return nil, err
	}
	r.noProxy, err = clientenv.ParseNoProxy(r.NoProxy)
	if err != nil {
		r.discreetError = "--no-proxy has an entry that is not a host"
		return nil, fmt.Errorf("--no-proxy: %w", err)
	}
	cmd, err := r.Command.prepare()
	if err != nil && r.Command.name() == "" {
		r.discreetError = "its command cannot be run; put the program first, and each argument into a word of its own"
	}
	return cmd, err
}

// carryOut returns the failures before and during the command, and that of the cleanup.
func (r *run) carryOut(ctx context.Context, summaryErr error) (err, cleanupErr error) {
	cmd, prepareErr := r.prepare()
	// Whatever is wrong, the folder says whom to tell.
	err = folder.Enter(cmp.Or(r.Dir, "."))
	if err == nil {
		r.settings = settings.InForce()
	}
	if err := cmp.Or(summaryErr, prepareErr, err); err != nil {
		return err, nil
	}
	if err := r.checkToken(r.settings.API.TokensFile); err != nil {
		return err, nil
	}
	stateDir, err := filepath.Abs(folder.StateDir)
	if err != nil {
		return err, nil
	}
	state := statedir.At(stateDir)
	locks, err := openLocks(state)
	if err != nil {
		return err, nil
	}

	timeout := fmt.Errorf("no exit was ready within the --start-timeout of %s", r.StartTimeout)
	starting, cancel := context.WithTimeoutCause(ctx, r.StartTimeout, timeout)
	defer cancel()
	lasting := context.WithoutCancel(ctx)
	down := cleanup.DownOptions{Types: r.Types, Settings: r.settings, Dir: r.Dir}
	r.fleet = &membership{state: state, locks: locks, cleanup: down, out: r.out}
	err = r.fleet.join(starting)
	stopMeter := r.startMeter(lasting, state)
	if err == nil {
		err = r.runAttached(starting, cmd, state)
	}
	stopMeter()
	return err, r.fleet.leave(lasting)
}

// runAttached runs cmd through the fleet, unless starting ends before there is an exit.
func (r *run) runAttached(starting context.Context, cmd *exec.Cmd, state *statedir.Dir) error {
	if err := os.MkdirAll(state.Path(statedir.RunsDir), statedir.DirMode); err != nil {
		return err
	}
	parent := state.Path(statedir.RunsDir)
	// Without a locale, as under cron, Java cannot open a trust store whose path is not ASCII. PHP splits at a colon.
	if strings.ContainsFunc(parent, func(r rune) bool { return r > unicode.MaxASCII || r == ':' }) {
		parent = os.TempDir()
	}
	dir, err := os.MkdirTemp(parent, "egressfleet-run-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	a, err := r.newAttachment(state)
	if err != nil {
		return err
	}

	a.hello.StartBy, _ = starting.Deadline()
	attached, detach := context.WithCancel(context.WithoutCancel(starting))
	detached := make(chan struct{})
	var keepErr error
	go func() {
		defer close(detached)
		keepErr = a.keep(attached)
	}()
	cmd.Env, err = clientenv.New(os.Environ(), clientenv.Options{
		Proxy: netip.MustParseAddrPort(a.port.Addr().String()), NoProxy: r.noProxy, CA: a.hello.Certificate, Dir: dir,
		WorkDir: cmd.Dir,
	})
	if err == nil {
		err = r.executeWhenReady(starting, cmd, a, detached)
	}
	detach()
	<-detached
	r.traffic = a.traffic
	r.summary.Incomplete = a.incomplete
	return errors.Join(err, keepErr)
}

func (r *run) newAttachment(state *statedir.Dir) (_ *attachment, err error) {
	a := &attachment{
		hello:    runlink.Hello{UID: os.Geteuid(), Token: r.Token, User: r.User},
		patience: patienceWithUp,
		out:      r.out,
		ready:    r.hasExit,
	}
	if _, startedByRun := state.BeforeRun(); startedByRun {
		a.patience = patienceWithHost
	}
	if !r.NoIntercept { // the key is never stored, so the CA ends with the run
		a.hello.Certificate, a.hello.Key, err = ca.Generate(nil, time.Now())
		if err != nil {
			return nil, err
		}
	}
	a.port, err = listenForCommand(state.Path(), a.hello)
	return a, err
}

// executeWhenReady leaves it to the caller to report why a has become detached.
func (r *run) executeWhenReady(starting context.Context, cmd *exec.Cmd, a *attachment, detached <-chan struct{}) error {
	select {
	case <-detached:
		return nil
	case <-a.ready:
	case <-starting.Done():
	}
	if starting.Err() != nil {
		return fmt.Errorf("%w\n%s", context.Cause(starting), cmp.Or(a.lastWait(), "the gateway has not answered"))
	}
	r.warnOfIgnoredSettings()
	r.announceCommand()
	e, err := start(cmd, config.EnvRunGateway+"=http://"+a.port.Addr().String(), r.out)
	if err != nil {
		return err
	}
	stopWatch := r.watchForDirectCrawl(context.WithoutCancel(starting), e.family)
	bounds := limits{timeout: r.Timeout, grace: timeoutGrace, afterKill: killTimeout}
	r.ending = e.wait(r.signals, detached, bounds, a.beginWindDown)
	stopWatch()
	if r.ending.exitCode == nil {
		return fmt.Errorf("the command has survived SIGKILL; end process %d yourself", cmd.Process.Pid)
	}
	return nil
}

// warnOfIgnoredSettings warns of a faulty egressfleet.yaml, and of an inherited no_proxy that the run replaces.
func (r *run) warnOfIgnoredSettings() {
	var warnings []string
	if fault := r.settings.Fault; fault != nil {
		reason := strings.ReplaceAll(fault.Error(), "\n", " ")
		warnings = append(warnings, "the fleet runs with its last good settings: "+reason)
	}
	if replaced := r.noProxy.Replaced(os.Getenv); replaced != "" {
		warnings = append(warnings, replaced)
	}
	for _, warning := range warnings {
		r.warn(warning)
	}
	r.summary.SetUpWarnings = warnings
}

func (r *run) warn(warning string) { _, _ = fmt.Fprintln(r.out, "warning: "+terminal.Clean(warning)) }

// watchForDirectCrawl warns of each program of the command that bypasses the proxy, until stop is called.
func (r *run) watchForDirectCrawl(ctx context.Context, family *process.Family) (stop func()) {
	exempt := clientenv.Addresses{List: r.noProxy, Lookup: func(ctx context.Context, name string) ([]netip.Addr, error) {
		return net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	}}
	found := func(c process.Connection) {
		r.summary.Direct = append(r.summary.Direct, c)
		r.warn(runsummary.DirectWarning(c, r.noProxy))
	}
	unsure := func(c process.Connection) {
		_, _ = fmt.Fprintln(r.out, terminal.Clean(runsummary.UnsureNote(c)))
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		process.WatchDirect(ctx, process.WatchOptions{
			Sample:      process.Sampler(family),
			IsExempt:    exempt.Has,
			MayBeExempt: exempt.MayMiss,
			Found:       found,
			Unsure:      unsure,
		})
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

func (r *run) announceCommand() {
	line := "starting the command"
	if fleet, running := isRunning(); running {
		line += "; the fleet's page is at " + fleet.API + "/"
	}
	_, _ = fmt.Fprintln(r.out, line)
}

// startMeter lists the backends now and then, and once there is an exit. stop lists them for the last time, which
// alone would find nothing after "egressfleet down".
func (r *run) startMeter(ctx context.Context, state *statedir.Dir) (stop func()) {
	list := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, meterTimeout)
		defer cancel()
		listing, err := inventory.OfFolder(ctx, state, r.Types)
		if err != nil {
			return retry.Final(err)
		}
		r.meter.Add(listing, time.Now())
		return listing.CurrentErr()
	}

	periodic, cancel := context.WithCancel(ctx)
	var listing sync.WaitGroup
	listing.Go(func() {
		hasExit := r.hasExit
		for {
			select {
			case <-hasExit:
				hasExit = nil
			case <-time.After(meterInterval):
			case <-periodic.Done():
				return
			}
			_ = retry.Begin(retry.BriefLimit, func(string) {}).Do(periodic, func() error { return list(periodic) })
		}
	})

	return func() {
		cancel()
		listing.Wait()
		_ = list(ctx) // the summary says if a provider has never answered
	}
}

// finishSummary takes the results of carryOut, and returns the error to print.
func (r *run) finishSummary(ctx context.Context, err, cleanupErr error) error {
	s := &r.summary
	end := time.Now()
	s.EndedAt = end.UTC()
	s.Cost = r.meter.Cost(end, r.traffic.ProviderBytes)
	s.CommandExitCode = r.ending.exitCode
	s.CutShortBy = r.ending.cutShortBy()
	s.LeftBehind = r.ending.leftBehind
	s.NoProxy = r.noProxy
	s.SetTraffic(r.traffic)
	s.WarnOfIdleExits(runsummary.Crawl{Took: r.ending.took, MayRotate: r.mayRotate(), IsBilled: r.meter.IsBilled})

	notRunnable, isNotRunnable := errors.AsType[commandError](err)
	switch {
	case ctx.Err() != nil && errors.Is(err, context.Cause(ctx)):
		r.ending.signal = r.firstSignal()
		s.ExitCode = exitSignalBase + int(r.ending.signal)
		err = errors.New("interrupted before the command was started")
	case isNotRunnable:
		s.ExitCode = notRunnable.exitCode()
	case err != nil:
		s.ExitCode = ExitFailure
	case r.ending.timedOut:
		s.ExitCode = exitTimedOut
	default:
		s.ExitCode = *s.CommandExitCode
	}
	if cleanupErr != nil {
		s.ExitCode = ExitFailure
	}
	err = errors.Join(err, cleanupErr)
	if err != nil {
		s.Error = err.Error()
	}
	return err
}

// firstSignal returns the signal that has interrupted the start.
func (r *run) firstSignal() syscall.Signal {
	select {
	case received := <-r.signals:
		number, _ := received.(syscall.Signal)
		return number
	default: // it came before the run began
		return syscall.SIGINT
	}
}

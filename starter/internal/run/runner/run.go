package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
	"github.com/egressfleet/egressfleet/starter/internal/run/resume"
	"github.com/egressfleet/egressfleet/starter/internal/run/runreport"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const (
	// How long a run waits for a stopped fleet to return. Only the user, or a service manager, starts "up" again.
	patienceWithUp   = time.Minute
	patienceWithHost = 3 * time.Second

	// meterInterval is how often the backends are listed, so that the cost includes the instances that are replaced.
	meterInterval = 2 * time.Minute
	meterTimeout  = 10 * time.Second

	// stopGrace is how long a command has to finish once the run ends it, and killTimeout how long it has to die then.
	stopGrace   = time.Minute
	killTimeout = 10 * time.Second
)

const containerWarning = "run is process 1, as in a container, whose stop leaves the VMs billed unless run has " +
	`time to delete them; use "docker run --init --stop-timeout 1200", and keep the folder on a volume; ` +
	"in Kubernetes, set shareProcessNamespace and terminationGracePeriodSeconds"

// run is one call of Run.
type run struct {
	Options
	output  *terminal.Output // writes to Options.Out
	out     io.Writer        // output, with a prefix
	signals chan os.Signal
	noProxy clientenv.NoProxy
	meter   *runsummary.Meter
	// hasExit is closed once the gateway has an exit for the run.
	hasExit chan struct{}

	// discreetError, if set, replaces in a message an error that quotes the command line, which may have a secret.
	discreetError string

	settings    settings.Folder   // zero until the folder has been entered
	kept        *runreport.Writer // nil until then
	fleet       *membership       // nil until its locks are open
	crawl       *resume.Crawl     // nil without a history
	commandHash string            // see runreport.Command

	summary     runsummary.Summary
	summaryFile summaryFile
	missingFile missingFile
	traffic     runlink.Traffic
	ledger      *runsummary.Ledger
	warnings    warningLog // that out has printed
	ending      ending
}

// Run carries out a run, and returns how this process is to end. An error, if any, is still to be printed. ctx must end
// with the first signal. It ends only the wait for the fleet: once the command runs, that decides when the run is over.
func Run(ctx context.Context, opts Options) (Exit, error) {
	defer child.CatchSIGPIPE()()
	signals, stop := catchSignals()
	defer stop()
	start := time.Now()
	out := terminal.NewOutput(opts.Out)
	defer out.Flush()
	r := &run{
		Options: opts,
		output:  out,
		signals: signals,
		meter:   runsummary.NewMeter(start),
		hasExit: make(chan struct{}),
		ledger:  runsummary.NewLedger(),
		summary: runsummary.Summary{StartedAt: start.UTC()},
	}
	r.out = io.MultiWriter(&r.warnings, prefixed{out})

	o := r.carryOut(ctx)
	o.listErr = r.writeMissing()
	r.keepLists()
	r.completeSummary()
	o.isPartial = r.summary.Shortfall != ""
	r.describeCrawl(o)
	_, _ = io.WriteString(r.output, r.summary.Text())
	o = r.report(ctx, o)
	if err := r.endCrawl(o.exitCode() == 0); err != nil {
		o.historyErr = err
		o = r.report(ctx, o)
	}
	if o.exitsForShortfall() {
		_, _ = fmt.Fprintf(r.out, "exiting with %d, because %s\n", ExitPartial, terminal.Clean(r.summary.Shortfall))
	}

	// The other runs may take hours, so the summary and the message have not waited for them.
	if err := r.outlastHost(context.WithoutCancel(ctx), o); err != nil {
		o.cleanupErr = err
		o = r.report(ctx, o)
	}
	if r.fleet != nil {
		r.fleet.locks.close()
	}
	if r.kept != nil {
		r.kept.Close()
	}
	return o.exit(), o.err()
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
	r.summary.Allowance, err = runsummary.ParseAllowance(r.MaxMissing)
	if err != nil {
		r.discreetError = "--max-missing is neither a number nor a share"
		return nil, fmt.Errorf("--max-missing: %w", err)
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

// carryOut does all that precedes the summary.
func (r *run) carryOut(ctx context.Context) outcome {
	cmd, err := r.enter()
	if err != nil {
		return outcome{runErr: settings.ExplainDenial(err)}
	}

	timeout := fmt.Errorf("no exit was ready within the --start-timeout of %s", r.StartTimeout)
	starting, cancel := context.WithTimeoutCause(ctx, r.StartTimeout, timeout)
	defer cancel()
	lasting := context.WithoutCancel(ctx)
	err = r.fleet.join(starting)
	stopMeter := r.startMeter(lasting, r.fleet.state)
	if err == nil {
		err = r.runAttached(starting, cmd, r.fleet.state)
	}
	stopMeter()

	if ctx.Err() != nil && errors.Is(err, context.Cause(ctx)) {
		err = interruptedError{r.firstSignal()}
	}
	cleanupErr := r.fleet.leave(lasting)
	return outcome{ending: r.ending, runErr: settings.ExplainDenial(err), cleanupErr: cleanupErr}
}

// enter makes the folder the working directory, and finds the mistakes that need no fleet.
func (r *run) enter() (*exec.Cmd, error) {
	if isInit := os.Getpid() == 1; isInit {
		r.warn(containerWarning)
	}
	reportsErr := r.createReports()
	cmd, prepareErr := r.prepare()
	command := r.identify()
	r.commandHash = command.Hash()
	// Whatever is wrong, the folder says whom to tell.
	err := folder.Enter(cmp.Or(r.Dir, "."))
	if err == nil {
		r.settings = settings.InForce()
		r.beginKeeping(command)
	}
	if err := cmp.Or(reportsErr, prepareErr, err); err != nil {
		return nil, err
	}
	if err := r.checkToken(r.settings.API.TokensFile); err != nil {
		return nil, err
	}

	stateDir, err := filepath.Abs(folder.StateDir)
	if err != nil {
		return nil, err
	}
	state := statedir.At(stateDir)
	if err := r.checkBudgets(state); err != nil {
		return nil, err
	}
	locks, err := openLocks(state)
	if err != nil {
		return nil, err
	}
	down := cleanup.DownOptions{Types: r.Types, Settings: r.settings, Dir: r.Dir}
	r.fleet = &membership{state: state, locks: locks, cleanup: down, out: r.out}
	return cmd, r.beginCrawl(state)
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
	r.ledger.CutPending() // the worker has had no time to end them
	return errors.Join(err, keepErr)
}

func (r *run) newAttachment(state *statedir.Dir) (_ *attachment, err error) {
	a := &attachment{
		hello:    runlink.Hello{UID: os.Geteuid(), Token: r.Token, User: r.User},
		patience: patienceWithUp,
		out:      r.out,
		ready:    r.hasExit,
		exits:    new(exitWatch),
		ledger:   r.ledger,
	}
	if _, startedByRun := state.BeforeRun(); startedByRun {
		a.patience = patienceWithHost
	}
	if r.crawl != nil {
		a.hello.History = r.crawl.RunDir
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
	direct := planDirectWatch(r.directFacts())
	if direct.notice != "" {
		_, _ = fmt.Fprintln(r.out, direct.notice)
	}
	r.announceCommand()
	e, err := start(cmd, config.EnvRunGateway+"=http://"+a.port.Addr().String(), r.out)
	if err != nil {
		return err
	}
	return r.await(context.WithoutCancel(starting), e, a, detached, direct.await)
}

// await returns once the execution is over. It ends the command if the fleet is lost, if the exits stay dead, or if the
// command connects directly.
func (r *run) await(
	ctx context.Context, e *execution, a *attachment, detached <-chan struct{}, awaitDirect directAwaiter,
) error {
	ctx, stopWatching := context.WithCancel(ctx)
	var watching sync.WaitGroup
	stops := make(chan stopReason, 3) // one for each sender
	watching.Go(func() {
		select {
		case <-detached:
			stops <- fleetLost
		case <-ctx.Done():
		}
	})
	watching.Go(func() {
		a.reportProgress(ctx, v1.Run{Program: r.Command.name(), StartedAt: r.summary.StartedAt}, r.summary.Allowance)
	})
	var deadErr error
	watching.Go(func() {
		deadErr = a.exits.awaitDeath(ctx, r.isOnline)
		if deadErr != nil {
			stops <- exitsDead
		}
	})
	// This fails the run even if the command has ended by itself, or for another reason, before it could be stopped.
	var directErr error
	watching.Go(func() {
		c, found := awaitDirect(ctx, e.family)
		if !found {
			return
		}
		r.summary.Direct = []process.Connection{c}
		directErr = directError(c, r.noProxy)
		stops <- wentDirect
	})

	bounds := limits{timeout: r.Timeout, grace: stopGrace, afterKill: killTimeout}
	r.ending = e.wait(r.signals, stops, bounds, a.beginWindDown)
	stopWatching()
	watching.Wait()
	return errors.Join(directErr, e.failure(r.ending, deadErr))
}

// warnOfIgnoredSettings warns of a faulty egressfleet.yaml, and of an inherited no_proxy that the run replaces.
func (r *run) warnOfIgnoredSettings() {
	var warnings []string
	if fault := r.settings.Fault; fault != nil {
		reason := strings.ReplaceAll(fault.Error(), "\n", " ")
		// The summary repeats this warning, and the file may have been corrected by then.
		warnings = append(warnings, "the run began with the fleet's last good settings: "+reason)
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

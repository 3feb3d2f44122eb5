package runner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/up"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// HostFlag is the hidden flag with which "egressfleet up" calls Host.
const HostFlag = "for-runs"

// leaseCheckInterval is how soon a host notices that its last run has been killed.
const leaseCheckInterval = time.Second

// hostStopTimeout is how long a host whose start is given up has to stop its worker and Temporal.
const hostStopTimeout = 5 * time.Minute

var errInUse = errors.New("another command has the folder")

// hostNews is what a host tells the run that has started it, as a line of JSON on its standard output.
type hostNews struct {
	Text    string `json:"text,omitempty"` // progress or a warning
	Started bool   `json:"started,omitempty"`
	Error   string `json:"error,omitempty"` // the start has failed
	InUse   bool   `json:"inUse,omitempty"` // with Error
}

// hostOutput writes text to the host's log, and to its run for as long as that lives.
type hostOutput struct {
	log io.Writer

	mu  sync.Mutex
	run *json.Encoder
}

func (o *hostOutput) Write(text []byte) (int, error) {
	_, _ = fmt.Fprintf(o.log, "%s %s", time.Now().Format(time.DateTime), text)
	o.tell(hostNews{Text: string(text)})
	return len(text), nil
}

func (o *hostOutput) tell(news hostNews) {
	o.mu.Lock()
	defer o.mu.Unlock()
	_ = o.run.Encode(news)
}

// Host runs the fleet of the folder in the working directory until ctx is done, which is how its last run stops it. If
// every run is killed instead, or the last one is killed while it cleans up, the host cleans up after them.
//
// SIGTERM does not stop it. That comes from a service manager, which has sent it to the runs too, and their commands
// need the fleet to finish.
func Host(ctx context.Context, types providertype.Table, toRun, log io.Writer) error {
	defer child.CatchSIGPIPE()()
	outlastSIGTERM()
	releaseInheritedPipes()           // which are meant for the command, and which the fleet would keep open for hours
	news := terminal.NewOutput(toRun) // a run reads nothing after Ctrl-Z
	defer news.Close()
	out := &hostOutput{log: log, run: json.NewEncoder(news)}
	locks, err := openLocks(statedir.At(folder.StateDir))
	if err != nil {
		return err
	}
	defer locks.close()

	// The host checks for killed runs while the fleet is still starting. The start can wait minutes for a provider, and
	// would then create instances that no run uses.
	isAbandoned := false
	needed, stop := context.WithCancel(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		defer stop()
		for !isAbandoned && sleep.For(needed, leaseCheckInterval) == nil {
			isAbandoned = locks.lockIfAbandoned()
		}
	})
	cfg := settings.InForce()
	err = up.ForRuns(needed, cfg, types, out, func(ctx context.Context) {
		out.tell(hostNews{Started: true})
		<-ctx.Done()
	})
	stop()
	watch.Wait()
	if err != nil {
		out.tell(hostNews{Error: err.Error(), InUse: up.IsInUse(err)})
	}
	switch {
	case isAbandoned:
	case ctx.Err() != nil:
		isAbandoned = locks.lockIfCleanupIsKilled()
	default:
		isAbandoned = locks.lockIfAbandoned()
	}
	if !isAbandoned {
		return err
	}
	_, _ = fmt.Fprintln(out, "every run has been killed; cleaning up …")
	before, startedByRun := statedir.At(folder.StateDir).BeforeRun()
	cleanupErr := cleanup.AfterRuns(context.WithoutCancel(ctx), cleanup.DownOptions{Types: types, Settings: cfg}, out)
	text := `FAILED: "egressfleet run" was killed; its fleet has stopped`
	if cleanupErr != nil {
		text += ", but could not be cleaned up: " + cleanupErr.Error()
	} else if startedByRun && before == statedir.HadInstances {
		text += `, but keeps its instances, because it was there before the run; "egressfleet down" deletes them` +
			" if you run it in " + folder.Here()
	}
	notifyOwner(ctx, cfg, text, out)
	return errors.Join(err, cleanupErr)
}

// outlastSIGTERM takes SIGTERM away from whatever is waiting for it. It then catches the signal again, because other
// programs would inherit that it is ignored.
func outlastSIGTERM() {
	signal.Ignore(syscall.SIGTERM)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM)
}

// startHost returns once a new host has started the fleet. After an error, the host has exited. Its text goes to out,
// also after the start. gone is closed when it has exited.
func startHost(ctx context.Context, state *statedir.Dir, out io.Writer) (gone <-chan struct{}, _ error) {
	logPath := state.Path(statedir.LogDir, statedir.FleetLog)
	host, news, err := spawnHost(logPath)
	if err != nil {
		return nil, fmt.Errorf("cannot start the fleet's process: %w", err)
	}
	started := make(chan struct{})
	exited := make(chan struct{})
	var last hostNews // valid after exited
	go func() {
		for decoder := json.NewDecoder(news); ; {
			var next hostNews
			if err := decoder.Decode(&next); err != nil {
				break
			}
			_, _ = io.WriteString(out, next.Text)
			if next.Started {
				close(started)
			}
			if next.Error != "" {
				last = next
			}
		}
		_ = host.Wait()
		close(exited)
	}()

	select {
	case <-started:
		return exited, nil
	case <-ctx.Done():
		stopHost(host.Process, exited, hostStopTimeout)
		if last.Error != "" {
			return nil, fmt.Errorf("%w: %s", context.Cause(ctx), last.Error)
		}
		return nil, context.Cause(ctx)
	case <-exited:
		if last.InUse {
			return nil, errInUse
		}
		if last.Error != "" {
			return nil, errors.New(last.Error)
		}
		tail := strings.TrimRight(logfile.Tail(logPath, 0), "\n")
		return nil, fmt.Errorf("the fleet's process has ended (%s); last lines of %s:\n%s",
			host.ProcessState, logPath, tail)
	}
}

// stopHost returns once a host has exited. One that is stuck can be killed without losing an instance: its worker then
// gets SIGTERM, and the deletion waits for that.
func stopHost(host *os.Process, exited <-chan struct{}, timeout time.Duration) {
	_ = host.Signal(stopsignal.Stop)
	select {
	case <-exited:
	case <-time.After(timeout):
		_ = host.Kill()
		<-exited
	}
}

// spawnHost gives the host a session of its own, so that no signal for the run's terminal or process group reaches it.
func spawnHost(logPath string) (_ *exec.Cmd, news io.Reader, _ error) {
	program, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	if err := os.MkdirAll(filepath.Dir(logPath), statedir.DirMode); err != nil {
		return nil, nil, err
	}
	log, err := logfile.Create(logPath)
	if err != nil {
		return nil, nil, err
	}
	defer log.Close()
	host := exec.Command(program, "up", "--"+HostFlag) //nolint:gosec // this very program
	host.Args[0] = os.Args[0]                          // the name in its hints
	host.Stderr = log
	host.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	news, err = host.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	return host, news, host.Start()
}

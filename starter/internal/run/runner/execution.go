package runner

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
)

const (
	// familyPollInterval is how often the command's processes are looked at after a signal.
	familyPollInterval = 250 * time.Millisecond
	// signalLag is how long a signal may take to reach this process after it has ended the command.
	signalLag = time.Second
	// lingerTime is how long other processes may outlast the command, as those of a browser do while they exit. It
	// exceeds signalLag.
	lingerTime = 5 * time.Second
)

// execution is a command that has been started, with the processes that it starts in turn.
//
// The crawler is often not the command itself, but inside a script. A signal ends the script's shell at once, while the
// crawler needs the gateway for some time yet. So after a signal, the execution lasts until all of them have exited.
type execution struct {
	signaller
	cmd    *exec.Cmd
	exited <-chan struct{} // closed when the command itself has
	out    io.Writer

	witnesses witnesses
	judgedAt  time.Time // the reach of the latest SIGTERM
}

// limits bound an execution.
type limits struct {
	timeout   time.Duration // until SIGTERM; 0 is none
	grace     time.Duration // from then until SIGKILL
	afterKill time.Duration // from then until the wait is given up
}

// stopReason is why a run ends its command, in the words of its summary.
type stopReason string

const (
	timedOut   stopReason = runsummary.TimedOut
	fleetLost  stopReason = runsummary.FleetLost
	exitsDead  stopReason = runsummary.ExitsDead
	wentDirect stopReason = runsummary.WentDirect
)

var stopNotices = map[stopReason]string{
	timedOut:   "the --timeout has passed",
	fleetLost:  "the run has lost its fleet",
	exitsDead:  "no exit has worked for an hour",
	wentDirect: "a program has connected to a site without the proxy",
}

// ending is how an execution has ended.
type ending struct {
	commandCode *int // as a shell would give it; nil if the command has not exited
	took        time.Duration
	// stoppedBy is the first reason for which the run itself has ended the command, or "".
	stoppedBy stopReason
	signal    syscall.Signal // the first that has asked this process for an end, or 0
	// leftBehind names a process that was still running after the command's regular end, if any.
	leftBehind string
}

func (e ending) cutShortBy() string {
	switch {
	case e.stoppedBy != "":
		return string(e.stoppedBy)
	case e.signal != 0:
		return unix.SignalName(e.signal)
	default:
		return ""
	}
}

// start starts cmd. ownVariable is as for process.Follow.
func start(cmd *exec.Cmd, ownVariable string, out io.Writer) (*execution, error) {
	_, hasTerminal := foregroundGroup()
	e := &execution{cmd: cmd, out: out}
	e.signaller = signaller{
		hasOwnGroup: !hasTerminal, asked: map[process.ID]bool{}, readers: map[process.ID]*sparedReader{},
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: e.hasOwnGroup}

	// The command of a killed run has lost its proxy, so it ends too.
	var err error
	e.exited, err = child.StartTied(cmd, func() {
		e.command = cmd.Process.Pid
		e.family = process.Follow(cmd.Process.Pid, ownVariable)
	})
	if err != nil {
		return nil, commandError{fmt.Errorf("cannot run %q: %w", cmd.Args[0], err)}
	}
	e.witnesses = startWitnesses()
	return e, nil
}

// wait returns once the execution is over. It passes signals on, and calls windDown whenever the command is asked to
// end.
//
// The timeout and the reasons from stops all end the command in the same way, and the first of them counts. A user's
// signal leads to no kill, because the command may be meant to survive it.
//
// A SIGTERM for every process does lead to one. systemd follows it with SIGKILL after 90 seconds by default, and a
// command that took all of that time would leave the instances billed.
func (e *execution) wait(
	signals chan os.Signal, stops <-chan stopReason, l limits, windDown func(runlink.WindDown),
) (end ending) {
	signal.Notify(signals, syscall.SIGQUIT) // which a JVM answers with a thread dump, and survives
	began := time.Now()
	defer func() { end.took = time.Since(began) }()
	defer func() { e.witnesses.dismiss() }()

	var timeout, kill, giveUp, poll <-chan time.Time
	if l.timeout > 0 {
		timeout = time.After(l.timeout)
	}

	isEnding := false // a signal has been passed on
	send := func(o order) {
		e.send(o)
		isEnding = true
		poll = time.After(familyPollInterval)
	}
	setDeadline := func(why string) {
		if kill != nil {
			return
		}
		e.say("%s; the command has %s to finish", why, explain.Duration(l.grace))
		windDown(runlink.WindDown{Until: time.Now().Add(l.grace), EndsInKill: true})
		kill = time.After(l.grace)
	}
	stop := func(reason stopReason) {
		if end.stoppedBy != "" {
			return
		}
		end.stoppedBy = reason
		setDeadline(stopNotices[reason])
		send(order{signal: syscall.SIGTERM, isOwn: true})
		send(order{signal: syscall.SIGCONT}) // a process that has been stopped could not finish
	}
	passOn := func(number syscall.Signal) {
		if e.isRepetition(number) {
			return
		}
		reached := e.reachOf(number)
		if asksForEnd(number) {
			end.signal = cmp.Or(end.signal, number)
			if reached == reachedAll {
				setDeadline("every process has got SIGTERM, as when a service is stopped")
			} else {
				windDown(runlink.WindDown{Until: time.Now().Add(l.grace), EndsInKill: kill != nil})
			}
		}
		send(order{signal: number, reached: reached})
	}
	announce := sync.OnceFunc(func() { e.say("waiting for the processes that the command has started …") })

	exited := e.exited
	for {
		select {
		case received := <-signals:
			number, _ := received.(syscall.Signal)
			passOn(number)
		case reason := <-stops:
			stop(reason)
		case <-timeout:
			stop(timedOut)
		case <-kill:
			e.say("killing the command")
			e.kill()
			giveUp = time.After(l.afterKill)
		case <-giveUp:
			return end
		case <-exited:
			exited = nil
			end.commandCode = new(exitCodeOf(e.cmd.ProcessState))
			if !isEnding && !e.awaitLateOrder(signals, stops) {
				end.leftBehind = e.firstProgram()
				return end
			}
			poll = time.After(familyPollInterval)
		case <-poll:
			hasExited := end.commandCode != nil
			running := e.review(hasExited)
			if hasExited && len(running) == 0 {
				return end
			}
			if hasExited {
				announce()
			}
			poll = time.After(familyPollInterval)
		}
	}
}

// isRepetition reports whether a signal belongs to the previous one. timeout sends SIGTERM to its child, and then to
// its whole process group.
func (e *execution) isRepetition(number syscall.Signal) bool {
	return number == syscall.SIGTERM && time.Since(e.judgedAt) < witnessLag
}

// reachOf returns who else has got a signal that this process has just received. It can block for witnessLag.
func (e *execution) reachOf(number syscall.Signal) reach {
	isKey := number == syscall.SIGINT || number == syscall.SIGQUIT
	if isKey && isInForeground() {
		return reachedGroup
	}
	if number != syscall.SIGTERM {
		return reachedRun
	}

	reached := e.witnesses.reachOfSIGTERM()
	e.witnesses.dismiss()
	e.witnesses = startWitnesses()
	e.judgedAt = time.Now()
	return reached
}

// failure returns the run's own failure in an ending. deadErr counts only if the exits have ended the command.
func (e *execution) failure(end ending, deadErr error) error {
	var err error
	if end.stoppedBy == exitsDead {
		err = deadErr
	}
	if end.commandCode == nil {
		err = errors.Join(err, fmt.Errorf("the command has survived SIGKILL; end process %d yourself", e.command))
	}
	return err
}

// awaitLateOrder reports whether the command's other processes are to be ended after all, although it has exited.
// Ctrl-C can end a script's shell before this process has noticed it, and a script can exit just as a crawler that it
// has left in the background connects directly.
func (e *execution) awaitLateOrder(signals chan os.Signal, stops <-chan stopReason) bool {
	const step = 50 * time.Millisecond
	for waited := time.Duration(0); waited < lingerTime && len(signals) == 0; waited += step {
		if len(e.family.Members()) == 0 {
			break
		}
		if len(stops) > 0 {
			return true
		}
		<-time.After(step)
	}
	return len(signals) > 0
}

// firstProgram returns the name of a process of the command that is running, or "".
func (e *execution) firstProgram() string {
	for _, p := range e.family.Members() {
		return p.Program()
	}
	return ""
}

func (e *execution) say(format string, args ...any) { _, _ = fmt.Fprintf(e.out, format+"\n", args...) }

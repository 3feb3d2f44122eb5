package runner

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/process"
	"github.com/egressfleet/egressfleet/starter/internal/runsummary"
	"github.com/egressfleet/egressfleet/starter/terminal"
)

const (
	// familyPollInterval is how often the processes that have outlived the command are counted.
	familyPollInterval = 250 * time.Millisecond
	// signalLag is how long a signal may take to reach this process after it has ended the command.
	signalLag = time.Second
)

// execution is a command that has been started, with the processes that it starts in turn.
//
// The crawler is often not the command itself, but inside a script. A signal ends the script's shell at once, while the
// crawler needs the gateway for some time yet. So after a signal, the execution lasts until all of them have exited.
//
// Each process must get a signal once, because Scrapy takes a second one as an order to stop uncleanly.
//
// With a terminal, the command stays in this process group, so that it can read the terminal and Ctrl-Z stops both. The
// terminal then sends Ctrl-C to the whole group, and it is passed on only to the processes that have left that, as
// timeout does. Without a terminal, a signal may have been sent to this process or to its group, and nothing tells
// which. So the command gets a group of its own, and every signal is passed on to that group.
//
// A process in another session, such as the browser of Puppeteer, belongs to the one that has started it, which may
// need it to finish. It gets SIGTERM only if it is left when the others are gone. So does a process that ignores the
// signal.
type execution struct {
	cmd         *exec.Cmd
	family      *process.Family
	exited      <-chan struct{} // closed when the command itself has
	hasOwnGroup bool
	out         io.Writer

	isEnding bool // a signal has been sent
	hasAsked bool // for an end, on this process's own account
	// asked has the processes that have got a signal which asks for an end, and were not ignoring it.
	asked map[process.ID]bool
}

// limits bound an execution.
type limits struct {
	timeout   time.Duration // until SIGTERM; 0 is none
	grace     time.Duration // from then until SIGKILL
	afterKill time.Duration // from then until the wait is given up
}

// ending is how an execution has ended.
type ending struct {
	exitCode *int // as a shell would give it; nil if the command has not exited
	took     time.Duration
	timedOut bool
	signal   syscall.Signal // the first that has asked this process for an end, or 0
}

func (e ending) cutShortBy() string {
	switch {
	case e.timedOut:
		return runsummary.TimedOut
	case e.signal != 0:
		return unix.SignalName(e.signal)
	default:
		return ""
	}
}

// start starts cmd. ownVariable is as for process.Follow.
func start(cmd *exec.Cmd, ownVariable string, out io.Writer) (*execution, error) {
	_, hasTerminal := foregroundGroup()
	exited := make(chan struct{})
	e := &execution{cmd: cmd, exited: exited, hasOwnGroup: !hasTerminal, out: out, asked: map[process.ID]bool{}}
	cmd.SysProcAttr = endWithParent()
	cmd.SysProcAttr.Setpgid = e.hasOwnGroup

	// One OS thread starts cmd and waits for it, because Linux sends Pdeathsig when the parent thread exits.
	started := make(chan error)
	go func() {
		defer close(exited)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		if err := cmd.Start(); err != nil {
			started <- err
			return
		}
		e.family = process.Follow(cmd.Process.Pid, ownVariable)
		started <- nil
		_ = cmd.Wait() // ProcessState has the result
	}()
	if err := <-started; err != nil {
		return nil, commandError{fmt.Errorf("cannot run %q: %w", cmd.Args[0], err)}
	}
	return e, nil
}

// wait returns once the execution is over. It passes signals on, and sends SIGTERM once abort is closed.
func (e *execution) wait(signals chan os.Signal, abort <-chan struct{}, l limits) (end ending) {
	signal.Notify(signals, syscall.SIGQUIT) // which a JVM answers with a thread dump, and survives
	began := time.Now()
	defer func() { end.took = time.Since(began) }()
	var timeout, kill, giveUp, poll <-chan time.Time
	if l.timeout > 0 {
		timeout = time.After(l.timeout)
	}
	exited := e.exited
	hasAnnounced := false
	for {
		select {
		case received := <-signals:
			number, _ := received.(syscall.Signal)
			if end.signal == 0 && asksForEnd(number) {
				end.signal = number
			}
			isKey := number == syscall.SIGINT || number == syscall.SIGQUIT
			e.send(number, isKey && isInForeground())
		case <-abort:
			abort = nil
			e.askToEnd(end)
		case <-timeout:
			if end.exitCode != nil && !e.isEnding {
				return end
			}
			e.say("the --timeout has passed; the command has %s to finish", explain.Duration(l.grace))
			e.askToEnd(end)
			e.send(syscall.SIGCONT, false) // a process that has been stopped could not finish
			end.timedOut = true
			abort = nil
			kill = time.After(l.grace)
		case <-kill:
			e.say("killing the command")
			e.kill()
			giveUp = time.After(l.afterKill)
		case <-giveUp:
			return end
		case <-exited:
			exited = nil
			end.exitCode = new(exitCodeOf(e.cmd.ProcessState))
			poll = time.After(0)
			if !e.isEnding && len(e.family.Members()) > 0 {
				poll = time.After(signalLag)
			}
		case <-poll:
			if !e.isEnding && len(signals) == 0 { // what a command leaves behind at its regular end is its own affair
				return end
			}
			poll = time.After(familyPollInterval)
			if !e.isEnding {
				continue
			}
			finishing := e.finishing()
			if len(finishing) == 0 {
				return end
			}
			if !hasAnnounced {
				hasAnnounced = true
				e.say("waiting for %s, which the command has started …", terminal.Clean(finishing[0].Program()))
			}
		}
	}
}

func (e *execution) say(format string, args ...any) { _, _ = fmt.Fprintf(e.out, format+"\n", args...) }

// askToEnd sends SIGTERM, unless that would be the command's second request.
func (e *execution) askToEnd(end ending) {
	if end.signal == 0 && !e.hasAsked {
		e.hasAsked = true
		e.send(syscall.SIGTERM, false)
	}
}

// send gives a signal to each process of the command in this session. isFromTerminal means that this process's group
// has got it already.
func (e *execution) send(number syscall.Signal, isFromTerminal bool) {
	command := e.cmd.Process.Pid
	members := e.family.Members() // before the signal, which may cut the ties between them
	group := syscall.Getpgrp()
	if e.hasOwnGroup {
		group = command
		_ = syscall.Kill(-group, number)
	}
	groupHasIt := e.hasOwnGroup || isFromTerminal
	if len(members) == 0 && !groupHasIt { // this system's processes cannot be listed
		_ = e.cmd.Process.Signal(number)
	}

	session, _ := unix.Getsid(0)
	for _, p := range members {
		if p.Session != session && p.PID != command {
			continue
		}
		isDue := !groupHasIt
		if p.Group != group {
			isDue = p.PID == p.Group // the leader of another group, such as timeout, tells the others itself
		}
		if isDue {
			_ = syscall.Kill(p.PID, number)
		}
		hasGotIt := isDue || p.Group == group
		if hasGotIt && asksForEnd(number) && !p.Ignores(number) {
			e.asked[p.ID] = true
		}
	}
	e.isEnding = true
}

func asksForEnd(number syscall.Signal) bool {
	return number == syscall.SIGINT || number == syscall.SIGTERM || number == syscall.SIGHUP
}

// finishing returns the processes that are still running. Once those that have been asked to end are gone, it asks the
// others.
func (e *execution) finishing() []process.Process {
	members := slices.DeleteFunc(e.family.Members(), func(p process.Process) bool {
		return syscall.Kill(p.PID, 0) != nil // it is another user's, so nothing here could end it
	})
	if slices.ContainsFunc(members, func(p process.Process) bool { return e.asked[p.ID] }) {
		return members
	}
	for _, p := range members {
		_ = syscall.Kill(p.PID, syscall.SIGTERM)
		e.asked[p.ID] = true
	}
	return members
}

func (e *execution) kill() {
	members := e.family.Members()
	if e.hasOwnGroup {
		_ = syscall.Kill(-e.cmd.Process.Pid, syscall.SIGKILL)
	}
	_ = e.cmd.Process.Kill()
	for _, p := range members {
		_ = syscall.Kill(p.PID, syscall.SIGKILL)
	}
}

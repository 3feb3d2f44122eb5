package runner

import (
	"os"
	"os/exec"
	"syscall"
	"time"
)

// This file finds out which processes a SIGTERM was sent to, which the signal itself does not tell. A default systemd
// unit sends it to all its processes, and "kill %1" and timeout send it to a process group. The command must not get it
// again from the run then.
//
// So idle shells stand beside the command, where the same signal kills them.

// witnessLag is how long a sender may take from this process to a witness, or back. It delays a SIGTERM that only this
// process has got.
const witnessLag = 500 * time.Millisecond

// witnessScript survives the keys of a terminal, and ends with its input, and so with this process at the latest.
const witnessScript = `trap '' HUP INT QUIT; read -r never`

// reach says which processes have got a signal from its sender.
type reach int

const (
	reachedRun   reach = iota // only this one
	reachedGroup              // this one's process group
	reachedAll                // whatever their groups and sessions
)

// witness is an idle process. One that could not be started never dies, so that each signal is passed on.
type witness struct {
	shell        *os.Process
	terminated   chan struct{} // closed when SIGTERM has killed it
	terminatedAt time.Time     // valid after that
}

func startWitness(hasOwnGroup bool) *witness {
	w := &witness{terminated: make(chan struct{})}
	shell := exec.Command("/bin/sh", "-c", witnessScript)
	shell.Dir = "/"
	shell.Env = []string{} // so that it is no member of the command's family
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: hasOwnGroup}
	if _, err := shell.StdinPipe(); err != nil { // which stays open until Wait returns
		return w
	}
	if err := shell.Start(); err != nil {
		return w
	}

	w.shell = shell.Process
	go func() {
		_ = shell.Wait()
		if exitCodeOf(shell.ProcessState) == exitSignalBase+int(syscall.SIGTERM) {
			w.terminatedAt = time.Now()
			close(w.terminated)
		}
	}()
	return w
}

// wasTerminatedSince is false for a witness that someone has killed by itself, long before the run's own signal.
func (w *witness) wasTerminatedSince(since time.Time) bool {
	return isClosed(w.terminated) && w.terminatedAt.After(since)
}

func (w *witness) dismiss() {
	if w.shell != nil {
		_ = w.shell.Kill() // it may have been suspended
	}
}

// witnesses are in the two places where a process of the command can be.
type witnesses struct {
	inGroup *witness // of this process
	apart   *witness
}

func startWitnesses() witnesses {
	return witnesses{inGroup: startWitness(false), apart: startWitness(true)}
}

// reachOfSIGTERM judges a SIGTERM that this process has just got. The witnesses are of no use afterwards.
func (w witnesses) reachOfSIGTERM() reach {
	since := time.Now().Add(-signalLag)
	lagPassed := time.After(witnessLag)
	select {
	case <-w.apart.terminated:
		if w.apart.wasTerminatedSince(since) {
			return reachedAll
		}
		<-lagPassed
	case <-lagPassed:
	}

	if w.inGroup.wasTerminatedSince(since) {
		return reachedGroup
	}
	return reachedRun
}

func (w witnesses) dismiss() {
	w.inGroup.dismiss()
	w.apart.dismiss()
}

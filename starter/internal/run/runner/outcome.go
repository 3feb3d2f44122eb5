package runner

import (
	"errors"
	"syscall"
)

// outcome is all that decides a run's exit code.
type outcome struct {
	ending
	runErr     error // before or during the command
	cleanupErr error // instances may be left
	reportErr  error // the summary's file could not be written
	listErr    error // that of the missing pages could not
	isPartial  bool  // a page is missing because of the fleet
}

// interruptedError means that a signal has ended the wait for the fleet.
type interruptedError struct{ signal syscall.Signal }

func (interruptedError) Error() string { return "interrupted before the command was started" }

func (o outcome) exitCode() int {
	interrupted, isInterrupted := errors.AsType[interruptedError](o.runErr)
	notRunnable, isNotRunnable := errors.AsType[commandError](o.runErr)
	switch {
	case o.cleanupErr != nil, o.reportErr != nil, o.listErr != nil:
		return ExitFailure
	case isInterrupted:
		return exitSignalBase + int(interrupted.signal)
	case isNotRunnable:
		return notRunnable.exitCode()
	case o.runErr != nil:
		return ExitFailure
	case o.stoppedBy == timedOut:
		return ExitTimedOut
	case o.isPartial && *o.commandCode == 0:
		return ExitPartial
	default:
		return *o.commandCode
	}
}

func (o outcome) err() error { return errors.Join(o.runErr, o.cleanupErr, o.listErr, o.reportErr) }

// hasGotCtrlC reports whether the first signal for the run was SIGINT.
func (o outcome) hasGotCtrlC() bool {
	interrupted, _ := errors.AsType[interruptedError](o.runErr)
	return o.signal == syscall.SIGINT || interrupted.signal == syscall.SIGINT
}

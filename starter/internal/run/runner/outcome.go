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
	historyErr error // the history of a finished crawl could not be deleted
	isPartial  bool  // the crawl is not whole
}

// interruptedError means that a signal has ended the wait for the fleet.
type interruptedError struct{ signal syscall.Signal }

func (interruptedError) Error() string { return "interrupted before the command was started" }

func (o outcome) exitCode() int {
	interrupted, isInterrupted := errors.AsType[interruptedError](o.runErr)
	notRunnable, isNotRunnable := errors.AsType[commandError](o.runErr)
	switch {
	case o.cleanupErr != nil, o.reportErr != nil, o.listErr != nil, o.historyErr != nil:
		return ExitFailure
	case isInterrupted:
		return exitSignalBase + int(interrupted.signal)
	case isNotRunnable:
		return notRunnable.exitCode()
	case o.runErr != nil:
		return ExitFailure
	case o.stoppedBy == timedOut:
		return ExitTimedOut
	case *o.commandCode != 0:
		return *o.commandCode
	case o.signal != 0: // many crawlers save their state then, and exit with 0
		return exitSignalBase + int(o.signal)
	case o.isPartial:
		return ExitPartial
	default:
		return 0
	}
}

// exitsForShortfall tells the run's own ExitPartial from that of a command, such as xargs.
func (o outcome) exitsForShortfall() bool {
	return o.exitCode() == ExitPartial && *o.commandCode == 0
}

func (o outcome) exit() Exit {
	code := o.exitCode()
	hasEndedInOrder := o.commandCode != nil && *o.commandCode == 0
	return Exit{Code: code, isOrderlyStop: hasEndedInOrder && code == exitSignalBase+int(syscall.SIGTERM)}
}

func (o outcome) err() error {
	return errors.Join(o.runErr, o.cleanupErr, o.listErr, o.reportErr, o.historyErr)
}

// hasGotCtrlC reports whether the first signal for the run was SIGINT.
func (o outcome) hasGotCtrlC() bool {
	interrupted, _ := errors.AsType[interruptedError](o.runErr)
	return o.signal == syscall.SIGINT || interrupted.signal == syscall.SIGINT
}

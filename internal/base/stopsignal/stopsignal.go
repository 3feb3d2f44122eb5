// Package stopsignal lets a process outlast a SIGTERM that is meant for its whole service.
//
// A default systemd unit is stopped by SIGTERM for all its processes at once. A crawl in that unit then still needs its
// fleet to finish, and the fleet must stop in order, before its instances are deleted. So a parent can shield its
// child: the child then acts on SIGTERM only once that parent has exited, and the parent stops it with Stop instead.
//
// The SIGTERM is postponed rather than ignored. That keeps the signal for a parent's death working, and a child that is
// meant to outlive its parent does not hold up the unit's stop until systemd kills it.
package stopsignal

import (
	"context"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// Stop asks a process for an orderly stop, whether it is shielded or not. Every release treats it like SIGTERM.
const Stop = syscall.SIGINT

// Variable has the ID of the process that shields its child. It means nothing to any other process that inherits it.
const Variable = "EGRESSFLEET_SHIELDED_BY"

const parentPollInterval = 100 * time.Millisecond

// Shield returns the line for the environment of a child that this process shields.
func Shield() string { return Variable + "=" + strconv.Itoa(os.Getpid()) }

// IsShielded reports whether this process has a parent that shields it.
func IsShielded() bool { return os.Getenv(Variable) == strconv.Itoa(os.Getppid()) }

// NotifyContext is signal.NotifyContext for Stop and SIGTERM. In a shielded process, SIGTERM stays caught even after
// stop, so that it cannot cut short a stop that is under way.
func NotifyContext(parent context.Context) (_ context.Context, stop context.CancelFunc) {
	if !IsShielded() {
		return signal.NotifyContext(parent, Stop, syscall.SIGTERM)
	}

	terminations := make(chan os.Signal, 1)
	signal.Notify(terminations, syscall.SIGTERM)
	signalled, stop := signal.NotifyContext(parent, Stop)
	ctx, cancel := context.WithCancel(signalled)
	go func() {
		defer cancel()
		select {
		case <-terminations:
			awaitParentsExit(ctx)
		case <-ctx.Done():
		}
	}()
	return ctx, stop
}

func awaitParentsExit(ctx context.Context) {
	for IsShielded() {
		select {
		case <-time.After(parentPollInterval):
		case <-ctx.Done():
			return
		}
	}
}

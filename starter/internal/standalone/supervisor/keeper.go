package supervisor

import (
	"context"
	"slices"
	"sync"
	"time"
)

// This file keeps one process running: it starts the process again when that exits or gets stuck.

const (
	// The delay before a start doubles from minStartDelay to maxStartDelay, until a process has run for stableAfter.
	minStartDelay = 250 * time.Millisecond
	maxStartDelay = 15 * time.Second
	stableAfter   = time.Minute

	checkInterval = 5 * time.Second
	checkTimeout  = 5 * time.Second
	// A process is stuck after maxFailures failed checks in a row. Counting them, rather than the time since the last
	// success, spares the processes of a machine that wakes from sleep.
	maxFailures = 6
	// Until its first success, a process is checked more often, and may fail many more checks.
	startCheckInterval = time.Second
	maxStartFailures   = 60

	failureMemory = time.Hour // of History.Failures
)

// service is a program with one current process, which is running when the keeper starts.
type service interface {
	// Start starts another process after the current one has exited. It need not wait until that works.
	Start(context.Context) error
	// Exited is closed when the current process has exited.
	Exited() <-chan struct{}
	// ExitReason describes that exit.
	ExitReason() string
	// Check fails if the current process does not do its work.
	Check(context.Context) error
	// Kill returns when the current process has exited.
	Kill()
}

// keeper calls the methods of its service from one goroutine.
type keeper struct {
	name    string
	service service
	logf    func(format string, args ...any)
	jobs    chan func()

	startedAt time.Time
	delay     time.Duration
	starting  bool // no check has passed since the last start
	failures  int

	mu      sync.Mutex
	history History
}

// History is what has gone wrong with a service. Restarts on request are not part of it.
type History struct {
	// DownSince is zero unless the service has failed, and no process has worked since.
	DownSince time.Time
	// Failures has the time of each failure in the last hour, oldest first.
	Failures []time.Time
	// Latest completes a sentence about the service, as in "exited with status 1".
	Latest string
}

// History is safe to call from any goroutine.
func (k *keeper) History() History {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forgetOldFailures()
	h := k.history
	h.Failures = slices.Clone(h.Failures)
	return h
}

func (k *keeper) forgetOldFailures() {
	isOld := func(at time.Time) bool { return time.Since(at) > failureMemory }
	k.history.Failures = slices.DeleteFunc(k.history.Failures, isOld)
}

func (k *keeper) noteFailure(problem string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forgetOldFailures()
	if k.history.DownSince.IsZero() {
		k.history.DownSince = time.Now()
	}
	k.history.Failures = append(k.history.Failures, time.Now())
	k.history.Latest = problem
}

func (k *keeper) noteRecovery() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.history.DownSince = time.Time{}
}

// newKeeper returns a keeper that reports what it does to logf.
func newKeeper(name string, service service, logf func(format string, args ...any)) *keeper {
	return &keeper{name: name, service: service, logf: logf, jobs: make(chan func())}
}

// Do runs job on the keeper's goroutine, so that job can replace the current process.
// That process may have exited already.
func (k *keeper) Do(ctx context.Context, job func() error) error {
	result := make(chan error, 1)
	select {
	case k.jobs <- func() { result <- job() }:
		return <-result
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Run keeps the service running until ctx is done.
func (k *keeper) Run(ctx context.Context) {
	k.startedAt = time.Now()
	for {
		problem := k.watch(ctx)
		if ctx.Err() != nil {
			return
		}
		k.revive(ctx, problem)
	}
}

// watch returns when the process has exited or has been killed, and says which.
func (k *keeper) watch(ctx context.Context) (problem string) {
	for {
		interval, allowed := checkInterval, maxFailures
		if k.starting {
			interval, allowed = startCheckInterval, maxStartFailures
		}
		select {
		case <-ctx.Done():
			return ""
		case job := <-k.jobs:
			job()
			k.failures = 0
		case <-k.service.Exited():
			return k.service.ExitReason()
		case <-time.After(interval):
			err := k.check(ctx)
			if k.failures >= allowed && ctx.Err() == nil {
				k.service.Kill()
				return "is stuck (" + err.Error() + ")"
			}
		}
	}
}

// check does not wait for its timeout if the process exits.
func (k *keeper) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	exited := k.service.Exited()
	go func() {
		select {
		case <-exited:
			cancel()
		case <-ctx.Done():
		}
	}()
	if err := k.service.Check(ctx); err != nil {
		k.failures++
		return err
	}
	if k.starting {
		k.noteRecovery()
		k.logf("%s is running again", k.name)
	}
	k.starting = false
	k.failures = 0
	return nil
}

// revive returns when there is a new process, or ctx is done.
func (k *keeper) revive(ctx context.Context, problem string) {
	if !k.starting && time.Since(k.startedAt) >= stableAfter {
		k.delay = 0
	}
	for {
		k.delay = min(max(2*k.delay, minStartDelay), maxStartDelay)
		k.noteFailure(problem)
		k.logf("warning: %s %s; restarting it in %s", k.name, problem, k.delay)
		err := k.startAfter(ctx, k.delay)
		if err == nil || ctx.Err() != nil {
			break
		}
		problem = "cannot be started (" + err.Error() + ")"
	}
	k.startedAt = time.Now()
	k.starting = true
	k.failures = 0
}

// startAfter lets jobs run during the delay, because a job may replace the dead process with a working one.
func (k *keeper) startAfter(ctx context.Context, delay time.Duration) error {
	due := time.After(delay)
	dead := k.service.Exited()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-due:
			return k.service.Start(ctx)
		case job := <-k.jobs:
			job()
			if replaced := k.service.Exited() != dead; replaced {
				return nil
			}
		}
	}
}

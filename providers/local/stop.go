package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func (s system) awaitReady(ctx context.Context, dir string) (bool, error) {
	state, err := s.await(ctx, dir, s.readyWait, func(state processState) bool { return state.ready || !state.alive })
	return state.ready && state.alive, err
}

// stop signals a PID only while the alive lock is held, because PIDs can be reused.
//
// macOS lacks pidfds, so there another process could still take over the PID just before the signal.
func (s system) stop(ctx context.Context, dir string) error {
	// A process that has just started may not have a recorded PID yet.
	state, err := s.await(ctx, dir, s.exitWait, func(state processState) bool { return state.pid != 0 || !state.alive })
	if err != nil || !state.alive {
		return err
	}
	if state.pid == 0 {
		return providerkit.Transientf("a process holds %s/%s but has not written its PID", dir, aliveFile)
	}

	process, err := os.FindProcess(state.pid)
	if err != nil {
		return err
	}
	defer func() { _ = process.Release() }()
	// Check the lock again after obtaining the handle. If it is still held, the PID was not
	// reused in between and the handle refers to the right process.
	current, err := s.inspect(dir)
	if err != nil || !current.alive {
		return err
	}
	if current.pid != state.pid {
		return providerkit.Transientf("the holder of %s/%s changed from process %d to %d",
			dir, aliveFile, state.pid, current.pid)
	}

	for _, signal := range []os.Signal{stopsignal.Stop, syscall.SIGKILL} {
		if exited, err := s.signal(ctx, dir, process, signal); exited || err != nil {
			return err
		}
	}
	return providerkit.Transientf("process %d did not exit within %s of SIGKILL", state.pid, s.exitWait)
}

// signal sends a signal and reports whether the process exited within exitWait.
func (s system) signal(ctx context.Context, dir string, p *os.Process, signal os.Signal) (bool, error) {
	if err := p.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return false, fmt.Errorf("%s to process %d: %w", signal, p.Pid, err)
	}
	state, err := s.await(ctx, dir, s.exitWait, func(state processState) bool { return !state.alive })
	return !state.alive && err == nil, err
}

// await polls until done returns true or timeout elapses, and returns the last state. Reaching
// the timeout is not an error.
func (s system) await(ctx context.Context, dir string, timeout time.Duration, done func(processState) bool) (
	processState, error,
) {
	var last processState
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := poll(waitCtx, func() (bool, error) {
		var err error
		last, err = s.inspect(dir)
		return err == nil && done(last), err
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = nil
	}
	return last, err
}

package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// Lines of the alive file. Both the parent and the child write the PID, because either may be
// killed first.
const (
	pidPrefix = "pid "
	readyLine = "ready"
)

// lockAlive opens, locks and truncates the alive file before the process starts.
func (s system) lockAlive(ctx context.Context, dir string) (*os.File, error) {
	path := filepath.Join(dir, aliveFile)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, fileMode) //nolint:gosec // validated name
	if err != nil {
		return nil, err
	}
	// inspect holds the lock only briefly, so a longer wait means a process is running.
	ctx, cancel := context.WithTimeoutCause(ctx, s.exitWait, errors.New(path+" is held by another process"))
	defer cancel()
	err = poll(ctx, func() (bool, error) { return tryFlock(f, syscall.LOCK_EX) })
	if err == nil {
		err = f.Truncate(0)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// inspect reads the alive file before testing its lock. The process writes while holding the
// lock, so "ready" followed by a free lock always means that it has exited.
func (system) inspect(dir string) (processState, error) {
	f, err := os.Open(filepath.Join(dir, aliveFile)) //nolint:gosec // validated name
	if isNotExist(err) {
		return processState{}, nil
	}
	if err != nil {
		return processState{}, err
	}
	defer func() { _ = f.Close() }()
	state, err := readProcessState(f)
	if err != nil {
		return processState{}, err
	}
	// Use a shared lock so that concurrent calls do not mistake each other for the process.
	free, err := tryFlock(f, syscall.LOCK_SH)
	if free {
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
	}
	state.alive = !free
	return state, err
}

func writePID(alive *os.File, pid int) error {
	_, err := fmt.Fprintf(alive, "%s%d\n", pidPrefix, pid)
	return err
}

// readProcessState parses the alive file, ignoring an incomplete last line.
func readProcessState(f *os.File) (processState, error) {
	const maxBytes = 256 // enough for three short lines
	data, err := io.ReadAll(io.LimitReader(f, maxBytes))
	if err != nil {
		return processState{}, err
	}
	var state processState
	for line := range strings.Lines(string(data)) {
		line, complete := strings.CutSuffix(line, "\n")
		if !complete {
			break
		}
		if line == readyLine {
			state.ready = true
		}
		text, isPID := strings.CutPrefix(line, pidPrefix)
		if pid, err := strconv.Atoi(text); isPID && err == nil && pid > 1 { // never signal a process group or init
			state.pid = pid
		}
	}
	return state, nil
}

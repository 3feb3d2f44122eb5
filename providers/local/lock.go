package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

const (
	// lockTimeout exceeds the time that any Create or Delete holds a lock.
	lockTimeout = 40 * time.Second
	// A blocking flock cannot be cancelled, so locks are polled.
	minPollInterval = time.Millisecond
	maxPollInterval = 20 * time.Millisecond
)

// dirLock is an flock on a directory. It excludes both processes and goroutines, and needs no
// lock file.
type dirLock struct{ dir *os.File }

// lockDir locks the directory at path. It returns os.ErrNotExist if the directory was removed
// during the wait.
func lockDir(ctx context.Context, path string) (*dirLock, error) {
	dir, err := os.Open(path) //nolint:gosec // validated name
	if err != nil {
		return nil, err
	}
	l := &dirLock{dir}
	if err := flock(ctx, dir); err != nil {
		_ = dir.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	if err := checkSameFile(dir, path); err != nil {
		l.release()
		return nil, err
	}
	return l, nil
}

func (l *dirLock) release() {
	// Unlock explicitly: a concurrently forked child holds a copy of the descriptor until it
	// execs.
	_ = syscall.Flock(int(l.dir.Fd()), syscall.LOCK_UN)
	_ = l.dir.Close()
}

// flock takes the exclusive lock of an open file.
func flock(ctx context.Context, f *os.File) error {
	ctx, cancel := context.WithTimeoutCause(ctx, lockTimeout, errors.New("still held by another process or call"))
	defer cancel()
	return poll(ctx, func() (bool, error) { return tryFlock(f, syscall.LOCK_EX) })
}

// tryFlock reports whether it got the lock.
func tryFlock(f *os.File, how int) (bool, error) {
	for {
		err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
		switch {
		case err == nil:
			return true, nil
		case errors.Is(err, syscall.EWOULDBLOCK):
			return false, nil
		case !errors.Is(err, syscall.EINTR):
			return false, err
		}
	}
}

// checkSameFile returns os.ErrNotExist if path no longer refers to f.
func checkSameFile(f *os.File, path string) error {
	open, err := f.Stat()
	if err != nil {
		return err
	}
	current, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !os.SameFile(open, current) {
		return &os.PathError{Op: "stat", Path: path, Err: os.ErrNotExist}
	}
	return nil
}

// poll calls condition with exponential backoff until it returns true or an error, or ctx is
// done.
func poll(ctx context.Context, condition func() (bool, error)) error {
	for wait := minPollInterval; ; wait = min(2*wait, maxPollInterval) {
		done, err := condition()
		if done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(wait):
		}
	}
}

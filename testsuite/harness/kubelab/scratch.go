//go:build linux

package kubelab

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// newScratch creates and locks a temporary directory, which done removes. It also removes the
// unlocked directories of killed runs, which hold entire root file systems.
func newScratch(base string) (dir string, done func() error, err error) {
	if err := os.MkdirAll(base, 0o700); err != nil {
		return "", nil, err
	}
	err = withFileLock(filepath.Join(base, "lock"), func() error {
		old, err := filepath.Glob(filepath.Join(base, "run-*"))
		for _, dir := range old {
			err = errors.Join(err, removeStaleScratch(dir))
		}
		if err != nil {
			return err
		}
		if dir, err = os.MkdirTemp(base, "run-"); err != nil {
			return err
		}
		lock, err := lockDir(dir)
		done = func() error { return errors.Join(os.RemoveAll(dir), lock.Close()) }
		return err
	})
	return dir, done, err
}

// removeStaleScratch removes dir unless it is locked.
func removeStaleScratch(dir string) error {
	lock, err := lockDir(dir)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(dir), lock.Close())
}

// lockDir locks dir until the returned file is closed.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir) //nolint:gosec // generated path
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

package tokens

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// lock waits for other writers of the tokens file at path, and keeps them out until unlock is called.
//
// It locks a hidden file beside path. A lock on the tokens file would be lost when that is replaced, and
// "egressfleet up" holds a lock on the directory for as long as it runs.
func lock(path string) (unlock func(), err error) {
	name := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".lock")
	for {
		// NFS grants the lock only to a writer. Elsewhere, reading is enough for a file that another user has created.
		f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644) //nolint:gosec // empty, and for every writer to open
		if errors.Is(err, os.ErrPermission) {
			f, err = os.OpenFile(name, os.O_RDONLY|os.O_CREATE, 0o644) //nolint:gosec // as above
		}
		if err != nil {
			return nil, err
		}
		held, err := waitForLock(f)
		if held {
			return func() {
				_ = os.Remove(name) // before the lock is released; one that stays does no harm
				_ = f.Close()
			}, nil
		}
		_ = f.Close()
		if err != nil {
			return nil, fmt.Errorf("lock %s: %w", name, err)
		}
	}
}

// waitForLock returns false if the caller has to start again, because the previous holder has removed f.
func waitForLock(f *os.File) (held bool, err error) {
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
	if errors.Is(err, syscall.EINTR) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	opened, err := f.Stat()
	if err != nil {
		return false, err
	}
	current, err := os.Stat(f.Name())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return os.SameFile(opened, current), nil
}

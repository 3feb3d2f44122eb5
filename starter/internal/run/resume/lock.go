package resume

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	// deletedInfix is in the name of a crawl that is being deleted.
	deletedInfix = ".deleted-"

	// Another command's run holds the lock for a moment while it prunes. Two lines of a crontab make that likely.
	lockPatience   = time.Second
	lockRetryDelay = 20 * time.Millisecond
)

// ErrInUse means that a run is continuing the crawl.
var ErrInUse = errors.New("the same command is running with --resume already; wait for that run, or end it")

// lockedDir is the directory of a crawl.
type lockedDir struct {
	path string
	file *os.File
}

// lock fails with fs.ErrNotExist also if the directory has been deleted just before the lock was taken.
func lock(path string) (*lockedDir, error) {
	file, err := os.Open(path) //nolint:gosec // it is in the folder's state
	if err != nil {
		return nil, err
	}
	dir := &lockedDir{path: path, file: file}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		err = ErrInUse
	case err == nil && !statedir.IsAt(file, path):
		err = fs.ErrNotExist
	}
	if err != nil {
		dir.unlock()
		return nil, err
	}
	return dir, nil
}

func createAndLock(path string) (*lockedDir, error) {
	for deadline := time.Now().Add(lockPatience); ; <-time.After(lockRetryDelay) {
		if err := os.MkdirAll(path, statedir.DirMode); err != nil {
			return nil, err
		}
		dir, err := lock(path)
		mayPass := errors.Is(err, ErrInUse) || errors.Is(err, fs.ErrNotExist)
		if !mayPass || time.Now().After(deadline) {
			return dir, err
		}
	}
}

func (d *lockedDir) unlock() { _ = d.file.Close() }

// remove deletes the directory, and unlocks it. It succeeds once no run can find the crawl any more.
//
// It renames the directory first, so that neither a kill nor a loss of power leaves a part of a finished crawl for the
// next night to continue.
func (d *lockedDir) remove() error {
	defer d.unlock()
	if !statedir.IsAt(d.file, d.path) { // "egressfleet down" has deleted it, and the path may belong to a later crawl
		return nil
	}
	deleted := d.path + deletedInfix + rand.Text()
	if err := os.Rename(d.path, deleted); err != nil {
		return os.RemoveAll(d.path) // a full disk may have no room for the new name
	}
	_ = atomicfile.SyncDir(filepath.Dir(d.path)) // not every file system can
	_ = os.RemoveAll(deleted)                    // or else Prune does
	return nil
}

package statedir

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// A fleet folder has two locks. The one in its state directory excludes a second "up", but goes with that directory if
// the user removes it. "down" would then overlook a running worker, which would create again what "down" has reported
// as deleted. So the folder itself is locked too: "up" and its children share that lock, and "down" and "restore" need
// it alone.

// ErrFolderInUse means that the lock on the folder itself is taken.
var ErrFolderInUse = errors.New(`this folder is in use by "egressfleet up" or its children, "down" or "restore"`)

// OpenFolder creates the state directory of the folder in the working directory if needed, and locks it for "up".
func OpenFolder() (*Dir, error) { return openFolder(syscall.LOCK_SH) }

// OpenFolderAlone is like OpenFolder, but also fails while a child of a killed "up" is still running.
func OpenFolderAlone() (*Dir, error) { return openFolder(syscall.LOCK_EX) }

func openFolder(how int) (*Dir, error) {
	dir, err := filepath.Abs(folder.StateDir)
	if err != nil {
		return nil, err
	}
	parent, err := os.Open(".")
	if err != nil {
		return nil, err
	}
	// Any other error comes from a network file system that cannot lock a directory. The other lock still applies.
	if err := syscall.Flock(int(parent.Fd()), how|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		_ = parent.Close()
		return nil, ErrFolderInUse
	}
	d, err := lockFolderState(dir)
	if err != nil {
		_ = parent.Close()
		return nil, err
	}
	d.folder = parent
	return d, nil
}

func lockFolderState(dir string) (*Dir, error) {
	if err := os.MkdirAll(dir, DirMode); err != nil {
		return nil, err
	}
	return Lock(dir, folderLock, "up")
}

// FolderLock returns the locked folder for a child to inherit, or nil for a dev directory.
func (d *Dir) FolderLock() *os.File { return d.folder }

// Lost reports whether a folder's state directory has been removed, moved or replaced since it was locked.
func (d *Dir) Lost() bool { return !IsAt(d.lock, d.Path(folderLock)) }

// Relock creates a lost state directory if needed, and locks it. It must not overlap Lost or Close.
func (d *Dir) Relock() error {
	next, err := lockFolderState(d.dir)
	if err != nil {
		return err
	}
	_ = d.lock.Close()
	d.lock = next.lock
	return nil
}

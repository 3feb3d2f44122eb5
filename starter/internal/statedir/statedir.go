// Package statedir locks the directory in which "egressfleet up" or "dev" keeps its state, names its
// files, and records the backends on which it may have instances.
package statedir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// Only the owner may read the state, which contains user data.
const (
	DirMode  = 0o700
	FileMode = 0o600
)

// Dir is a state directory. Unless it comes from At, it is locked until Close or until the process exits.
type Dir struct {
	dir    string
	lock   *os.File
	folder *os.File // the locked fleet folder, if any
}

// At returns the state directory at dir without creating or locking it.
func At(dir string) *Dir { return &Dir{dir: dir} }

// Root returns the path of the directory itself.
func (d *Dir) Root() string { return d.dir }

// Path returns the path of a file in the directory.
func (d *Dir) Path(parts ...string) string {
	return filepath.Join(append([]string{d.dir}, parts...)...)
}

// Has reports false only if the file is known not to exist.
func (d *Dir) Has(parts ...string) bool {
	_, err := os.Stat(d.Path(parts...))
	return !errors.Is(err, fs.ErrNotExist)
}

// HasFleet reports whether there is a database to which a run has applied its documents.
func (d *Dir) HasFleet() bool { return d.Has(DatabaseFile) && d.Has(AppliedFile) }

// WriteJSON replaces a file atomically. It syncs first, or a crash of the machine could leave the
// file empty.
func WriteJSON[T any](path string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, text, FileMode)
}

// OpenDev creates a dev directory if needed, and locks it.
func OpenDev(dir string) (*Dir, error) {
	if err := CheckOwnership(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, DirMode); err != nil {
		return nil, fmt.Errorf("%s: %w", config.EnvDevDir, err)
	}
	return LockDev(dir)
}

// LockDev locks a dev directory that has passed CheckOwnership.
func LockDev(dir string) (*Dir, error) {
	d, err := Lock(dir, DevLockFile, "dev")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", config.EnvDevDir, err)
	}
	return d, nil
}

// ErrLocked means that another process has the state directory.
var ErrLocked = errors.New("in use")

// Lock locks the file name in dir. command names the other holder in errors.
func Lock(dir, name, command string) (*Dir, error) {
	path := filepath.Join(dir, name)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, FileMode) //nolint:gosec // the operator names the directory
	if err != nil {
		return nil, err
	}
	d := &Dir{dir: dir, lock: f}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		err = fmt.Errorf("%q is %w by another \"egressfleet %s\": %s; stop it first", dir, ErrLocked, command, ReadHolder(f))
	case err == nil && !IsAt(f, path): // removed between open and flock
		err = fmt.Errorf("%q is being removed by another \"egressfleet dev clean\"", dir)
	case err == nil: // keep the directory private: the database contains user data
		err = errors.Join(keepPrivate(dir), d.writeHolder())
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return d, nil
}

// keepPrivate changes the mode only if needed, which root may be unable to do in a container without CAP_FOWNER.
func keepPrivate(dir string) error {
	if info, err := os.Stat(dir); err == nil && info.Mode().Perm() == DirMode {
		return nil
	}
	return os.Chmod(dir, DirMode) //nolint:gosec // a directory needs its x bit
}

// Close releases the locks. What root has written goes to the directory's owner first.
func (d *Dir) Close() {
	d.GiveToOwner()
	_ = d.lock.Close()
	_ = d.folder.Close()
}

// writeHolder records this process in the lock file, for the error that a second run prints.
func (d *Dir) writeHolder() error {
	text := fmt.Sprintf("process %d, since %s\n", os.Getpid(), time.Now().Format(time.DateTime))
	if err := d.lock.Truncate(0); err != nil {
		return err
	}
	_, err := d.lock.WriteAt([]byte(text), 0)
	return err
}

// ReadHolder describes the process that holds the lock file f.
func ReadHolder(f *os.File) string {
	const maxBytes = 200 // more than writeHolder writes
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, maxBytes))
	if len(text) == 0 {
		return "just started"
	}
	return strings.TrimSpace(string(text))
}

// IsAt reports whether path still names the open file f.
func IsAt(f *os.File, path string) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	current, err := os.Stat(path)
	return err == nil && os.SameFile(opened, current)
}

// CheckOwnership rejects a non-empty directory that "egressfleet dev" did not create, and one that another user's files
// make unusable.
func CheckOwnership(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		denied := folder.CheckAccess(folder.Needs{State: []string{dir}})
		return fmt.Errorf("%s: %w", config.EnvDevDir, cmp.Or(denied, err))
	}
	ours := slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == DevLockFile && e.Type().IsRegular()
	})
	if ours {
		return folder.CheckAccess(folder.Needs{State: At(dir).NeededPaths(), StateDir: filepath.Clean(dir)})
	}
	if len(entries) == 0 {
		return folder.CheckAccess(folder.Needs{State: []string{dir}})
	}
	return fmt.Errorf("%s: %q is not empty and was not created by \"egressfleet dev\"; move it, or choose another with %s",
		config.EnvDevDir, dir, config.EnvDevDir)
}

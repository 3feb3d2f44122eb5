package dev

import (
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

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// The contents of a state directory. Other files in it are never touched.
const (
	lockFile      = "egressfleet-dev.lock" // also marks the directory as a dev directory
	folderLock    = "up.lock"              // in place of lockFile, so that "dev clean" refuses a folder's state
	databaseFile  = "temporal.db"
	workerFile    = "worker.yaml"
	providersFile = "providers.yaml"
	recordFile    = "backends.json"
	appliedFile   = "applied.json"
	tempSuffix    = ".tmp"
	logDir        = "log"
	instancesDir  = "instances"

	// In logDir.
	backendLog = "backend.log"
	serverLog  = "temporal.log"
	workerLog  = "worker.log"
)

const (
	dirMode  = 0o700
	fileMode = 0o600
)

// stateDir is a locked state directory. The lock is released when the process exits.
type stateDir struct {
	dir  string
	lock *os.File
}

func (h *stateDir) path(parts ...string) string {
	return filepath.Join(append([]string{h.dir}, parts...)...)
}

func (h *stateDir) has(parts ...string) bool {
	_, err := os.Stat(h.path(parts...))
	return !errors.Is(err, fs.ErrNotExist)
}

// writeJSON replaces a file atomically. It syncs first, or a crash of the machine could leave the
// file empty.
func writeJSON[T any](path string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path+tempSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, fileMode) //nolint:gosec // our own file
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(path+tempSuffix, path)
}

// openStateDir creates a dev directory if needed, and locks it.
func openStateDir(dir string) (*stateDir, error) {
	if err := checkOwnership(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return nil, fmt.Errorf("%s: %w", config.EnvDevDir, err)
	}
	return lockStateDir(dir)
}

// lockStateDir locks a dev directory that has passed checkOwnership.
func lockStateDir(dir string) (*stateDir, error) {
	h, err := lock(dir, lockFile, "dev")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", config.EnvDevDir, err)
	}
	return h, nil
}

// openFolderState creates the state directory of the folder in the working directory if needed,
// and locks it.
func openFolderState() (*stateDir, error) {
	dir, err := filepath.Abs(folder.StateDir)
	if err == nil {
		err = os.MkdirAll(dir, dirMode)
	}
	if err != nil {
		return nil, err
	}
	return lock(dir, folderLock, "up")
}

// errLocked means that another process has the state directory.
var errLocked = errors.New("in use")

// lock locks the file name in dir. command names the other holder in errors.
func lock(dir, name, command string) (*stateDir, error) {
	path := filepath.Join(dir, name)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, fileMode) //nolint:gosec // the operator names the directory
	if err != nil {
		return nil, err
	}
	h := &stateDir{dir: dir, lock: f}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		err = fmt.Errorf("%q is %w by another \"egressfleet %s\": %s; stop it first", dir, errLocked, command, readHolder(f))
	case err == nil && !sameFile(f, path): // removed between open and flock
		err = fmt.Errorf("%q is being removed by another \"egressfleet dev clean\"", dir)
	case err == nil: // keep the directory private: the database contains user data
		err = errors.Join(os.Chmod(dir, dirMode), h.writeHolder())
	}
	if err != nil {
		h.close()
		return nil, err
	}
	return h, nil
}

// close releases the lock.
func (h *stateDir) close() { _ = h.lock.Close() }

// writeHolder records this process in the lock file, for the error that a second run prints.
func (h *stateDir) writeHolder() error {
	text := fmt.Sprintf("process %d, since %s\n", os.Getpid(), time.Now().Format(time.DateTime))
	if err := h.lock.Truncate(0); err != nil {
		return err
	}
	_, err := h.lock.WriteAt([]byte(text), 0)
	return err
}

func readHolder(f *os.File) string {
	const maxBytes = 200 // more than writeHolder writes
	text, _ := io.ReadAll(io.NewSectionReader(f, 0, maxBytes))
	if len(text) == 0 {
		return "just started"
	}
	return strings.TrimSpace(string(text))
}

func sameFile(f *os.File, path string) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	current, err := os.Stat(path)
	return err == nil && os.SameFile(opened, current)
}

// checkOwnership rejects a non-empty directory that "egressfleet dev" did not create.
func checkOwnership(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", config.EnvDevDir, err)
	}
	ours := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == lockFile && e.Type().IsRegular() })
	if ours || len(entries) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %q is not empty and was not created by \"egressfleet dev\"; move it, or choose another with %s",
		config.EnvDevDir, dir, config.EnvDevDir)
}

// remove deletes the state, and the directory unless other files are left in it. The lock file
// goes last, so that the directory stays marked and locked until then.
func (h *stateDir) remove() (left bool, _ error) {
	if err := h.removeDatabase(); err != nil {
		return true, err
	}
	for _, name := range []string{
		workerFile, providersFile, logDir, instancesDir, recordFile + tempSuffix, recordFile, lockFile,
	} {
		if err := os.RemoveAll(h.path(name)); err != nil {
			return true, err
		}
	}
	err := os.Remove(h.dir)
	if errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EEXIST) {
		return true, nil // unrelated files, or a run that has just started
	}
	return false, err
}

// removeDatabase deletes Temporal's database and the files that describe it. The server must be stopped.
func (h *stateDir) removeDatabase() error {
	for _, name := range []string{
		appliedFile, appliedFile + tempSuffix,
		databaseFile, databaseFile + "-wal", databaseFile + "-shm", databaseFile + companion.VersionSuffix,
	} {
		if err := os.RemoveAll(h.path(name)); err != nil {
			return err
		}
	}
	return nil
}

// Package fleetdir finds a fleet folder, and the fleet that runs in it, for both the CLI and the worker.
package fleetdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/document"
)

// Paths within a folder. They cannot change, because "up" may be of an older release than the commands beside it.
const (
	SettingsFile = "egressfleet.yaml"
	StateDir     = "state"
	// MemoryFile has the last good versions of the files. It stays there whatever gateway.stateDir says, because the
	// settings may be what is invalid.
	MemoryFile = StateDir + "/gateway/" + reload.MemoryFile
)

// Found is a directory that belongs to a fleet: it has the state of one, or settings that name an installation.
type Found struct {
	Dir          string // absolute, and without links
	IsWorkingDir bool
	// HasState is false for a clone of a fleet folder, and for the directory of a worker whose settings file has the
	// same name. Nothing tells those two apart.
	HasState bool
	// IsForeign is set if another user owns the directory or its files, unless it is the working directory. Its
	// settings could run that user's programs, and its state could send a token anywhere. So nothing but
	// Installation may be used.
	IsForeign bool
	// Installation comes from the settings file. Fault says why that could not be read.
	Installation string
	Fault        error
}

// HasOwnTemporal reports whether the fleet is reached through the directory's state, and in no other way.
func (f Found) HasOwnTemporal() bool { return f.HasState && !f.IsForeign }

// Find returns the nearest fleet's directory at or above the working directory.
func Find() (_ Found, ok bool) { return findAbove(".") }

// FindForFile returns the nearest fleet's directory above a file. A link belongs to the folder that it is in, because
// "up" would apply it there. Only a link outside any folder belongs to that of its target.
func FindForFile(path string) (_ Found, ok bool) {
	dir, _ := filepath.Split(path) // filepath.Dir would cancel a link against a ".." after it
	if found, ok := findAbove(dir + "."); ok {
		return found, true
	}
	target, err := physicalPath(path)
	if err != nil {
		return Found{}, false // such as a pipe
	}
	return search(filepath.Dir(target))
}

// findAbove searches the real parents of dir, and then those by which the user has reached it. The two differ if a
// folder has a link to a directory elsewhere, such as a crawler's project.
func findAbove(dir string) (_ Found, ok bool) {
	physical, err := physicalPath(dir)
	if err != nil {
		return Found{}, false
	}
	if found, ok := search(physical); ok {
		return found, true
	}
	typed, err := filepath.Abs(dir)
	if err != nil || typed == physical || !isSameFile(typed, physical) {
		return Found{}, false
	}
	return search(typed)
}

// search inspects an absolute directory, and then each of its parents.
func search(dir string) (_ Found, ok bool) {
	for ; ; dir = filepath.Dir(dir) {
		if found, ok := inspect(dir); ok {
			return found, true
		}
		if dir == filepath.Dir(dir) {
			return Found{}, false
		}
	}
}

func inspect(dir string) (_ Found, ok bool) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return Found{}, false
	}
	f := Found{Dir: dir, IsWorkingDir: isSameFile(dir, ".")}
	if !f.IsWorkingDir && isShared(dir) {
		return Found{}, false
	}

	settings := filepath.Join(dir, SettingsFile)
	running := filepath.Join(dir, RunningFile)
	_, settingsErr := os.Stat(settings)
	_, runningErr := os.Stat(running)
	hasClosedState := settingsErr == nil && errors.Is(runningErr, fs.ErrPermission)
	f.HasState = runningErr == nil || hasClosedState
	f.IsForeign = !f.IsWorkingDir && hasForeign(dir, settings, filepath.Dir(running), running)
	if settingsErr == nil {
		f.Installation, f.Fault = readInstallation(settings)
	}

	if f.HasState {
		return f, true
	}
	// Git makes a clone's files readable to their user, so settings that are not belong to a worker.
	isInvalid := f.Fault != nil && !errors.Is(f.Fault, fs.ErrPermission)
	return f, f.Installation != "" || isInvalid
}

func readInstallation(path string) (string, error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "", err // reading a named pipe could block
	}
	const maxBytes = 16 << 20
	text, err := limitfile.Read(path, maxBytes)
	if err != nil {
		return "", err
	}
	settings, err := document.Format{Limit: maxBytes}.One(text)
	if err != nil {
		return "", document.In(path, err)
	}
	if _, err := settings.Members(); err != nil {
		return "", document.In(path, err)
	}
	installation, err := settings.Get("installation").Text()
	return installation, document.In(path, err)
}

// isShared reports whether dir is one such as /tmp, in which every user has files that are unrelated to each other.
func isShared(dir string) bool {
	const writableByAll = 0o002
	info, err := os.Stat(dir)
	return err == nil && info.Mode()&fs.ModeSticky != 0 && info.Mode()&writableByAll != 0
}

// hasForeign reports whether another user owns one of the paths that exist.
func hasForeign(paths ...string) bool {
	for _, path := range paths {
		var info syscall.Stat_t
		if err := syscall.Stat(path, &info); err == nil && int(info.Uid) != os.Geteuid() {
			return true
		}
	}
	return false
}

// physicalPath returns an absolute path without links. It follows ".." as the system does, to the real parent.
func physicalPath(path string) (string, error) {
	path, err := Anchor(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// Anchor returns a path that names the same file after a change of directory. filepath.Abs does not, if the working
// directory was reached through a link and the path begins with "..".
func Anchor(path string) (string, error) {
	if filepath.IsAbs(path) {
		return path, nil
	}
	here, err := os.Getwd()
	if err != nil {
		return "", err
	}
	return here + string(filepath.Separator) + path, nil
}

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

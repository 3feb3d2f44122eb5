package fleetdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

// RunningFile is valid only while its writer holds a lock on it. It is never removed, because it
// tells a fleet folder from a directory that merely has a settings file of the same name.
const RunningFile = StateDir + "/running.json"

const (
	maxRunningBytes = 64 << 10
	fileMode        = 0o600
)

// RunsSocket is where the worker listens for "egressfleet run". It is relative, because the path of a socket may have
// only about 100 bytes.
const RunsSocket = StateDir + "/runs.sock"

// Running tells other commands how to reach the "egressfleet up" of a folder. Default ports would
// not do, because another folder's fleet may be using them.
type Running struct {
	PID          int    `json:"pid"`
	Version      string `json:"version,omitempty"`      // empty up to release 0.3.0
	Installation string `json:"installation,omitempty"` // empty up to release 0.7.0
	Temporal     string `json:"temporal"`               // host:port
	API          string `json:"api"`                    // URL
	CodecKeys    string `json:"codecKeys,omitempty"`
	CodecCurrent string `json:"codecCurrent,omitempty"`
	TakesRuns    bool   `json:"takesRuns,omitempty"` // its workers listen at RunsSocket; false up to release 0.4.0
	// GuardsTemporal is false up to release 0.9.0, whose "up" runs any Temporal with its ports open to every user.
	GuardsTemporal bool `json:"guardsTemporal,omitempty"`
}

// ErrNotRunning means that the working directory is a fleet folder whose fleet is stopped.
var ErrNotRunning = errors.New("the fleet of this folder is not running; start it with \"egressfleet up\"")

// Publish makes r the result of Current until withdraw is called or the process exits.
func (r Running) Publish() (withdraw func(), err error) {
	f, err := os.OpenFile(RunningFile, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, fileMode)
	if err != nil {
		return nil, err
	}
	if err = json.NewEncoder(f).Encode(r); err == nil {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX) // readers hold their lock only briefly
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { _ = f.Close() }, nil
}

// Current returns the fleet that runs in the working directory. The result is false if that is
// not a fleet folder.
func Current() (r Running, isFolder bool, err error) { return RunningIn(".") }

// RunningIn is Current for any directory.
func RunningIn(dir string) (r Running, isFolder bool, err error) {
	path := filepath.Join(dir, RunningFile)
	f, err := os.Open(path) //nolint:gosec // the user's own folder
	if err != nil {
		if _, statErr := os.Stat(filepath.Join(dir, SettingsFile)); statErr != nil || errors.Is(err, fs.ErrNotExist) {
			return r, false, nil
		}
		return r, true, err
	}
	defer f.Close()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		return r, true, errors.Join(ErrNotRunning, err)
	}
	text, err := limitfile.ReadAll(f, path, maxRunningBytes)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return r, true, fmt.Errorf("%s: %w", path, err)
	}
	return r, true, nil
}

// LastRun returns what the folder's fleet has published last, even if it has stopped since. Another fleet may have
// those addresses now, so they are only for comparison.
func (f Found) LastRun() (r Running) {
	if !f.HasOwnTemporal() {
		return r
	}
	text, _ := limitfile.Read(filepath.Join(f.Dir, RunningFile), maxRunningBytes)
	_ = json.Unmarshal(text, &r) // the file is empty until the first start
	return r
}

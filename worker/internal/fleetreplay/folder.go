package fleetreplay

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// Paths within a fleet folder. The CLI's package folder, which is internal to it, defines them. They cannot change,
// because "up" may be of an older release than the commands that are used beside it.
const (
	folderSettingsFile = "egressfleet.yaml"
	folderRunningFile  = "state/running.json"
	folderMemoryFile   = "state/gateway/" + reload.MemoryFile

	maxRunningBytes = 64 << 10
)

// runningFolder is what "egressfleet up" publishes about its fleet. The settings file would not do: variables can give
// "up" another port and other keys, and "run" moves ports that are taken.
type runningFolder struct {
	Installation string `json:"installation"` // empty up to release 0.7.0
	Temporal     string `json:"temporal"`     // host:port
	CodecKeys    string `json:"codecKeys"`    // absolute, or relative to the folder
	CodecCurrent string `json:"codecCurrent"`
}

// folderOf returns the fleet folder that a settings file belongs to.
//
// Without a file, it looks where the CLI does: in the working directory, and then in each parent unless
// TEMPORAL_ADDRESS names a fleet. It passes over a parent that all users share, such as /tmp.
func folderOf(settingsFile string) (dir string, found bool) {
	if settingsFile != "" {
		dir = filepath.Dir(settingsFile)
		return dir, filepath.Base(settingsFile) == folderSettingsFile && isFolder(dir)
	}
	if isFolder(".") {
		return ".", true
	}

	dir, err := os.Getwd()
	if err != nil || os.Getenv("TEMPORAL_ADDRESS") != "" {
		return "", false
	}
	for dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if isFolder(dir) && !isWorldWritable(dir) {
			return dir, true
		}
	}
	return "", false
}

// isFolder reports whether "up" has ever run in dir. A worker's own directory may have such a settings file too.
func isFolder(dir string) bool {
	if _, err := os.Stat(filepath.Join(dir, folderSettingsFile)); err != nil {
		return false
	}
	_, err := os.Stat(filepath.Join(dir, folderRunningFile))
	return err == nil || errors.Is(err, fs.ErrPermission)
}

func isWorldWritable(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && info.Mode().Perm()&0o002 != 0
}

// readRunning fails unless the folder's fleet is running, because another fleet may have taken its port since.
func readRunning(dir string) (running runningFolder, _ error) {
	path := filepath.Join(dir, folderRunningFile)
	file, err := os.Open(path) //nolint:gosec // the user's own folder
	if err != nil {
		return running, err
	}
	defer func() { _ = file.Close() }()

	// "up" holds an exclusive lock for as long as it runs.
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	if err == nil {
		return running, errors.New("the fleet of this folder is not running, so its Temporal cannot be read; " +
			`start it with "egressfleet up" of the release that it last ran on`)
	}
	if !errors.Is(err, syscall.EWOULDBLOCK) {
		return running, fmt.Errorf("%s: %w", path, err)
	}

	text, err := limitfile.ReadAll(file, path, maxRunningBytes)
	if err != nil {
		return running, err
	}
	if err := json.Unmarshal(text, &running); err != nil {
		return running, fmt.Errorf("%s: %w", path, err)
	}
	return running, nil
}

// Package folder creates and reads a fleet folder: the files that "egressfleet init" writes and
// "egressfleet up" runs.
package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
)

// Paths within a folder.
const (
	SettingsFile  = fleetdir.SettingsFile // the worker's settings
	PoolFile      = "pool.yaml"
	TokenFile     = "token"
	StateDir      = fleetdir.StateDir
	ProvidersFile = "providers.yaml" // as init writes it; the settings may name another
	IgnoreFile    = ".gitignore"

	secretsDir    = "secrets"
	tokensFile    = "tokens.yaml"
	loginFile     = "secrets/proxy/login"
	cloudInitFile = "secrets/proxy/cloud-init"
)

// The folder holds credentials, so only its owner can read it.
const (
	dirMode  = 0o700
	fileMode = 0o600
)

// MemoryFile has the last good versions of the files.
const MemoryFile = fleetdir.MemoryFile

// Memory returns the content of MemoryFile, or nil if that is missing or unusable. The worker reports the latter.
func Memory() reload.Memory {
	memory, _ := reload.LoadMemory(MemoryFile)
	return memory
}

// Placeholder stands for a value that only the user knows.
const Placeholder = "CHANGE-ME"

// Enter makes a folder the working directory, against which its relative paths are resolved. "." stands for the folder
// at or above the working directory. Any other dir must be a folder itself, so that a wrong name in "down NAME" does
// not select the folder around it.
func Enter(dir string) error {
	if dir == "." && errors.Is(statSettings(), fs.ErrNotExist) {
		found, ok := fleetdir.Find()
		if ok && found.IsForeign {
			return fmt.Errorf("the fleet folder %s belongs to another user; if you trust it, run the command there", found.Dir)
		}
		if ok {
			dir = found.Dir
		}
	}

	if err := os.Chdir(dir); err != nil {
		return err
	}
	err := statSettings()
	if errors.Is(err, fs.ErrNotExist) {
		here, _ := os.Getwd()
		const create = "egressfleet init --provider TYPE --agent NAME"
		return fmt.Errorf("%s has no %s; change to a fleet folder, or create one with %q", here, SettingsFile, create)
	}
	return err
}

// Here names the folder that Enter has entered, for a message that advises "egressfleet down". After "up DIR" or
// "run DIR", the user's shell may be in another fleet's folder, and an alert is read anywhere.
func Here() string {
	here, err := os.Getwd()
	if err != nil {
		return "the fleet folder"
	}
	return here
}

// statSettings returns nil if the working directory has settings.
func statSettings() error {
	_, err := os.Stat(SettingsFile)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(MemoryFile) // a fleet that has lost its settings file must still start, or be deleted
	}
	return err
}

// CheckEdited lists the lines of a providers file that still have a placeholder.
func CheckEdited(path string) error {
	const maxBytes = 1 << 20
	text, err := limitfile.Read(path, maxBytes)
	if err != nil {
		return err
	}
	var errs []error
	for _, line := range placeholderLines(string(plaintext.Decode(text))) {
		errs = append(errs, fmt.Errorf("%s:%s", path, line))
	}
	if len(errs) > 0 {
		return fmt.Errorf("replace %s in these lines:\n%w", Placeholder, errors.Join(errs...))
	}
	return nil
}

// placeholderLines returns "number: line" for each line with a placeholder outside a comment.
func placeholderLines(text string) (lines []string) {
	for i, line := range strings.Split(text, "\n") {
		if code, _, _ := strings.Cut(line, "#"); strings.Contains(code, Placeholder) {
			lines = append(lines, fmt.Sprintf("%d: %s", i+1, strings.TrimSpace(line)))
		}
	}
	return lines
}

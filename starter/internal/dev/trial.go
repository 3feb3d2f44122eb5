package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// In a folder's state directory. The lock is not that of "up", so a trial can run beside the fleet.
const (
	trialsFile = "doctor.json"
	trialsLock = "doctor.lock"
)

// Trial is the record of an instance of "egressfleet doctor --create". It is written before the
// first Create and removed once the instance is proven gone, so that a later command can delete the
// instance whatever happens to the process or the providers file.
type Trial struct {
	UID          string         `json:"uid"`
	Installation string         `json:"installation"`
	Entry        registry.Entry `json:"entry"`
	// SharesInstallation is true if Installation is the fleet's, whose firewall must then stay.
	SharesInstallation bool   `json:"sharesInstallation,omitempty"`
	ID                 string `json:"id,omitempty"`
	// CreatingUntil is the latest time at which a Create with an unknown outcome can have been sent.
	// It is zero if there is no such Create.
	CreatingUntil time.Time `json:"creatingUntil,omitzero"`
}

// String names the instance as its backend shows it.
func (t *Trial) String() string {
	name := providers.NameFromUID(t.UID)
	if t.ID != "" && filepath.Base(t.ID) != name {
		name += " (" + t.ID + ")"
	}
	return fmt.Sprintf("the test instance %s on provider %q", name, t.Entry.Name)
}

// Trials holds the trials of the folder in the working directory, and excludes other processes.
type Trials struct {
	// Patience is how long Delete waits for the instance of a Create whose response was lost to
	// appear, and how long Verify waits for the backend to release the firewall.
	Patience time.Duration
	// Interval is the first delay between polls.
	Interval time.Duration
	// Progress receives what a slow call is waiting for.
	Progress func(text string)

	state *stateDir
	all   []*Trial
}

// ErrTrialRunning means that another process holds the folder's trials.
var ErrTrialRunning = errors.New(`another "egressfleet doctor" is testing or deleting an instance of this folder`)

// HasTrials reports whether a trial is recorded. Unlike OpenTrials it creates no file.
func HasTrials() bool { return (&stateDir{dir: folder.StateDir}).has(trialsFile) }

// OpenTrials locks and reads the trials.
func OpenTrials() (*Trials, error) {
	if err := os.MkdirAll(folder.StateDir, dirMode); err != nil {
		return nil, err
	}
	state, err := lock(folder.StateDir, trialsLock, "doctor")
	if errors.Is(err, errLocked) {
		holder, _ := os.Open(filepath.Join(folder.StateDir, trialsLock))
		defer holder.Close()
		return nil, fmt.Errorf("%w (%s)", ErrTrialRunning, readHolder(holder))
	}
	if err != nil {
		return nil, err
	}
	ts := &Trials{Patience: time.Minute, Interval: pollInterval, Progress: func(string) {}, state: state}
	if ts.all, err = state.loadTrials(); err != nil {
		state.close()
		return nil, err
	}
	return ts, nil
}

func (h *stateDir) loadTrials() (trials []*Trial, _ error) {
	text, err := limitfile.Read(h.path(trialsFile), maxStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &trials)
	}
	// An empty UID would match any instance that has lost its marks.
	if err == nil && slices.ContainsFunc(trials, func(t *Trial) bool { return t == nil || t.UID == "" }) {
		err = errors.New("an entry has no uid")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; delete any instance whose installation ends in -doctor, and then this file",
			h.path(trialsFile), err)
	}
	return trials, nil
}

// Close releases the lock.
func (ts *Trials) Close() { ts.state.close() }

// All returns the recorded trials, oldest first.
func (ts *Trials) All() []*Trial { return slices.Clone(ts.all) }

// Save records a new or changed trial durably.
func (ts *Trials) Save(t *Trial) error {
	if !slices.Contains(ts.all, t) {
		t.Entry = withoutSecrets(t.Entry)
		ts.all = append(ts.all, t)
	}
	if err := writeJSON(ts.state.path(trialsFile), ts.all); err != nil {
		return err
	}
	dir, err := os.Open(ts.state.dir) // the rename must survive a crash of the machine too
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// forget removes the record of t.
func (ts *Trials) forget(t *Trial) error {
	ts.all = slices.DeleteFunc(ts.all, func(other *Trial) bool { return other == t })
	if len(ts.all) == 0 {
		return os.RemoveAll(ts.state.path(trialsFile))
	}
	return writeJSON(ts.state.path(trialsFile), ts.all)
}

package budget

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

const (
	partName = "budgets"
	fileMode = 0o600
)

// StateFiles returns the paths of the files in a state directory that hold usage.
func StateFiles(dir string) []string {
	return append(statestore.LateFiles(dir, partName), statestore.MainFile(dir, partName))
}

// NewMergedFile returns a path in a state directory for a copy of one of those files. The next gateway merges it with
// the counts that it has.
func NewMergedFile(dir string) string { return statestore.NewLateFile(dir, partName) }

// ReadLedger returns a Ledger with the counts that some state directories have, and changes nothing there. It leaves
// out a file that it cannot read, so a budget may be spent although the result has room.
func ReadLedger(budgets []Budget, dirs []string) *Ledger {
	file := &File{ledger: NewLedger(Options{})}
	for _, dir := range dirs {
		for _, path := range StateFiles(dir) {
			_ = file.merge(path)
		}
	}
	file.ledger.SetBudgets(budgets)
	return file.ledger
}

// saved is stored, so its fields must keep their meaning.
type saved struct {
	Counts    usage.Record            `json:"counts"` // never null, so that a file without it is seen as damaged
	ChargedTo map[usage.Day]usage.Day `json:"chargedTo,omitempty"`
}

func (s saved) isValid() bool {
	for day, chargedTo := range s.ChargedTo {
		if !isDay(day) || !isDay(chargedTo) {
			return false
		}
	}
	return s.Counts != nil && !slices.ContainsFunc(s.Counts, func(c usage.Count) bool { return !isValid(c) })
}

// File keeps the counts of a Ledger in the state directory. It implements statestore.Keeper.
//
// Other state is set aside when its file is damaged. That would not do here, because the next start would find no file
// and take that for zero. So a damaged file stays where it is until the usage is known from elsewhere, or the user
// removes it.
type File struct {
	ledger    *Ledger
	loaded    bool     // the directory has been read without a problem
	lateFiles []string // merged, and to be removed once their counts are in the main file
	lateText  []byte   // of this process's latest late file
}

// StatePart returns the part of the gateway's state that holds the counts of l.
func (l *Ledger) StatePart() statestore.Part { return statestore.NewKeptPart(&File{ledger: l}) }

// Load merges the main file until that has succeeded once, and any late files.
func (f *File) Load(dir string) {
	merged := len(f.lateFiles)
	f.read(dir)
	if len(f.lateFiles) > merged {
		// The predecessor still carries traffic, and learns from the main file when a budget is spent.
		_ = f.Save(dir, statestore.Periodic) // the store's next save reports a failure
	}
}

// read updates the ledger even if it finds no file, because the user may have deleted one that could not be read.
func (f *File) read(dir string) {
	isMerged := func(path string) bool { return slices.Contains(f.lateFiles, path) }
	paths := slices.DeleteFunc(statestore.LateFiles(dir, partName), isMerged)
	if !f.loaded {
		paths = append(paths, statestore.MainFile(dir, partName))
	}

	l := f.ledger
	foundMain := false
	problem := ""
	for _, path := range paths {
		isMain := path == statestore.MainFile(dir, partName)
		err := f.merge(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			if setAside := f.setAside(dir, path, err); !setAside {
				problem = plaintext.JoinFix(fmt.Sprintf("%s cannot be read: %v", path, err),
					"put back a good copy, or delete it to go on without its counts")
			}
		case isMain:
			foundMain = true
		default:
			f.lateFiles = append(f.lateFiles, path)
		}
	}

	f.loaded = f.loaded || problem == ""
	l.update(func() {
		l.readProblem = problem
		switch {
		case !f.loaded: // Temporal may have answered first
			l.known = l.temporalHasCounts
		case problem == "" && (foundMain || l.temporalRead || !l.opts.InTemporal):
			l.known = true
		}
	})
}

func (f *File) merge(path string) error {
	state, err := statestore.ReadFile(path, saved.isValid)
	if err != nil {
		return err
	}
	l := f.ledger
	l.update(func() {
		for _, c := range state.Counts {
			l.counts.raise(c.Key, c.Bytes)
		}
		maps.Copy(l.counts.chargedTo, state.ChargedTo)
		l.counts.advance(l.opts.Now(), l.opts.Writer)
	})
	return nil
}

// setAside renames a file that cannot be read, if the ledger can do without it.
func (f *File) setAside(dir, path string, cause error) (done bool) {
	l := f.ledger
	l.mu.Lock()
	hasOtherSource := l.temporalHasCounts || (f.loaded && l.known)
	l.mu.Unlock()
	if !hasOtherSource {
		return false
	}
	aside := statestore.DamagedFile(dir, partName)
	if err := os.Rename(path, aside); err != nil {
		return false
	}
	text := fmt.Sprintf("the gateway knows the usage of its budgets, and goes on without %s: %v; "+
		"the file is now %s", path, cause, filepath.Base(aside))
	l.opts.Logger.Error(text)
	l.opts.Alert(text)
	return true
}

// Save writes the counts if they have changed. It writes nothing while they are incomplete, or if there has never been
// a budget.
func (f *File) Save(dir string, stage statestore.Stage) error {
	l := f.ledger
	l.mu.Lock()
	wanted := l.known && (l.hadBudgets || len(f.lateFiles) > 0)
	l.mu.Unlock()
	if !wanted {
		return nil
	}
	if !f.loaded && stage != statestore.Late { // the usage has become known since the latest Load
		f.read(dir)
	}

	l.mu.Lock()
	l.review()
	state := saved{Counts: l.counts.record(), ChargedTo: maps.Clone(l.counts.chargedTo)}
	l.mu.Unlock()

	var err error
	switch {
	case stage == statestore.Late:
		_ = f.merge(statestore.MainFile(dir, partName)) // the successor's counts; the file is its concern now
		err = f.saveLate(dir, state.Counts.By(l.opts.Writer))
	case !f.loaded:
		err = fmt.Errorf("%s cannot be read or renamed", statestore.MainFile(dir, partName))
	default:
		err = f.saveMain(dir, state)
	}
	problem := ""
	if err != nil {
		problem = plaintext.JoinFix("the usage cannot be saved, so a restart would lose what is new: "+err.Error(),
			"free some space in gateway.stateDir, or correct its permissions")
	}
	l.update(func() { l.saveProblem = problem })
	return err
}

// saveMain compares with the file itself, so that one that has been deleted or damaged meanwhile is written again.
func (f *File) saveMain(dir string, state saved) error {
	if state.Counts == nil {
		state.Counts = usage.Record{}
	}
	text, err := statestore.Encode(state)
	if err != nil {
		return err
	}
	path := statestore.MainFile(dir, partName)
	if !statestore.HasText(path, text) {
		if err := atomicfile.Write(path, text, fileMode); err != nil {
			return err
		}
	}
	for _, late := range f.lateFiles {
		_ = os.Remove(late) // merging it again would do no harm
	}
	f.lateFiles = nil
	return nil
}

func (f *File) saveLate(dir string, own usage.Record) error {
	if len(own) == 0 {
		return nil
	}
	text, err := statestore.Encode(saved{Counts: own})
	if err != nil || bytes.Equal(text, f.lateText) {
		return err
	}
	if err := atomicfile.Write(statestore.NewLateFile(dir, partName), text, fileMode); err != nil {
		return err
	}
	f.lateText = text
	return nil
}

package statedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
)

// MaxFileBytes limits each file that the CLI writes into a state directory and reads back.
const MaxFileBytes = 64 << 20

// recordVersion is the first version whose entries have all passed Record.Add.
const recordVersion = 2

// Record lists the backends, other than its own local provider, on which a state directory
// may have instances. It is stored in RecordFile for "dev clean" and "down".
//
// A backend stays in the record whatever happens to its providers file. The record is removed only
// as a whole, once every backend is verified or forgotten.
type Record struct {
	Version int `json:"version,omitempty"`
	// Installation is the mark on a folder's instances. It is empty in a dev directory.
	Installation string          `json:"installation,omitempty"`
	Files        []ProvidersCopy `json:"files,omitempty"` // oldest first
	// Partial is true if the directory was used by a release that kept no record, or has lost it.
	Partial bool `json:"partial,omitempty"`
	// Found holds the UIDs whose instances a clean has listed, so that a second attempt
	// does not miss those that the first one deleted.
	Found map[string]bool `json:"found,omitempty"`
	// Left holds the instances that a clean has learned of and has not seen disappear.
	Left []KnownInstance `json:"left,omitempty"`
	// Deleted holds, by UID, the creation time of each instance that a clean has seen disappear while the database still
	// had it. Unlike Found, it outlasts a start of the fleet, which may stop again before it has noticed the loss.
	Deleted map[string]time.Time `json:"deleted,omitempty"`

	// read is the newest file as Add has read it. Unlike the copy, its entries have their prices.
	read  []registry.Entry
	types providertype.Table
}

// NewRecord returns an empty record.
func NewRecord(types providertype.Table) *Record {
	return &Record{Found: map[string]bool{}, types: types}
}

// KnownInstance is an instance from a listing or from the database.
type KnownInstance struct {
	Provider string `json:"provider"`
	ID       string `json:"id"`
	UID      string `json:"uid,omitempty"`
	Owner    string `json:"owner,omitempty"`
	Deleting bool   `json:"deleting,omitempty"` // the worker may have deleted it
	Gone     bool   `json:"gone,omitempty"`     // its backend has confirmed that it does not exist
}

// ProvidersCopy is one version of a providers file.
type ProvidersCopy struct {
	Path    string           `json:"path"`
	WorkDir string           `json:"workDir,omitempty"` // the base of relative paths; empty for the working directory
	Entries []registry.Entry `json:"entries"`           // nil if the content is unknown
}

// LoadRecord also adds the current content of each file, which the worker may have reloaded.
func (d *Dir) LoadRecord(types providertype.Table) (*Record, error) {
	r := NewRecord(types)
	text, err := limitfile.Read(d.Path(RecordFile), MaxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		err = r.infer(d)
	} else if err == nil {
		err = json.Unmarshal(text, r)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; restore the file, or move it away and list every provider that was used "+
			"in the providers file", d.Path(RecordFile), err)
	}
	r.migrate()
	for _, f := range slices.Clone(r.Files) {
		_, _ = r.Add(f.Path, f.WorkDir) // the copy stands in for a missing or invalid file
	}
	return r, nil
}

// migrate updates a record of 0.2.0, which also holds entries that the worker refused, and the
// path that a folder had at the time.
func (r *Record) migrate() {
	if r.Version >= recordVersion {
		return
	}
	r.Version = recordVersion
	for i, f := range r.Files {
		r.Files[i].Entries = slices.DeleteFunc(f.Entries, func(e registry.Entry) bool { return r.checkEntry(e) != nil })
		if r.Installation != "" {
			r.Files[i].WorkDir = ""
		}
	}
}

// infer reads the last providers file from the worker's configuration. A backend started
// with --beside has ended, and its instances with it.
func (r *Record) infer(d *Dir) error {
	if d.Has(folderLock) { // "up" writes the record before the database
		r.Partial = d.Has(DatabaseFile)
		return nil
	}
	if !d.Has(WorkerFile) || d.Has(LogDir, BackendLog) {
		return nil
	}
	text, err := limitfile.Read(d.Path(WorkerFile), MaxFileBytes)
	if err != nil {
		return err
	}
	worker, err := document.Format{Limit: MaxFileBytes}.One(text)
	if err != nil {
		return document.In(WorkerFile, err)
	}
	providersFile, err := worker.Get("providersFile").Text()
	if err != nil {
		return document.In(WorkerFile, err)
	}
	r.Partial = true
	if providersFile != d.Path(ProvidersFile) {
		r.Files = []ProvidersCopy{{Path: providersFile}}
	}
	return nil
}

// Add makes the current content of a file the newest copy. It leaves out the entries that cannot
// have been used, which could hold a misplaced secret, and returns their errors as rejected.
func (r *Record) Add(path, workDir string) (rejected, _ error) {
	entries, err := registry.LoadFile(path)
	if err != nil {
		return nil, err
	}
	next := ProvidersCopy{path, workDir, []registry.Entry{}}
	for _, e := range entries {
		stored := registry.Entry{Name: e.Name, Type: e.Type, Verbatim: e.Verbatim}
		if stored.Block, err = json.Marshal(e.Block); err != nil { // as after a round trip through JSON
			return nil, err
		}
		if err := r.checkEntry(stored); err != nil {
			rejected = errors.Join(rejected, fmt.Errorf("%s: provider %q: %w", path, e.Name, err))
			continue
		}
		next.Entries = append(next.Entries, stored)
	}
	r.Files = slices.DeleteFunc(r.Files, func(f ProvidersCopy) bool {
		nowKnown := f.Path == path && f.Entries == nil && rejected == nil
		return nowKnown || r.same(f, next)
	})
	r.Files = append(r.Files, next)
	r.read = entries
	return rejected, nil
}

// checkEntry rejects an entry with which no worker can create an instance.
func (r *Record) checkEntry(e registry.Entry) error {
	err := r.types.Check(e)
	if err == nil && strings.Contains(r.types.Location(e, ""), folder.Placeholder) {
		return fmt.Errorf("replace %s", folder.Placeholder)
	}
	return document.Each(err, func(err error) error {
		if located, ok := errors.AsType[*document.Error](err); ok { // its line is not one of the file
			return &document.Error{Path: located.Path, Problem: located.Problem}
		}
		return err
	})
}

// AddFlag adds the file that --providers names, if any.
func (r *Record) AddFlag(path string) (rejected, _ error) {
	if path == "" {
		return nil, nil
	}
	workDir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	return r.Add(path, workDir)
}

func (r *Record) withoutSecrets(f ProvidersCopy) ProvidersCopy {
	f.Entries = slices.Clone(f.Entries)
	for i, e := range f.Entries {
		f.Entries[i] = r.types.WithoutSecrets(e)
	}
	return f
}

// SaveRecord stores r without the secrets in its entries.
func (d *Dir) SaveRecord(r *Record) error {
	stored := *r
	stored.Files = nil
	for _, f := range r.Files {
		stored.Files = append(stored.Files, r.withoutSecrets(f))
	}
	return WriteJSON(d.Path(RecordFile), stored)
}

// AddLeft adds i to Left, unless it is there already.
func (r *Record) AddLeft(i KnownInstance) {
	same := func(other KnownInstance) bool { return other.Provider == i.Provider && other.ID == i.ID }
	if !slices.ContainsFunc(r.Left, same) {
		r.Left = append(r.Left, i)
	}
}

// Package recorder notes each backend in the state directory before a worker can create an instance on it. Package
// cleanup then finds the instances whatever happens to the providers file.
package recorder

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Folder keeps the record of a folder's backends for one run. It also holds the record in memory, so that the run
// forgets no backend if the state directory is removed. It is safe for concurrent use.
type Folder struct {
	state *statedir.Dir
	types providertype.Table

	mu   sync.Mutex
	last statedir.Record
}

// NewFolder returns the recorder for one run of the folder in the working directory.
func NewFolder(state *statedir.Dir, types providertype.Table) *Folder {
	return &Folder{state: state, types: types, last: *statedir.NewRecord(types)}
}

// Preview returns the record that Update would store. rejected describes the entries that it leaves out.
func (k *Folder) Preview(f settings.Folder) (_ *statedir.Record, rejected, _ error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.next(f)
}

// Update notes the installation and the current providers before instances can be created with
// them, so that "egressfleet down" finds the instances whatever happens to the files.
func (k *Folder) Update(f settings.Folder) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	r, _, err := k.next(f)
	if err != nil {
		return err
	}
	k.last = *r
	return k.state.SaveRecord(r)
}

func (k *Folder) next(f settings.Folder) (_ *statedir.Record, rejected, _ error) {
	r, err := k.state.LoadRecord(k.types)
	if err != nil {
		return nil, nil, err
	}
	if recorded := cmp.Or(k.last.Installation, r.Installation); recorded != "" && recorded != f.Installation {
		return nil, nil, fmt.Errorf("%s: installation: %q would lose track of the instances of %q; change it back, "+
			"or run \"egressfleet down\" first", folder.SettingsFile, f.Installation, recorded)
	}
	r.Merge(&k.last)
	r.Installation = f.Installation
	r.Found = nil
	r.Left = nil
	// No working directory is recorded, because the folder may be moved.
	rejected, err = r.Add(f.ProvidersFile, "")
	if err != nil && f.HasLastGoodProviders() && len(r.Files) > 0 {
		return r, err, nil // the worker uses a version that is recorded already
	}
	return r, rejected, err
}

// Rewrite stores the record again, with any other backends of a file that has taken its place.
func (k *Folder) Rewrite() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := k.last
	if stored, err := k.state.LoadRecord(k.types); err == nil {
		r.Merge(stored)
	}
	k.last = r
	return k.state.SaveRecord(&r)
}

// Backends returns every backend that the folder has used, newest first.
func (k *Folder) Backends() []statedir.Backend {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.last.Backends()
}

package reload

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

const (
	// MemoryFile is the name of a Memory in a state directory.
	MemoryFile = "last-good.json"

	memoryFormat   = 1
	maxMemoryBytes = 64 << 20
)

// Record is what a process leaves to the next about a file that has worked. It is stored, so its fields must keep their
// meaning.
type Record struct {
	Paths []string `json:"paths,omitempty"`
	Kept  Texts    `json:"kept,omitempty"` // from Source.Keep
	// Missing says that the process went on while the file did not exist.
	Missing bool `json:"missing,omitempty"`
}

// Memory has the Record of each file by its name. A nil Memory knows no file.
type Memory map[string]Record

type storedMemory struct {
	Format int    `json:"format"`
	Files  Memory `json:"files"`
}

// LoadMemory reads what Save has written. A missing file is an empty Memory.
func LoadMemory(path string) (Memory, error) {
	text, err := limitfile.Read(path, maxMemoryBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var stored storedMemory
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", path, err)
	}
	if stored.Format != memoryFormat {
		return nil, fmt.Errorf("%s has format %d, and this release reads only %d", path, stored.Format, memoryFormat)
	}
	return stored.Files, nil
}

// Find returns the Record of a name, if it is about the same paths. A setting that names another file starts afresh.
func (m Memory) Find(name string, paths ...string) (Record, bool) {
	record, exists := m[name]
	if !exists || !slices.Equal(record.Paths, paths) {
		return Record{}, false
	}
	return record, true
}

// Equal reports whether m and other have the same records.
func (m Memory) Equal(other Memory) bool {
	return maps.EqualFunc(m, other, func(a, b Record) bool {
		return slices.Equal(a.Paths, b.Paths) && a.Kept.Equal(b.Kept) && a.Missing == b.Missing
	})
}

// ErrOutdated is in the error of a Save that has left the previous file in place.
var ErrOutdated = errors.New("the outdated copy cannot be removed either")

// Save writes m for its owner alone to read. If that fails, as on a full disk, it discards the file, because an
// outdated one could bring back a revoked token or a higher limit.
func (m Memory) Save(path string) error {
	text, err := json.Marshal(storedMemory{Format: memoryFormat, Files: m})
	if err != nil {
		return err
	}
	dir := filepath.Dir(path)
	_ = os.Mkdir(dir, 0o700) // any failure that matters shows below
	err = atomicfile.Write(path, text, 0o600)
	if err != nil && !discard(path) {
		err = fmt.Errorf("%w, and %w", err, ErrOutdated)
	}
	_ = atomicfile.SyncDir(dir)
	return err
}

// discard removes a file, or empties it if its directory may not be changed. It reports whether the content is gone.
func discard(path string) bool {
	err := os.Remove(path)
	if err != nil {
		err = os.Truncate(path, 0)
	}
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

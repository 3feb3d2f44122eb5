package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Files in an instance directory.
const (
	recordFile = "record.json"
	aliveFile  = "alive" // locked while the process runs
	loginFile  = "login" // present if clients must log in
	logFile    = "log"
)

const (
	dirMode  = 0o700
	fileMode = 0o600
)

// errNoRecord means the root exists but the instance does not.
var errNoRecord = errors.New("no such instance")

// store keeps one directory per instance under root.
type store struct {
	root string
	// seen records that root has existed, to distinguish first use from an unmounted disk.
	seen *atomic.Bool
}

func newStore(dir, provider string) store {
	return store{root: filepath.Join(dir, provider, "instances"), seen: new(atomic.Bool)}
}

func (s store) dir(name string) string        { return filepath.Join(s.root, name) }
func (s store) file(name, file string) string { return filepath.Join(s.root, name, file) }

// rootExists reports whether root exists. A root that has disappeared is an error, so that its
// instances are neither reported as deleted nor created twice.
func (s store) rootExists() (bool, error) {
	seen := s.seen.Load() // load before Stat, or a concurrent first Create would look like a lost root
	_, err := os.Stat(s.root)
	switch {
	case err == nil:
		s.seen.Store(true)
		return true, nil
	case isNotExist(err) && !seen:
		return false, nil
	case isNotExist(err):
		return false, s.missingRootError()
	default:
		return false, err
	}
}

// requireRoot fails if root is missing. Calls that take an ID use it, since an ID proves that
// root once existed.
func (s store) requireRoot() error {
	ok, err := s.rootExists()
	if err == nil && !ok {
		return s.missingRootError()
	}
	return err
}

func (s store) missingRootError() error {
	return providerkit.Transientf("dir: %s is missing, so the state of its instances is unknown; "+
		"mount it, or recreate it (mkdir -p) if the instances are gone", s.root)
}

// ensureRoot creates root on first use.
func (s store) ensureRoot() error {
	if ok, err := s.rootExists(); ok || err != nil {
		return err
	}
	if err := os.MkdirAll(s.root, dirMode); err != nil {
		return err
	}
	s.seen.Store(true)
	return nil
}

// lock locks an existing instance directory.
func (s store) lock(ctx context.Context, name string) (*dirLock, error) {
	return lockDir(ctx, s.dir(name))
}

// createAndLock locks an instance directory, creating it if necessary.
func (s store) createAndLock(ctx context.Context, name string) (*dirLock, error) {
	for {
		if err := os.Mkdir(s.dir(name), dirMode); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, err
		}
		l, err := s.lock(ctx, name)
		if !isNotExist(err) {
			return l, err
		}
		// A Delete removed the directory during the wait; retry.
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

// lockAllocation serialises address allocation. Its holder must not acquire another lock.
func (s store) lockAllocation(ctx context.Context) (*dirLock, error) { return lockDir(ctx, s.root) }

const maxRecordBytes = 1 << 20

// read returns an instance's record, or errNoRecord if it definitely does not exist. A corrupt
// record is ErrPermanent.
func (s store) read(name string) (record, error) {
	path := s.file(name, recordFile)
	data, err := limitfile.Read(path, maxRecordBytes)
	if isNotExist(err) {
		// A missing file is conclusive only if the root still exists.
		if err := s.requireRoot(); err != nil {
			return record{}, err
		}
		return record{}, errNoRecord
	}
	if limitfile.IsTooLarge(err) {
		return record{}, providerkit.Permanentf("record %w", err)
	}
	if err != nil {
		return record{}, err
	}
	r, err := parseRecord(name, data)
	if err != nil {
		return record{}, providerkit.Permanentf("record %s cannot be read: %w", path, err)
	}
	return r, nil
}

// names lists the subdirectories of root that have valid instance names.
func (s store) names() ([]string, error) {
	entries, err := os.ReadDir(s.root)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if e.IsDir() && providerkit.IsDNSLabel(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// modTime returns the modification time of an instance directory, or the zero time if it is
// missing.
func (s store) modTime(name string) (time.Time, error) {
	info, err := os.Stat(s.dir(name))
	if isNotExist(err) {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime().UTC(), nil
}

// remove deletes a stopped instance's files. The record goes last, so that the instance stays
// listed after a crash. The caller must hold the instance's lock.
func (s store) remove(name string) error {
	entries, err := os.ReadDir(s.dir(name))
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == recordFile {
			continue
		}
		if err := os.RemoveAll(s.file(name, e.Name())); err != nil {
			return err
		}
	}
	if err := os.Remove(s.file(name, recordFile)); err != nil && !isNotExist(err) {
		return err
	}
	return os.Remove(s.dir(name))
}

// write replaces a record atomically and durably. The caller must hold the instance's lock.
func (s store) write(r record) error {
	data, err := encodeRecord(r)
	if err != nil {
		return err
	}
	path := s.file(r.Name, recordFile)
	if err := atomicfile.Write(path, data, fileMode); err != nil {
		return fmt.Errorf("record %s: %w", path, err)
	}
	return atomicfile.SyncDir(s.dir(r.Name))
}

package statestore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const (
	saveInterval = 5 * time.Second
	// lateInterval is how often late files are written, and looked for.
	lateInterval = 500 * time.Millisecond
	// lockTimeout allows for a predecessor that is just saving its state.
	lockTimeout      = 10 * time.Second
	lockPollInterval = 20 * time.Millisecond

	lockFile = "lock"
	dirMode  = 0o700
	fileMode = 0o600
)

// Store is a state directory. It is safe for concurrent use.
type Store struct {
	dir    string
	parts  []Part
	report func(problem string)

	mu      sync.Mutex
	lock    *os.File // nil once it is released
	savedAt time.Time
	written map[string][sha256.Size]byte // by part
	// revisions has the revision that was saved last, for the parts that have one.
	revisions map[string]uint64
	failing   bool // the latest save has failed
}

// Prepare creates dir if needed, and checks that files can be written there. Another process may own it.
func Prepare(dir string) error {
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	lock, err := openLock(dir)
	if err != nil {
		return err
	}
	return lock.Close()
}

func openLock(dir string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, fileMode) //nolint:gosec // a setting
}

// Open takes over a prepared directory, and restores the parts in order. report gets the problems that do not stop
// the gateway, such as a damaged file.
func Open(ctx context.Context, dir string, parts []Part, report func(problem string)) (*Store, error) {
	lock, err := openLock(dir)
	if err != nil {
		return nil, err
	}
	if err := acquire(ctx, lock); err != nil {
		_ = lock.Close()
		return nil, err
	}
	s := &Store{
		dir: dir, parts: parts, report: report, lock: lock,
		written: map[string][sha256.Size]byte{}, revisions: map[string]uint64{},
	}
	for _, part := range parts {
		if part.keeper == nil {
			s.restore(part, s.path(part))
		}
	}
	s.addLateFiles()
	return s, nil
}

func acquire(ctx context.Context, lock *os.File) error {
	deadline := time.Now().Add(lockTimeout)
	for {
		err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%q is in use by another gateway; give each its own directory", filepath.Dir(lock.Name()))
		}
		if err := sleep.For(ctx, lockPollInterval); err != nil {
			return err
		}
	}
}

// Run saves the state until ctx is done, and then for the last time.
func (s *Store) Run(ctx context.Context) {
	timing.Every(ctx, lateInterval, s.update)
	s.Release()
	s.update()
}

// Save saves the state now, for a change that a kill must not undo.
func (s *Store) Save() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lock == nil {
		s.save(Late)
		return
	}
	s.save(Periodic)
}

// Release saves the state, and lets another process open the directory. Further calls do nothing.
func (s *Store) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lock == nil {
		return
	}
	s.save(Last)
	_ = s.lock.Close()
	s.lock = nil
}

func (s *Store) update() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lock == nil {
		s.save(Late)
		return
	}
	s.addLateFiles()
	if time.Since(s.savedAt) >= saveInterval {
		s.save(Periodic)
	}
}

func (s *Store) path(part Part) string { return MainFile(s.dir, part.name) }

// restore sets a file aside if it cannot be used, because the next save would destroy it.
func (s *Store) restore(part Part, path string) {
	err := part.restore(path)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return
	}
	aside := DamagedFile(s.dir, part.name)
	if renameErr := os.Rename(path, aside); renameErr != nil {
		s.report(fmt.Sprintf("the gateway goes on without %s: %v", path, err))
		return
	}
	s.report(fmt.Sprintf("the gateway goes on without %s: %v; the file is now %s", path, err, filepath.Base(aside)))
}

func (s *Store) addLateFiles() {
	for _, part := range s.parts {
		if part.keeper != nil {
			part.keeper.Load(s.dir)
			continue
		}
		for _, path := range LateFiles(s.dir, part.name) {
			// Renaming first keeps a file that cannot be removed from being counted again and again.
			taken := s.path(part) + ".taken"
			if err := os.Rename(path, taken); err == nil {
				s.restore(part, taken)
				_ = os.Remove(taken)
			}
		}
	}
}

func (s *Store) save(stage Stage) {
	s.savedAt = time.Now()
	_ = os.Mkdir(s.dir, dirMode) // in case it has been deleted; any other failure shows below
	var errs []error
	for _, part := range s.parts {
		errs = append(errs, s.savePart(part, stage))
	}
	err := cmp.Or(errs...)
	if err != nil && !s.failing {
		s.report(fmt.Sprintf("the gateway cannot save its state, and a restart would lose what is new; retrying: %v", err))
	}
	s.failing = err != nil
}

func (s *Store) savePart(part Part, stage Stage) error {
	if part.keeper != nil {
		return part.keeper.Save(s.dir, stage)
	}
	if part.revision == nil || stage != Periodic {
		return s.writePart(part, stage)
	}
	revision := part.revision() // before the state, so that a change in between is saved next time
	if saved, ok := s.revisions[part.name]; ok && saved == revision {
		return nil
	}
	if err := s.writePart(part, stage); err != nil {
		return err
	}
	s.revisions[part.name] = revision
	return nil
}

func (s *Store) writePart(part Part, stage Stage) error {
	text, err := part.encode(stage)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(text)
	if sum == s.written[part.name] {
		return nil
	}
	path := s.path(part)
	if stage == Late {
		path = NewLateFile(s.dir, part.name)
	}
	if err := atomicfile.Write(path, text, fileMode); err != nil {
		return err
	}
	s.written[part.name] = sum
	return nil
}

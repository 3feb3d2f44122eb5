package ceiling

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

const (
	dirMode      = 0o700
	fileMode     = 0o600
	maxFileBytes = 64 << 20

	lockTimeout  = 10 * time.Second
	lockInterval = 10 * time.Millisecond
)

// Ledger holds the slots of one provider. It outlasts the reloads of that provider, and is safe for concurrent use.
type Ledger struct {
	path      string // empty if the slots are only in memory
	refusedAt atomic.Pointer[time.Time]
	missed    missedIDs

	mu         sync.Mutex
	slots      slots
	blindUntil time.Time
}

// NewLedger returns the ledger of a provider. If dir is not empty, the slots are stored there, and shared with a worker
// that overlaps this one during a restart.
//
// blind says that creates may be under way which the ledger does not have. It then gives out no slot for a minute.
func NewLedger(dir, provider string, blind bool) *Ledger {
	l := &Ledger{}
	if dir != "" {
		l.path = filepath.Join(dir, "ceiling-"+provider+".json")
	}
	if blind {
		l.blindUntil = time.Now().Add(listingLag)
	}
	return l
}

// update calls change with the current slots, and keeps the result unless it cannot be stored. blindFor is how long the
// ledger may still lack creates.
func (l *Ledger) update(ctx context.Context, change func(s *slots, blindFor time.Duration)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.path == "" {
		l.slots = l.slots.clone()
		change(&l.slots, time.Until(l.blindUntil))
		return nil
	}
	unlock, err := l.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	stored, err := l.load()
	if err != nil {
		return err
	}
	next := l.slots.clone()
	change(&next, time.Until(l.blindUntil))
	text, err := json.Marshal(next)
	if err == nil && !bytes.Equal(text, stored) {
		err = atomicfile.Write(l.path, text, fileMode)
	}
	if err == nil {
		l.slots = next
	}
	return err
}

// load reads the file into l.slots, and returns its text. Without a usable file, the slots in memory stand.
func (l *Ledger) load() ([]byte, error) {
	text, err := limitfile.Read(l.path, maxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var stored slots
	if damage := json.Unmarshal(text, &stored); damage == nil {
		l.slots = stored
	} else {
		l.blindUntil = time.Now().Add(listingLag)
	}
	return text, nil
}

// lock excludes other processes. The lock is on a file of its own, because each update replaces the ledger's.
func (l *Ledger) lock(ctx context.Context) (unlock func(), _ error) {
	if err := os.MkdirAll(filepath.Dir(l.path), dirMode); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(l.path+".lock", os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { _ = f.Close() }, nil
		}
		isTaken := errors.Is(err, syscall.EWOULDBLOCK)
		if !isTaken || sleep.For(ctx, lockInterval) != nil {
			_ = f.Close()
			return nil, &fs.PathError{Op: "lock", Path: f.Name(), Err: err}
		}
	}
}

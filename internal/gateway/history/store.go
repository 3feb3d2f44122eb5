package history

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	fileMode = 0o600

	// The crawler's output and Temporal's database are probably on the same disk, and matter more. So a history leaves
	// a tenth of the disk free, or maxReserve if that is less.
	maxReserve = 1 << 30
	// spaceCheckBytes is how much is written between two looks at the disk.
	spaceCheckBytes = 256 << 10
)

var errNearlyFull = errors.New("the disk is nearly full")

// store writes the files of one worker for one run. It is safe for concurrent use.
type store struct {
	name      string // as in source
	freeSpace func(dir string) (free, size uint64)
	failure   atomic.Pointer[error] // that has stopped the saving
	lastPart  atomic.Uint64

	mu        sync.Mutex
	records   *os.File // nil until the first answer
	index     *os.File
	length    uint64 // of records
	unchecked int    // bytes that may be written before the next look at the disk
	line      []byte
}

func newStore(dir string) *store {
	return &store{name: filepath.Join(dir, strconv.FormatInt(time.Now().UnixNano(), 10)), freeSpace: freeSpace}
}

// freeSpace returns zeros if the file system does not tell.
func freeSpace(dir string) (free, size uint64) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return 0, 0
	}
	block := uint64(stat.Bsize) //nolint:gosec // it is positive
	return stat.Bavail * block, stat.Blocks * block
}

func (s *store) stop(cause error) { s.failure.CompareAndSwap(nil, &cause) }

func (s *store) hasStopped() bool { return s.failure.Load() != nil }

// reserve fails if n more bytes must not be written.
func (s *store) reserve(n int) error {
	if failure := s.failure.Load(); failure != nil {
		return *failure
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unchecked -= n
	if s.unchecked >= 0 {
		return nil
	}
	free, size := s.freeSpace(filepath.Dir(s.name))
	if free < min(size/10, maxReserve) {
		return errNearlyFull
	}
	s.unchecked = spaceCheckBytes
	return nil
}

// add enters an answer in the index. record is nil if the answer has its own file, or if e has none.
func (s *store) add(e *entry, changes []cookieID, record []byte) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records == nil {
		s.records, err = create(s.name + recordSuffix)
		if err != nil {
			return err
		}
		s.index, err = create(s.name + indexSuffix)
		if err != nil {
			return err
		}
	}

	if record != nil {
		e.place = s.length
		e.size = uint32(len(record)) //nolint:gosec // it is one segment
		if _, err := s.records.Write(record); err != nil {
			return err
		}
		s.length += uint64(e.size)
	}
	s.line = e.appendLine(s.line[:0], changes)
	_, err = s.index.Write(s.line)
	return err
}

func create(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode) //nolint:gosec // the run has named the directory
}

// createPart begins the own file of a long answer.
func (s *store) createPart() (_ *os.File, number uint64, _ error) {
	number = s.lastPart.Add(1)
	file, err := create(ownFile(s.name, number) + PartSuffix)
	return file, number, err
}

func (s *store) completePart(file *os.File) error {
	if err := file.Close(); err != nil {
		return err
	}
	return os.Rename(file.Name(), strings.TrimSuffix(file.Name(), PartSuffix))
}

func (s *store) close() {
	s.stop(os.ErrClosed)
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.records.Close() // which a nil file allows
	_ = s.index.Close()
}

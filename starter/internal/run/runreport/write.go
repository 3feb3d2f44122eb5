package runreport

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// ErrTruncated means that a list has been kept, but without its last lines.
var ErrTruncated = fmt.Errorf("only its first %d MiB are kept", maxListBytes>>20)

// ErrNotPruned means that a summary has been kept, but that the reports may exceed their bounds.
var ErrNotPruned = errors.New("cannot remove the reports of old runs")

// Writer writes the report of one run.
type Writer struct {
	state *statedir.Dir
	start start

	dir  string   // empty until the report has been begun
	lock *os.File // its startFile
}

// NewWriter writes nothing yet. The path of state must be absolute. program is stored, so it must not be secret.
func NewWriter(state *statedir.Dir, command Command, program string, startedAt time.Time) *Writer {
	return &Writer{state: state, start: start{Program: program, CommandHash: command.Hash(), StartedAt: startedAt}}
}

// Begin records that the run has begun, unless that is recorded already. The other methods call it too, because the
// disk may have room by then, or a CI job may have removed the state directory.
func (w *Writer) Begin() error {
	if w.isBegun() {
		return nil
	}
	w.Close()

	// This makes room, and bounds the reports of runs that are always killed. WriteSummary reports a lasting error.
	_ = prune(w.state)
	dir, err := w.createDir()
	if err != nil {
		return err
	}
	lock, err := createLocked(filepath.Join(dir, startFile), w.start)
	if err != nil {
		_ = os.RemoveAll(dir)
		return err
	}
	w.dir = dir
	w.lock = lock
	w.giveToOwner(dir)
	return nil
}

// isBegun compares the files, because another run may have got the same number in a new state directory.
func (w *Writer) isBegun() bool {
	return w.lock != nil && statedir.IsAt(w.lock, w.lock.Name())
}

// createDir creates the directory with the next number.
func (w *Writer) createDir() (string, error) {
	// MkdirAll would bring back a folder that the user has removed.
	for _, parent := range []string{w.state.Root(), w.state.Path(statedir.ReportsDir)} {
		if err := os.Mkdir(parent, statedir.DirMode); err != nil && !errors.Is(err, fs.ErrExist) {
			return "", err
		}
	}
	w.giveToOwner(w.state.Path(statedir.ReportsDir))

	entries, err := readEntries(w.state)
	if err != nil {
		return "", err
	}
	number := 1
	if len(entries) > 0 {
		number = entries[0].number + 1
	}
	for ; ; number++ {
		dir := w.state.Path(statedir.ReportsDir, strconv.Itoa(number))
		err := os.Mkdir(dir, statedir.DirMode)
		if isTaken := errors.Is(err, fs.ErrExist); !isTaken {
			return dir, err
		}
	}
}

// createLocked takes the lock before it writes, so that the file is never valid and unlocked while its run lives.
func createLocked(path string, s start) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, statedir.FileMode) //nolint:gosec // our own file
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX) // readers hold their lock only briefly
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(s), f.Sync())
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// giveToOwner keeps the reports usable for the folder's owner after a run with sudo.
func (w *Writer) giveToOwner(path string) {
	folderDir := filepath.Dir(w.state.Root())
	if relative, err := filepath.Rel(folderDir, path); err == nil {
		folder.GiveToOwner(folderDir, relative)
	}
}

// WriteList keeps the lines that write produces, and returns the path of their file. That is empty after any error
// other than ErrTruncated.
func (w *Writer) WriteList(list List, write func(io.Writer) error) (path string, _ error) {
	if err := w.Begin(); err != nil {
		return "", err
	}
	defer w.giveToOwner(w.dir)
	temp := filepath.Join(w.dir, list.wholeFile()+atomicfile.TempSuffix)
	defer os.Remove(temp)

	isTruncated, err := writeLines(temp, write)
	if err != nil {
		return "", err
	}
	// A list must not take the last of the disk. The file of --summary is still to be written, and the next run would
	// refuse to start.
	if err := disk.Check(w.dir); err != nil {
		return "", err
	}

	path = filepath.Join(w.dir, list.wholeFile())
	if isTruncated {
		path = filepath.Join(w.dir, list.truncatedFile())
	}
	if err := os.Rename(temp, path); err != nil {
		return "", err
	}
	if isTruncated {
		return path, ErrTruncated
	}
	return path, nil
}

// writeLines creates a file with as many whole lines as fit into maxListBytes.
func writeLines(path string, write func(io.Writer) error) (isTruncated bool, _ error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, statedir.FileMode) //nolint:gosec // our own file
	if err != nil {
		return false, err
	}
	buffer := bufio.NewWriter(f)
	limited := &limitedLines{to: buffer}
	err = write(limited)
	if err == nil {
		err = buffer.Flush()
	}
	if err == nil && limited.isFull {
		err = f.Truncate(limited.endOfLastLine)
	}
	return limited.isFull, errors.Join(err, f.Sync(), f.Close())
}

// limitedLines discards what exceeds maxListBytes.
type limitedLines struct {
	to            io.Writer
	written       int64
	endOfLastLine int64
	isFull        bool
}

func (l *limitedLines) Write(text []byte) (int, error) {
	kept := text
	if room := maxListBytes - l.written; int64(len(text)) > room {
		kept = text[:room]
		l.isFull = true
	}
	if _, err := l.to.Write(kept); err != nil {
		return 0, err
	}
	if i := bytes.LastIndexByte(kept, '\n'); i >= 0 {
		l.endOfLastLine = l.written + int64(i) + 1
	}
	l.written += int64(len(kept))
	return len(text), nil
}

// WriteSummary completes the report, and removes the oldest ones. It replaces what an earlier call has written.
func (w *Writer) WriteSummary(summary any) error {
	if err := w.Begin(); err != nil {
		return err
	}
	defer w.giveToOwner(w.dir)
	text, err := json.MarshalIndent(summary, "", "  ")
	if err != nil {
		return err
	}

	path := filepath.Join(w.dir, summaryFile)
	err = atomicfile.Write(path, append(text, '\n'), statedir.FileMode)
	if err != nil {
		_ = os.Remove(path) // an earlier summary has an exit code that no longer holds
	}
	if pruneErr := prune(w.state); pruneErr != nil && err == nil {
		return fmt.Errorf("%w: %w", ErrNotPruned, pruneErr)
	}
	return err
}

// Close tells readers that the run is over.
func (w *Writer) Close() {
	if w.lock != nil {
		_ = w.lock.Close()
		w.lock = nil
	}
}

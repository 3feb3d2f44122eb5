package runner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

// missingFileMode keeps the list private, because URLs can hold secrets.
const missingFileMode = 0o600

var errSameFile = errors.New("--summary names the same file; give each its own")

// missingFile is the file of --missing. The zero missingFile writes nothing.
//
// Unlike the summary, it changes only once the command has run. The command may be reading the previous list to fetch
// those pages, and after a failed start they are still missing. An empty file would say that none is.
type missingFile struct {
	path string // absolute, because the run enters its folder later
	// stream is set in place of path if that is the run's own output, as /dev/stdout is. It may be a log.
	stream *os.File
}

// check reports a wrong path before the crawl.
func (f *missingFile) check(path, summaryPath string) error {
	if path == "" {
		return nil
	}
	f.stream = ownStream(path)
	if f.stream != nil {
		return nil
	}

	absolute, err := filepath.Abs(path)
	if err == nil {
		err = checkWritable(absolute, summaryPath)
	}
	if err != nil {
		return fmt.Errorf("--missing: %w%s", err, ownerAdvice(path))
	}
	f.path = absolute
	return nil
}

func ownStream(path string) *os.File {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	for _, stream := range []*os.File{os.Stdout, os.Stderr} {
		if own, err := stream.Stat(); err == nil && os.SameFile(info, own) {
			return stream
		}
	}
	return nil
}

// checkWritable fails unless path can be written, and is not the summary's file. It does not change the file's content.
func checkWritable(path, summaryPath string) error {
	info, err := os.Stat(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err == nil && info.Mode()&fs.ModeNamedPipe != 0 { // its reader would take the close for the end of the list
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, missingFileMode) //nolint:gosec // the user's own choice
	if err != nil {
		return err
	}
	defer file.Close()
	if isNew {
		created, err := filepath.EvalSymlinks(path)
		if err != nil {
			return err
		}
		defer os.Remove(created)
	}

	if isSameRegularFile(path, summaryPath) {
		return errSameFile
	}
	return makePrivate(file)
}

func isSameRegularFile(path, other string) bool {
	info, err := os.Stat(path)
	otherInfo, otherErr := os.Stat(other)
	return err == nil && otherErr == nil && info.Mode().IsRegular() && os.SameFile(info, otherInfo)
}

// makePrivate leaves a device or a pipe alone, and also a file system that has no modes.
func makePrivate(file *os.File) error {
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm() == missingFileMode {
		return err
	}
	if err := file.Chmod(missingFileMode); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

func (f *missingFile) write(ledger *runsummary.Ledger) error {
	var err error
	switch {
	case f.stream != nil:
		err = ledger.WriteMissing(f.stream)
	case f.path != "":
		err = f.replace(ledger)
	}
	if err != nil {
		return fmt.Errorf("--missing: %w", err)
	}
	return nil
}

func (f *missingFile) replace(ledger *runsummary.Ledger) error {
	file, err := os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, missingFileMode)
	if err != nil {
		return err
	}
	folder.GiveToOwner(filepath.Dir(f.path), filepath.Base(f.path)) // or one run with sudo would fail all later ones

	err = makePrivate(file) // the command may have replaced it
	if err == nil {
		err = ledger.WriteMissing(file)
	}
	return errors.Join(err, file.Close())
}

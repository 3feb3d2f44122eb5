package runreport

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// The bounds of a folder's reports. The first would not do alone, because a command line with a date in it is a new
// command each night.
const (
	maxPerCommand = 10
	maxReports    = 100
	maxBytes      = 256 << 20
	// maxListBytes holds about 200,000 URLs. It keeps one report from pushing out all others.
	maxListBytes = 32 << 20
)

// prune removes the oldest reports beyond the bounds. It spares those whose runs still live.
//
// A directory that is no report counts like one, and goes in its turn. It cannot go at once, because a run may have
// just created it.
func prune(state *statedir.Dir) error {
	entries, err := readEntries(state)
	if err != nil {
		return err
	}

	var errs []error
	var reports int
	var bytes int64
	perCommand := map[string]int{}
	for _, e := range entries {
		perCommand[e.CommandHash]++
		fits := !e.isReport() || perCommand[e.CommandHash] <= maxPerCommand
		if fits {
			reports++
			bytes += e.size()
			fits = reports <= maxReports && bytes <= maxBytes
		}
		if !fits && !e.isLocked() {
			errs = append(errs, e.remove())
		}
	}
	return errors.Join(errs...)
}

// size leaves out the files that another run is removing.
func (e entry) size() (bytes int64) {
	files, _ := os.ReadDir(e.dir)
	for _, file := range files {
		if info, err := file.Info(); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

func (e entry) remove() error {
	err := os.Remove(filepath.Join(e.dir, startFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(e.dir)
}

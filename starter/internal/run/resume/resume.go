// Package resume keeps the histories of "egressfleet run --resume" in a folder's state. The gateway's package history
// fills and replays them.
//
//	resume/HASH/             the unfinished crawl of the command with that runreport.Command.Hash
//	resume/HASH/crawl.json   when it began, and for how long it may be continued
//	resume/HASH/1/           the answers of its first run, and so on
//
// A run holds a lock on its crawl's directory, which the kernel releases if the run is killed. Only the holder of that
// lock changes or deletes a crawl.
package resume

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/history"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const recordFile = "crawl.json"

// record is the content of recordFile.
type record struct {
	BeganAt time.Time `json:"beganAt"`
	// Until is when the latest run's --resume would no longer continue the crawl.
	Until time.Time `json:"until"`
}

// readRecord returns the zero record, which has long expired, if the file is missing or damaged.
func readRecord(dir string) (r record) {
	text, err := os.ReadFile(filepath.Join(dir, recordFile)) //nolint:gosec // it is in the folder's state
	if err != nil || json.Unmarshal(text, &r) != nil {
		return record{}
	}
	return r
}

// isRecent is false for a crawl that seems to begin in the future. The clock has been set, so its age is unknown.
func (r record) isRecent(within time.Duration, now time.Time) bool {
	return !r.BeganAt.After(now) && now.Sub(r.BeganAt) <= within
}

// Crawl is the crawl to which a run belongs.
type Crawl struct {
	BeganAt time.Time
	// Until is the latest start of a run that continues it.
	Until time.Time
	// IsContinued is set if earlier runs have saved answers.
	IsContinued bool
	// DroppedAt is the beginning of an unfinished crawl that was too old to continue, or zero.
	DroppedAt time.Time
	// RunDir is for runlink.Hello.History.
	RunDir string

	dir *lockedDir
}

// Begin continues the crawl of a command if that began recently enough, and otherwise begins one. It fails with
// ErrInUse if the command is running with --resume already.
//
// With any other error, the run has no directory to save in, and the earlier answers are kept for the next run.
func Begin(state *statedir.Dir, command string, within time.Duration, now time.Time) (_ *Crawl, err error) {
	path := state.Path(statedir.ResumeDir, command)
	dir, err := createAndLock(path)
	if err != nil {
		return nil, err
	}
	c := &Crawl{BeganAt: now, dir: dir}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()

	earlier := readRecord(path)
	runs, err := tidyRuns(path)
	if err != nil {
		return nil, err
	}
	c.IsContinued = runs > 0 && earlier.isRecent(within, now)
	switch {
	case c.IsContinued:
		c.BeganAt = earlier.BeganAt
	case runs > 0:
		c.DroppedAt = earlier.BeganAt
		if err := c.replaceDir(); err != nil {
			return nil, err
		}
		runs = 0
	}

	c.Until = c.BeganAt.Add(within)
	if current := (record{BeganAt: c.BeganAt.UTC(), Until: c.Until.UTC()}); current != earlier {
		if err := statedir.WriteJSON(filepath.Join(path, recordFile), current); err != nil {
			return nil, err
		}
	}
	c.RunDir = filepath.Join(path, strconv.Itoa(runs+1))
	if err := os.MkdirAll(c.RunDir, statedir.DirMode); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Crawl) replaceDir() error {
	if err := c.dir.remove(); err != nil {
		return err
	}
	dir, err := createAndLock(c.dir.path)
	if err == nil {
		c.dir = dir
	}
	return err
}

// tidyRuns deletes what the runs of a crawl have left half done, and returns the number of the last with an answer.
func tidyRuns(crawl string) (last int, _ error) {
	entries, err := os.ReadDir(crawl)
	for _, entry := range entries {
		number, notNumber := strconv.Atoi(entry.Name())
		dir := filepath.Join(crawl, entry.Name())
		switch {
		case notNumber != nil:
		case history.HasAnswers(dir):
			last = max(last, number)
			removeParts(dir)
		default: // its number may be used again, and its marks must not count for that run
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return last, err
}

func removeParts(dir string) {
	files, _ := os.ReadDir(dir) // they only take space
	for _, file := range files {
		if strings.HasSuffix(file.Name(), history.PartSuffix) {
			_ = os.Remove(filepath.Join(dir, file.Name()))
		}
	}
}

// HasAnswers reports whether the next run would get anything from disk.
func (c *Crawl) HasAnswers() bool { return c.IsContinued || history.HasAnswers(c.RunDir) }

// Close lets another run continue the crawl. It may be called again.
func (c *Crawl) Close() { c.dir.unlock() }

// Finish deletes the crawl, and closes it.
func (c *Crawl) Finish() error { return c.dir.remove() }

// Forget deletes the crawl of a command, unless a run is continuing it.
func Forget(state *statedir.Dir, command string) error {
	dir, err := lock(state.Path(statedir.ResumeDir, command))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrInUse) {
		return nil
	}
	if err != nil {
		return err
	}
	return dir.remove()
}

// Prune deletes the crawls that are too old to continue, and what is left of a deletion that was killed.
func Prune(state *statedir.Dir, now time.Time) {
	isStale := func(path string) bool {
		return strings.Contains(filepath.Base(path), deletedInfix) || now.After(readRecord(path).Until)
	}
	entries, _ := os.ReadDir(state.Path(statedir.ResumeDir)) // the next run tries again, also after the errors below
	for _, entry := range entries {
		path := state.Path(statedir.ResumeDir, entry.Name())
		if !isStale(path) {
			continue
		}
		dir, err := lock(path)
		if err != nil {
			continue
		}
		if isStale(path) { // or else a run has just renewed it
			_ = dir.remove()
		}
		dir.unlock()
	}
}

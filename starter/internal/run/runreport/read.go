package runreport

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// The files of a report.
const (
	startFile   = "run.json"
	summaryFile = "summary.json"
)

// List is one of a report's lists of URLs.
type List string

// The lists.
const (
	Missing List = "missing"
	Refused List = "refused"
)

func (l List) wholeFile() string { return string(l) + ".jsonl" }

// truncatedFile replaces wholeFile for a list that exceeds maxListBytes, so that nobody takes it for the whole.
func (l List) truncatedFile() string { return string(l) + ".truncated.jsonl" }

// start is the content of startFile.
type start struct {
	Program     string    `json:"program,omitempty"`
	CommandHash string    `json:"commandHash"`
	StartedAt   time.Time `json:"startedAt"`
}

// State says whether a run has a Result.
type State string

// The states.
const (
	Running State = "running"
	Ended   State = "ended"
	// NoSummary is for a run that was killed, or could not write its summary.
	NoSummary State = "noSummary"
)

// Report is what "egressfleet status" shows of a run. Scripts read its JSON, so its fields must keep their meaning.
type Report struct {
	// Program lacks the arguments, which may be secret. It is empty if even the first word may be.
	Program   string    `json:"program,omitempty"`
	StartedAt time.Time `json:"startedAt"`
	State     State     `json:"state"`
	// Result is nil unless State is Ended.
	*Result
	Files Files `json:"files,omitzero"`
}

// Result is the part of a summary that "egressfleet status" shows. The keys are those of runsummary.Summary.
type Result struct {
	EndedAt         time.Time `json:"endedAt"`
	ExitCode        int       `json:"exitCode"`
	CommandExitCode *int      `json:"commandExitCode"`
	Error           string    `json:"error,omitempty"`
	CutShortBy      string    `json:"cutShortBy,omitempty"`
	Shortfall       string    `json:"shortfall,omitempty"`
	ServedPages     int64     `json:"servedPages"`
	RefusedPages    int64     `json:"refusedPages"`
	Missing         struct {
		Pages  int64                  `json:"pages"`
		Causes map[runlink.Miss]int64 `json:"causes"`
		// Incomplete says why the counts may be wrong.
		Incomplete []string `json:"incomplete"`
	} `json:"missing"`
}

// Files has the paths of a report's files. A list has none if the command has not run, or if it could not be written.
type Files struct {
	Summary string `json:"summary,omitempty"`
	Missing string `json:"missing,omitempty"`
	Refused string `json:"refused,omitempty"`
}

// Latest returns the report of the run that has begun last, and that of the same command's run before it. Each is nil
// if there is none.
func Latest(state *statedir.Dir) (latest, previous *Report, _ error) {
	entries, err := readEntries(state)
	entries = slices.DeleteFunc(entries, func(e entry) bool { return !e.isReport() })
	if len(entries) == 0 {
		return nil, nil, err
	}

	latest = entries[0].report()
	for _, earlier := range entries[1:] {
		if earlier.CommandHash == entries[0].CommandHash {
			return latest, earlier.report(), nil
		}
	}
	return latest, nil, nil
}

// entry is a numbered directory in statedir.ReportsDir.
type entry struct {
	number int
	dir    string
	start  // zero unless the directory is a report
}

func (e entry) isReport() bool { return e.CommandHash != "" }

// readEntries returns the newest first.
func readEntries(state *statedir.Dir) ([]entry, error) {
	files, err := os.ReadDir(state.Path(statedir.ReportsDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var entries []entry
	for _, file := range files {
		number, err := strconv.Atoi(file.Name())
		if err != nil || !file.IsDir() {
			continue // the user's own
		}
		e := entry{number: number, dir: state.Path(statedir.ReportsDir, file.Name())}
		if s, err := readJSON[start](filepath.Join(e.dir, startFile)); err == nil {
			e.start = s
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(b.number, a.number) })
	return entries, nil
}

func readJSON[T any](path string) (value T, _ error) {
	text, err := limitfile.Read(path, statedir.MaxFileBytes)
	if err != nil {
		return value, err
	}
	err = json.Unmarshal(text, &value)
	return value, err
}

func (e entry) report() *Report {
	r := &Report{Program: e.Program, StartedAt: e.StartedAt, State: NoSummary}
	// The lock is tested first. In the other order, a run that ends between the two steps would seem to be killed.
	if e.isLocked() {
		r.State = Running
	}

	path := filepath.Join(e.dir, summaryFile)
	result, err := readJSON[Result](path)
	if err != nil || result.EndedAt.IsZero() {
		return r
	}
	r.State = Ended
	r.Result = &result
	r.Files = Files{Summary: path, Missing: e.listPath(Missing), Refused: e.listPath(Refused)}
	return r
}

// isLocked reports whether the report's run still lives.
func (e entry) isLocked() bool {
	f, err := os.Open(filepath.Join(e.dir, startFile))
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// listPath returns "" if the report lacks the list.
func (e entry) listPath(list List) string {
	for _, name := range []string{list.wholeFile(), list.truncatedFile()} {
		path := filepath.Join(e.dir, name)
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

// writeMissing leaves the previous list alone unless the command has run.
func (r *run) writeMissing() error {
	if !r.hasCommandRun() {
		return nil
	}
	err := r.missingFile.write(r.ledger)
	if err == nil {
		r.summary.MissingFile = r.MissingFile
	}
	return err
}

func (r *run) hasCommandRun() bool { return r.ending.commandCode != nil || r.ending.cutShortBy() != "" }

// completeSummary leaves out what describeCrawl and report add.
func (r *run) completeSummary() {
	s := &r.summary
	end := time.Now()
	s.EndedAt = end.UTC()
	s.Cost = r.meter.Cost(end, r.traffic.ProviderBytes)
	s.CommandExitCode = r.ending.commandCode
	s.CutShortBy = r.ending.cutShortBy()
	s.LeftBehind = r.ending.leftBehind
	s.NoProxy = r.noProxy
	s.SiteWait = r.settings.Gateway.SiteWait
	s.SetTraffic(r.traffic, r.ledger)
	s.WarnOfIdleExits(runsummary.Crawl{Took: r.ending.took, MayRotate: r.mayRotate(), IsBilled: r.meter.IsBilled})
}

// report writes the summary's file, and tells the owner if the outcome is bad. It returns o with any failure to write.
func (r *run) report(ctx context.Context, o outcome) outcome {
	r.setResult(o)
	o.reportErr = r.summaryFile.write(r.summary.WithEarlierWarnings(r.warnings.all()))
	r.setResult(o) // the message must have a failure to write too
	r.keepSummary()
	r.notifyIfNeeded(ctx, o)
	return o
}

func (r *run) setResult(o outcome) {
	r.summary.ExitCode = o.exitCode()
	if err := o.err(); err != nil {
		r.summary.Error = err.Error()
	}
}

// summaryFile is the file of --summary. The zero summaryFile writes nothing.
type summaryFile struct {
	path string   // absolute, because the run enters its folder later
	file *os.File // open until the first write
}

// create comes first in a run. That reports a wrong path before the crawl, and leaves no earlier summary to mislead.
func (f *summaryFile) create(path string) (err error) {
	if path == "" {
		return nil
	}
	f.file, err = os.Create(path) //nolint:gosec // the user's own choice
	if err == nil {
		f.path, err = filepath.Abs(path)
	}
	if err != nil {
		return fmt.Errorf("--summary: %w%s", err, ownerAdvice(path))
	}
	folder.GiveToOwner(filepath.Dir(f.path), filepath.Base(f.path)) // or one run with sudo would fail all later ones
	return nil
}

// createReports begins the files of --summary and --missing.
func (r *run) createReports() error {
	missingErr := r.missingFile.check(r.MissingFile, r.SummaryFile)
	if errors.Is(missingErr, errSameFile) { // a summary would replace the previous list
		return missingErr
	}
	return cmp.Or(r.summaryFile.create(r.SummaryFile), missingErr)
}

// ownerAdvice returns "" unless path is a file of another user.
func ownerAdvice(path string) string {
	var stat syscall.Stat_t
	err := syscall.Stat(path, &stat)
	if err != nil || stat.Mode&syscall.S_IFMT != syscall.S_IFREG || int(stat.Uid) == os.Geteuid() {
		return ""
	}
	if chown := folder.ChownCommand(path); chown != "" {
		return "; it belongs to another user; take it back with: " + chown
	}
	return "; it belongs to another user; choose another file"
}

// write replaces what an earlier call has written.
func (f *summaryFile) write(s *runsummary.Summary) (err error) {
	if f.path == "" {
		return nil
	}
	file := f.file
	f.file = nil
	if file == nil {
		file, err = os.Create(f.path)
	}
	if err == nil {
		encoder := json.NewEncoder(file)
		encoder.SetIndent("", "  ")
		err = errors.Join(encoder.Encode(s), file.Close())
	}
	if err != nil {
		return fmt.Errorf("--summary: %w", err)
	}
	return nil
}

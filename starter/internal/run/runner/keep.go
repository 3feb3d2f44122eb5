package runner

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/runreport"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// This file keeps the run's report in its folder. The user has not asked for that, so a failure is only a warning.

// identify must be called before the run enters its folder.
func (o *Options) identify() runreport.Command {
	workDir, _ := folder.RealPath(".") // if it is gone, the command cannot start either
	return runreport.Command{WorkDir: workDir, Args: o.Command.Args, Token: o.Token, User: o.User}
}

// beginKeeping must be called once the folder is the working directory.
func (r *run) beginKeeping(command runreport.Command) {
	stateDir, err := filepath.Abs(folder.StateDir)
	if err != nil {
		return // the run fails with the same error
	}
	r.kept = runreport.NewWriter(statedir.At(stateDir), command, r.Command.name(), r.summary.StartedAt)
	_ = r.kept.Begin() // each later step tries again, and warns
}

// keepLists follows writeMissing, so that the summary names the user's own file if there is one.
func (r *run) keepLists() {
	if r.kept == nil || !r.hasCommandRun() {
		return
	}
	path, err := r.kept.WriteList(runreport.Missing, r.ledger.WriteMissing)
	r.warnIfNotKept("list of missing pages", err)
	r.summary.MissingFile = cmp.Or(r.summary.MissingFile, path)

	_, err = r.kept.WriteList(runreport.Refused, r.ledger.WriteRefused)
	r.warnIfNotKept("list of refused URLs", err)
}

// keepSummary keeps what --summary writes, but no error that quotes the command line.
func (r *run) keepSummary() {
	if r.kept == nil {
		return
	}
	summary := r.summary.WithEarlierWarnings(r.warnings.all())
	summary.Error = cmp.Or(r.discreetError, summary.Error)
	r.warnIfNotKept("summary", r.kept.WriteSummary(summary))
}

func (r *run) warnIfNotKept(what string, err error) {
	dir := filepath.Join(folder.StateDir, statedir.ReportsDir)
	switch {
	case errors.Is(err, runreport.ErrTruncated):
		r.warn(fmt.Sprintf("the %s is too long for %s: %v", what, dir, err))
	case errors.Is(err, runreport.ErrNotPruned):
		r.warn(err.Error())
	case err != nil:
		r.warn(fmt.Sprintf("cannot keep the %s in %s: %v", what, dir, err))
	}
}

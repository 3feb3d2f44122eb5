package runner

import (
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/resume"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// beginCrawl gives a run with --resume its history. Any run deletes the histories that have become too old.
func (r *run) beginCrawl(state *statedir.Dir) (err error) {
	now := r.summary.StartedAt
	defer resume.Prune(state, now) // afterwards, because a longer --resume than before may continue an older crawl
	if r.Resume == 0 {
		return nil
	}

	r.crawl, err = resume.Begin(state, r.commandHash, r.Resume, now)
	if errors.Is(err, resume.ErrInUse) {
		return fmt.Errorf("--resume: %w", err)
	}
	if err != nil {
		r.warn("--resume: the crawl starts from nothing, and is not saved: " + err.Error())
		return nil
	}
	folder.GiveToOwner(state.Root(), statedir.ResumeDir) // the worker may be the owner's

	switch {
	case r.crawl.IsContinued:
		_, _ = fmt.Fprintf(r.out, "resuming the crawl that began %s ago\n", explain.Duration(now.Sub(r.crawl.BeganAt)))
	case !r.crawl.DroppedAt.IsZero():
		_, _ = fmt.Fprintf(r.out, "beginning a new crawl, because the unfinished one of %s is not within --resume\n",
			r.crawl.DroppedAt.Local().Format(time.DateTime))
	}
	return nil
}

// endCrawl deletes the history of a finished crawl, and otherwise leaves it to the next run.
//
// A run without --resume finishes the crawl too, so that no later run goes back to the older answers.
func (r *run) endCrawl(isFinished bool) (err error) {
	switch {
	case isFinished && r.crawl != nil:
		err = r.crawl.Finish()
	case isFinished:
		err = resume.Forget(r.fleet.state, r.commandHash)
	case r.crawl != nil:
		r.crawl.Close()
	}
	if err != nil {
		return fmt.Errorf("the crawl is whole, but the next run with --resume would repeat its answers; "+
			"delete %s/%s: %w", folder.StateDir, statedir.ResumeDir, err)
	}
	return nil
}

// describeCrawl completes the summary.
func (r *run) describeCrawl(o outcome) {
	s := &r.summary
	s.CouldResume = r.Resume == 0 && !r.NoIntercept
	s.IsUnfinished = o.exitCode() != 0
	if r.crawl == nil {
		return
	}
	s.CrawlBeganAt = r.crawl.BeganAt.UTC()
	if r.crawl.HasAnswers() {
		s.ResumableUntil = r.crawl.Until
	}
}

package runsummary

import (
	"fmt"

	"github.com/egressfleet/egressfleet/internal/explain"
)

const minuteLayout = "2006-01-02 15:04"

// resumeText says what has come from disk, and how an unfinished crawl can go on.
func (s *Summary) resumeText() (text string) {
	isContinued := !s.CrawlBeganAt.IsZero() && s.CrawlBeganAt.Before(s.StartedAt)
	if isContinued {
		text = fmt.Sprintf("  Resumed: %s from disk, for a crawl that began at %s\n",
			explain.Plural(int(s.Total.FromDisk), "answer"), s.CrawlBeganAt.Local().Format(minuteLayout))
	}

	// An error page with the status 200 would fail each try in the same way.
	isStuck := s.Total.FromDisk > 0 && s.Total.Requests == 0 && s.CutShortBy == "" && s.Shortfall == ""
	switch {
	case !s.IsUnfinished:
	case isStuck:
		text += "  Unfinished: no site was asked; if a saved page fails the command, begin anew with --resume 1s\n"
	case s.CouldResume && s.ServedPages > 0:
		text += "  Unfinished: with --resume 12h, run saves each answer, and the next run asks only for the rest\n"
	case s.ResumableUntil.After(s.EndedAt):
		text += "  Unfinished: the same command continues this crawl until " +
			s.ResumableUntil.Local().Format(minuteLayout) + "\n"
	case !s.ResumableUntil.IsZero():
		text += "  Unfinished: to continue this crawl, raise --resume above its age of " +
			explain.Duration(s.EndedAt.Sub(s.CrawlBeganAt)) + "\n"
	}
	return text
}

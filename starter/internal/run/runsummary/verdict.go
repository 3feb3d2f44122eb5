package runsummary

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/explain"
)

// This file decides whether a crawl is whole. It does not ask whose fault a loss is, which a proxy can only guess.

// Allowance is the value of --max-missing. The zero Allowance accepts no missing page.
type Allowance struct {
	pages   int64
	percent float64 // of the pages that were served or are missing
}

var allowanceForm = regexp.MustCompile(`^(\d+|\d+(\.\d+)?%)$`)

// ParseAllowance takes a number of pages or a share, such as "20" or "2%".
func ParseAllowance(text string) (a Allowance, err error) {
	number, isShare := strings.CutSuffix(text, "%")
	if isShare {
		a.percent, err = strconv.ParseFloat(number, 64)
	} else {
		a.pages, err = strconv.ParseInt(number, 10, 64)
	}
	if err != nil || !allowanceForm.MatchString(text) || a.percent > 100 {
		return Allowance{}, fmt.Errorf("%q is neither a number of pages nor a share of up to 100%%; write 20 or 2%%", text)
	}
	return a, nil
}

// Shortfall says why the crawl is not whole if its command has run to its end. It returns "" if the crawl is whole.
//
// A worker that dies takes its last requests with it, and the connections on which clients were sending the next ones.
// While no worker runs, clients give up requests that none has read. Nothing shows whether those were tried again, so
// each such gap counts as one more missing page.
func (l *Ledger) Shortfall(allowed Allowance) string {
	if l.servedPages <= 0 {
		return "no site has served a page"
	}
	missing := l.MissingPages() + l.gaps
	asked := l.servedPages + missing
	if missing <= allowed.pages || float64(100*missing)/float64(asked) <= allowed.percent {
		return ""
	}

	var reasons []string
	if pages := l.MissingPages(); pages == 1 {
		reasons = append(reasons, "1 page is missing")
	} else if pages > 1 {
		reasons = append(reasons, explain.Plural(int(pages), "page")+" are missing")
	}
	if l.gaps > 0 {
		reasons = append(reasons, "the worker was down, which may have cost pages that nothing has recorded")
	}
	percent := (100*missing + asked - 1) / asked // rounded up
	return fmt.Sprintf("%s; --max-missing %d or --max-missing %d%% would accept that",
		strings.Join(reasons, ", and "), missing, percent)
}

// shortfall is that of a run that is over. It is "" if the command has not run.
func (s *Summary) shortfall(l *Ledger) string {
	switch {
	case s.CutShortBy != "":
		return s.cutShort()
	case s.CommandExitCode == nil:
		return ""
	case s.LeftBehind != "":
		return s.leftBehind()
	default:
		return l.Shortfall(s.Allowance)
	}
}

func (s *Summary) cutShort() string { return "the crawl was cut short by " + s.CutShortBy }

func (s *Summary) leftBehind() string {
	return s.LeftBehind + " was still running when the command ended, and has lost the proxy; " +
		"let the script wait for it, or end it first"
}

package gateway

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/robotsguard"
)

// robotsTrail is what one fetch has asked of other sites than its origin's. It keeps the fetch to one request at a
// seller of parked domains, in whose queue thousands of fetches can meet.
//
// A seller looks much like a CDN that has the real file, so the first request to each site is always made. A further
// one, after another redirect or through another exit, is left out in two cases:
//
//   - The site has refused this fetch before, and the URL does not name a file.
//   - Another fetch has made that further request, and has found no file.
//
// The origin itself is still asked through other exits, because it may send only some of them to a challenge.
type robotsTrail struct {
	deadEnds *robots.DeadEnds
	ownSite  string
	// isThorough is set if the origin is not parked, because it has had rules or is being crawled. Nothing is left out.
	isThorough bool

	asked     []string     // sites
	refusedAt []string     // those that had been asked by the time of the latest denial
	denial    robotsDenial // the latest
	foundFile bool         // rather than a web page, or the answer that there is none

	search     *robots.Search // that this fetch makes for the others
	metDeadEnd bool           // by the search of another fetch
}

func (f *robotsFetcher) newTrail(plan robotsguard.Plan) *robotsTrail {
	isCrawled := plan.IsRepeat && plan.Parked == nil
	t := &robotsTrail{
		deadEnds:   f.robotsDeadEnds,
		ownSite:    f.waiting.origin().Site(),
		isThorough: plan.HasRules || isCrawled,
	}
	if parked := plan.Parked; parked != nil {
		t.asked = []string{parked.MovedTo}
		t.noteDenial(&robotsDenial{status: parked.RefusedStatus, reason: parked.Reason, movedTo: parked.MovedTo})
	}
	return t
}

// enter returns nil if a hop is to be requested, and otherwise the denial that stands for its answer. redirect is the
// answer that has led to the hop. It may wait for another fetch.
func (t *robotsTrail) enter(ctx context.Context, hop robotsHop, redirect robotsDenial) *robotsDenial {
	site := hop.origin.Site()
	if site == t.ownSite {
		return nil
	}
	if !slices.Contains(t.asked, site) {
		t.asked = append(t.asked, strings.Clone(site)) // the cache may keep it, but not the whole Location
		return nil
	}
	if t.isThorough {
		return nil
	}

	denial := redirect
	denial.movedTo = t.asked[0]
	wasRefused := slices.Contains(t.refusedAt, site)
	if wasRefused {
		denial.status = t.denial.status
		denial.reason = t.denial.reason
		denial.isPage = t.denial.isPage
	} else {
		denial.reason = fmt.Sprintf("the site answered %d with a redirect that has led to no file before", redirect.status)
	}

	seemsSeller := t.denial.movedTo != "" && !hop.namesFile()
	if wasRefused && (seemsSeller || t.metDeadEnd) {
		return &denial
	}
	t.metDeadEnd = t.awaitSearch(ctx, hop)
	if t.metDeadEnd {
		return &denial
	}
	return nil
}

// awaitSearch returns what another fetch has found behind a hop. If none has looked, this one does so for the others.
func (t *robotsTrail) awaitSearch(ctx context.Context, hop robotsHop) (isDeadEnd bool) {
	if t.search != nil { // two fetches must not wait for each other
		return false
	}
	// A seller has a page for each domain, all alike. The files on a CDN say nothing about each other.
	target := hop.origin.String()
	if hop.namesFile() {
		target += hop.location.Path
	}
	search, isNew := t.deadEnds.Join(target)
	if isNew {
		t.search = search
		return false
	}
	return search.Await(ctx)
}

func (t *robotsTrail) noteDenial(denial *robotsDenial) {
	t.denial = *denial
	t.refusedAt = t.asked
}

// end gives the result of the fetch to those that wait for it.
func (t *robotsTrail) end(err error) {
	if t.search == nil {
		return
	}
	failure, isFailure := errors.AsType[*robots.Failure](err)
	isRefused := isFailure && failure.RefusedStatus != 0
	if err == nil || isRefused {
		t.search.Finish(!t.foundFile)
	} else {
		t.search.Abandon()
	}
}

// namesFile reports whether the URL looks like that of a robots.txt.
func (h robotsHop) namesFile() bool {
	name := strings.ToLower(h.location.Path)
	return strings.Contains(name, "robots") || path.Ext(name) == ".txt"
}

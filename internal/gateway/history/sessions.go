package history

import (
	"iter"
	"strings"
)

// A site may keep a client's choice, such as a store, in its session. The same request then has another answer after
// each choice. A saved one may belong to another store, and so may the site's own, since it has not seen the choices
// that were replayed. No comparison of two requests shows that, but these signs do:
//
//	The sign                                             From then on
//	Pages have several answers, for different cookies    All cookies of the site must be equal
//	A page has another answer after a further form       All requests with cookies go to the site
//	Many pages have other answers for the same cookies   The same; a link may have made the choice
//	The run sends a form that the history lacks          The first, and if the form has cookies, the second
//
// The first sign is for a cookie that looks like a load balancer's, but holds an encrypted session. Each sign counts
// for its whole site, because nothing shows which of a request's cookies is the session.

const (
	// enoughVariedPages excuses the start URL, which many crawlers fetch again when they meet a link to it.
	enoughVariedPages = 2
	// One page in manyPagesShare is many. An ordinary crawl fetches a few pages again, as the targets of redirects.
	manyPagesShare = 10
)

// sessions has the signs that a history has shown.
type sessions struct {
	changes     cookieChanges
	variedPages map[siteID]int
	hasChoices  map[siteID]bool
	// replayedForms lets the further pages of a search, or of a GraphQL API, be new without changing their session.
	replayedForms map[formID]bool
}

// formID stands for the URL of a form without its query, and for the lasting cookies that it was sent with.
type formID uint32

func newSessions() *sessions {
	return &sessions{
		changes:       cookieChanges{},
		variedPages:   map[siteID]int{},
		hasChoices:    map[siteID]bool{},
		replayedForms: map[formID]bool{},
	}
}

// examine takes all answers of the earlier runs, as in index.entries.
func (s *sessions) examine(entries []entry) {
	changedPages := map[siteID]int{}
	for answers := range byPage(entries) {
		site := answers[0].site
		found := differencesOf(answers)
		if found.byCookies {
			s.variedPages[site]++
		}
		if found.inSession {
			changedPages[site]++
		}
		if found.afterFurtherForm {
			s.hasChoices[site] = true
		}
	}

	pages := map[siteID]int{}
	for answers := range byPage(entries) {
		if site := answers[0].site; changedPages[site] >= enoughVariedPages {
			pages[site]++
		}
	}
	for site, all := range pages {
		if changedPages[site]*manyPagesShare >= all {
			s.hasChoices[site] = true
		}
	}
}

// byPage yields the answers of each page, oldest first.
func byPage(entries []entry) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		for rest := entries; len(rest) > 0; {
			answers := leading(rest, rest[0].key)
			rest = rest[len(answers):]
			if answers[0].kind == kindPage && !yield(answers) {
				return
			}
		}
	}
}

// differences says between which of a page's requests with cookies its body has changed.
type differences struct {
	byCookies        bool
	inSession        bool // with the same cookies
	afterFurtherForm bool // with the same cookies, and a form between them that was not the first
}

func differencesOf(answers []entry) (found differences) {
	if len(answers) == 1 { // as nearly all pages have
		return found
	}
	var previous *entry
	latest := map[sessionID]*entry{}
	for i := range answers {
		e := &answers[i]
		if e.session == 0 {
			continue
		}
		if previous != nil && previous.session != e.session && previous.body != e.body {
			found.byCookies = true
		}
		if before := latest[e.session]; before != nil && before.body != e.body {
			found.inSession = true
			// A page may well change with a session's first form, which is usually its login.
			if before.formsBefore != 0 && before.formsBefore != e.formsBefore {
				found.afterFurtherForm = true
			}
		}
		previous = e
		latest[e.session] = e
	}
	return found
}

func (s *sessions) needsEqualCookies(site siteID) bool {
	return s.variedPages[site] >= enoughVariedPages || s.hasChoices[site]
}

// noteForm records that a form has been replayed, or else is about to be sent.
func (s *sessions) noteForm(r *Request, isReplayed bool) {
	action, _, _ := strings.Cut(r.url, "?")
	id := formID(shortHash(action + " " + s.changes.lasting(r.site, r.cookies).String()))
	switch {
	case isReplayed:
		s.replayedForms[id] = true
	case !s.replayedForms[id]:
		s.noteNewForm(r.site, r.session)
	}
}

func (s *sessions) noteNewForm(site siteID, session sessionID) {
	s.variedPages[site] = enoughVariedPages
	if session != 0 {
		s.hasChoices[site] = true
	}
}

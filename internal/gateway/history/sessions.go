package history

import (
	"iter"
	"net/http"
	"slices"
	"strings"
)

// A site may keep a client's choice, such as a store, in its session. The same request then has another answer after
// each choice. A saved one may belong to another store, and so may the site's own, since it has not seen the choices
// that were replayed. No comparison of two requests shows that, so a run looks for signs. Each counts for its whole
// site, because nothing shows which of a request's cookies is the session.
//
// A cookie that looks like a load balancer's may hold a session. So all cookies must be equal if the crawl may have
// several sessions:
//
//   - A page has several answers, for different cookies.
//   - The site gives such a cookie to a request without one, or the run sends it a new form.
//
// And the site's answers are set aside altogether if one session may have had several choices:
//
//   - A form with cookies is new, or out of order.
//   - Such a form has followed a page that is unsaved. The site would now give that page for the later form.
//   - Many pages have other answers for the same cookies. A link has then made the choice.

const (
	// Many pages are at least minManyPages, and one in manyPagesShare. An ordinary crawl polls a URL, and fetches a few
	// pages again as the targets of redirects.
	minManyPages   = 2
	manyPagesShare = 10
)

// sessions has the signs that a history has shown.
type sessions struct {
	changes cookieChanges
	// hasManySessions is set for a site whose cookies must all be equal.
	hasManySessions map[siteID]bool
	// hasChoices is set for a site whose answers are set aside.
	hasChoices map[siteID]bool

	// hasExpired is set once a client has lacked a cookie of a saved request. The site will then give it another.
	hasExpired map[siteID]bool
	// replayedForms lets the further pages of a search, or of a GraphQL API, be new without changing their session.
	replayedForms map[formID]bool
	// openers has the entry.order of each form that pages have followed, until the run has had its answer.
	openers map[sessionID][]uint32
}

// formID stands for the URL of a form without its query, and for the lasting cookies that it was sent with.
type formID uint32

func newSessions() *sessions {
	return &sessions{
		changes:         cookieChanges{},
		hasManySessions: map[siteID]bool{},
		hasChoices:      map[siteID]bool{},
		hasExpired:      map[siteID]bool{},
		replayedForms:   map[formID]bool{},
		openers:         map[sessionID][]uint32{},
	}
}

// follower returns a function that finds the openers, and the forms that have followed an unsaved page. It must be
// called with each entry of the earlier runs, oldest first.
func (s *sessions) follower() func(e entry) {
	latestForm := map[siteID]entry{} // until a page follows it
	unsaved := map[siteID]map[uint64]bool{}
	return func(e entry) {
		if e.session == 0 || e.kind == kindOther {
			return
		}
		if e.kind == kindForm {
			latestForm[e.site] = e
			if len(unsaved[e.site]) > 0 {
				s.hasChoices[e.site] = true
			}
			return
		}

		if form, isFound := latestForm[e.site]; isFound {
			s.openers[form.session] = append(s.openers[form.session], form.order)
			delete(latestForm, e.site)
		}
		switch {
		case e.kind == kindPage: // perhaps a retry
			delete(unsaved[e.site], e.key)
		case unsaved[e.site] == nil:
			unsaved[e.site] = map[uint64]bool{e.key: true}
		default:
			unsaved[e.site][e.key] = true
		}
	}
}

// examine takes all answers of the earlier runs, as in index.entries. Many crawlers fetch their start URL again when
// they meet a link to it, so the key of the crawl's first page is excused.
func (s *sessions) examine(entries []entry, firstPage uint64) {
	changedPages := map[siteID]int{}
	for answers := range byPage(entries) {
		site := answers[0].site
		byCookies, inSession := differencesOf(answers)
		if byCookies && answers[0].key != firstPage {
			s.hasManySessions[site] = true
		}
		if inSession {
			changedPages[site]++
		}
	}

	pages := map[siteID]int{}
	for answers := range byPage(entries) {
		if site := answers[0].site; changedPages[site] >= minManyPages {
			pages[site]++
		}
	}
	for site, all := range pages {
		if changedPages[site]*manyPagesShare >= all {
			s.hasChoices[site] = true
		}
	}
}

// byPage yields the answers of each page, oldest first. The answer to a form is a page too, as in a search.
func byPage(entries []entry) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		for rest := entries; len(rest) > 0; {
			answers := leading(rest, rest[0].key)
			rest = rest[len(answers):]
			if answers[0].kind != kindOther && !yield(answers) {
				return
			}
		}
	}
}

// differencesOf reports whether a page's body has changed between requests with different cookies, and between
// requests with the same.
func differencesOf(answers []entry) (byCookies, inSession bool) {
	if len(answers) == 1 { // as nearly all pages have
		return false, false
	}
	var previous *entry
	latest := map[sessionID]*entry{}
	for i := range answers {
		e := &answers[i]
		if e.session == 0 {
			continue
		}
		if previous != nil && previous.session != e.session && previous.body != e.body {
			byCookies = true
		}
		if before := latest[e.session]; before != nil && before.body != e.body {
			inSession = true
		}
		previous = e
		latest[e.session] = e
	}
	return byCookies, inSession
}

// takeInOrder reports whether a form may have the answer of e. It may not if it skips a form that pages have followed.
func (s *sessions) takeInOrder(r *Request, e *entry) (isInOrder bool) {
	waiting := s.openers[r.session]
	if len(waiting) > 0 && waiting[0] == e.order {
		s.openers[r.session] = waiting[1:]
	}
	return len(waiting) == 0 || e.order <= waiting[0]
}

// noteForm records that a form has been replayed, or else is about to be sent.
func (s *sessions) noteForm(r *Request, isReplayed bool) {
	action, _, _ := strings.Cut(r.url, "?")
	id := formID(shortHash(action + " " + s.changes.lasting(r.site, r.cookies).String()))
	switch {
	case isReplayed:
		s.replayedForms[id] = true
	case !s.replayedForms[id], len(s.openers[r.session]) > 0:
		s.noteNewForm(r.site, r.session)
	}
}

func (s *sessions) noteNewForm(site siteID, session sessionID) {
	s.hasManySessions[site] = true
	if session != 0 {
		s.hasChoices[site] = true
	}
}

// noteCookies takes the cookies that the site itself has set in its response to r.
func (s *sessions) noteCookies(r *Request, set []*http.Cookie) {
	beginsSession := func(c *http.Cookie) bool {
		_, wasSent := r.cookies.valueOf(c.Name)
		return !wasSent && s.changes.mayDiffer(r.site, c.Name)
	}
	if !s.hasExpired[r.site] && slices.ContainsFunc(set, beginsSession) {
		s.hasManySessions[r.site] = true
	}
}

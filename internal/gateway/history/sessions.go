package history

import "strings"

// A site may keep a client's choice, such as a store, in its session. The same request then has another answer after
// each choice. A saved one may belong to another store, and so may the site's own, since it has not seen the choices
// that were replayed. No comparison of two requests shows that, but these signs do:
//
//	The sign                                                    From then on
//	Pages have several answers, for different cookies           All cookies of the site must be equal
//	A page has another answer after a further form              All requests with cookies go to the site
//	The run sends a form that the history lacks                 The first, and if the form has cookies, the second
//
// The first sign is for a cookie that looks like a load balancer's, but holds an encrypted session. Each sign counts for
// its whole site, because nothing shows which of a request's cookies is the session.

// enoughVariedPages excuses the start URL, which many crawlers fetch again when they meet a link to it.
const enoughVariedPages = 2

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

// examine takes the answers that have one key, oldest first.
func (s *sessions) examine(answers []entry) {
	if len(answers) < 2 || answers[0].kind != kindPage {
		return
	}
	isVaried := false
	var previous *entry
	latest := map[sessionID]*entry{}
	for i := range answers {
		e := &answers[i]
		if e.session == 0 {
			continue
		}
		if previous != nil && previous.session != e.session && previous.body != e.body {
			isVaried = true
		}
		// A page may well change with a session's first form, which is usually its login.
		before := latest[e.session]
		isAfterFurtherForm := before != nil && before.formsBefore != 0 && before.formsBefore != e.formsBefore
		if isAfterFurtherForm && before.body != e.body {
			s.hasChoices[e.site] = true
		}
		previous = e
		latest[e.session] = e
	}
	if isVaried {
		s.variedPages[answers[0].site]++
	}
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

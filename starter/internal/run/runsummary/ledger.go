package runsummary

import (
	"unique"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// These bound the memory of a run. The manual states the first two.
const (
	maxMissingPages = 1_000_000
	maxRefusedPages = 100_000
	maxLostParts    = 100_000
	// maxHosts takes some tens of megabytes. Further hosts are counted together, under runlink.Others.
	maxHosts = 250_000
	// maxRecentAnswers covers more than a second of the fastest crawl.
	maxRecentAnswers = 10_000
)

// Ledger is the one record of what a run's command has got. Its exit code, its lists, its summary and its alert all
// follow from that.
//
// A page is missing if a try has failed, and no later one has got an answer. An earlier answer does not help, because a
// crawler that asks again may expect something else.
type Ledger struct {
	missing list
	refused list // the pages that a rule has taken out of the crawl
	parts   list // the lost requests that are no pages

	hosts    map[string]*host
	underWay map[try]runlink.Request

	// These two map the IDs of recently answered requests to their Began. The gateway may report a failed try after the
	// retry that got its page, and that late report must not make the page missing.
	//
	// When answered is full, it replaces answeredBefore. An LRU cache would allocate for each request, and so fragment
	// the heap.
	answered, answeredBefore map[uint64]int64

	servedPages          int64
	served, lost, unsent int64 // requests
	gaps                 int64 // see NoteGap
}

// try identifies a request.
type try struct {
	id    uint64
	began int64
}

// host is what a Ledger knows of one host, apart from its losses.
type host struct {
	name     string
	site     string // empty until a request is lost
	served   int64
	tlsError string

	hasRequest   bool
	unusedTunnel uint64 // the ID of its runlink.MissedUnasked
}

// NewLedger returns an empty Ledger.
func NewLedger() *Ledger {
	return &Ledger{
		missing:        newList(maxMissingPages),
		refused:        newList(maxRefusedPages),
		parts:          newList(maxLostParts),
		hosts:          map[string]*host{},
		underWay:       map[try]runlink.Request{},
		answered:       map[uint64]int64{},
		answeredBefore: map[uint64]int64{},
	}
}

// Add takes the requests of each of a worker's messages, in order.
func (l *Ledger) Add(requests ...runlink.Request) {
	for _, r := range requests {
		if r.IsPending {
			l.underWay[try{r.ID, r.Began}] = r
			continue
		}
		delete(l.underWay, try{r.ID, r.Began})
		l.count(r)
		l.enter(r)
	}
}

// NoteGap records a time in which the command may have lost requests that no worker has reported.
//
// If a worker is still serving the run, its requests are missing only until they have ended.
func (l *Ledger) NoteGap() {
	l.gaps++
	l.CutPending()
}

// CutPending takes the requests that are still under way for lost.
func (l *Ledger) CutPending() {
	for _, r := range l.underWay {
		l.enter(r)
	}
	clear(l.underWay)
}

// count adds r to the numbers of requests, in which a retry is one more.
func (l *Ledger) count(r runlink.Request) {
	if r.Miss == "" {
		l.addServed(r, 1)
		return
	}
	if r.WasCountedServed {
		l.addServed(r, -1)
	}

	// Such a client has asked to be told of a pause, so that it can come back later.
	wasPutOff := r.Miss == runlink.MissedInPause && r.Queue == ""
	switch {
	case r.Miss == runlink.MissedUnsent:
		l.unsent++
	case r.Miss != runlink.MissedUnasked && !wasPutOff:
		l.lost++
	}
}

func (l *Ledger) addServed(r runlink.Request, n int64) {
	l.served += n
	l.host(r.Host).served += n
	if !r.IsNoPage || r.WasCountedServed {
		l.servedPages += n
	}
}

// enter makes r the latest try of its page, unless a later one has ended already.
func (l *Ledger) enter(r runlink.Request) {
	h := l.host(r.Host)
	// A tunnel without a request is a missing page only until its host gets a request.
	switch {
	case r.Miss != runlink.MissedUnasked:
		h.hasRequest = true
		l.missing.remove(h.unusedTunnel)
	case h.hasRequest:
		return
	default:
		h.unusedTunnel = r.ID
	}

	if max(l.answered[r.ID], l.answeredBefore[r.ID]) > r.Began {
		return
	}
	if r.Miss == "" {
		l.noteAnswer(r)
	}
	if l.missing.hasLaterTry(r) || l.refused.hasLaterTry(r) || l.parts.hasLaterTry(r) {
		return
	}

	target := l.listFor(r)
	l.refused.remove(r.ID)
	l.parts.remove(r.ID)
	if target != &l.parts { // a retry that a browser has dropped has not got the missing page
		l.missing.remove(r.ID)
	}
	if target == nil {
		return
	}
	h.site = r.Site
	if r.TLSError != "" {
		h.tlsError = r.TLSError
	}
	kind := lossKind{Loss: r.Loss, purpose: r.Purpose, method: r.Method, status: r.Status, isUnique: r.IsUnique}
	target.put(r.ID, entry{url: r.URL, began: r.Began, host: h, kind: unique.Make(kind)})
}

func (l *Ledger) noteAnswer(r runlink.Request) {
	if len(l.answered) >= maxRecentAnswers {
		oldest := l.answeredBefore
		clear(oldest)
		l.answeredBefore = l.answered
		l.answered = oldest
	}
	l.answered[r.ID] = r.Began
}

// listFor returns nil for an answer.
func (l *Ledger) listFor(r runlink.Request) *list {
	switch {
	case r.Miss == "":
		return nil
	case r.IsNoPage:
		return &l.parts
	case r.Miss == runlink.MissedByRule:
		return &l.refused
	default:
		return &l.missing
	}
}

func (l *Ledger) host(name string) *host {
	if l.hosts[name] == nil && len(l.hosts) >= maxHosts {
		name = runlink.Others
	}
	if l.hosts[name] == nil {
		l.hosts[name] = &host{name: name}
	}
	return l.hosts[name]
}

// ServedPages counts the requests for a page that a site has answered.
func (l *Ledger) ServedPages() int64 { return l.servedPages }

// MissingPages leaves out the requests that are under way.
func (l *Ledger) MissingPages() int64 { return l.missing.count() }

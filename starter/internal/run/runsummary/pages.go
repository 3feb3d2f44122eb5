package runsummary

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"unique"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// These bound the memory of a run. docs/guides/missing-pages.md states them.
const (
	maxAnswers      = 10_000_000
	maxMissingPages = 1_000_000
	maxURLBytes     = 256 << 20
)

// Pages adds up the tries of each page that a run's command has asked for. The zero Pages is empty.
//
// A page is missing if no try has got a whole answer, before or after. Its last try gives the cause.
type Pages struct {
	// answers is a list, because a set would take five times the memory. So missing also has the pages that were
	// answered before they were lost, until listed takes them out.
	answers  []uint64
	missing  map[uint64]missingPage
	urlBytes int
	misses   uint64 // that have been added

	// beyondBound counts the tries that missing had no room for.
	beyondBound, beyondBoundByFleet int64
	hasForgottenAnswers             bool
	hasAssumedRetry                 bool
	hasOldWorker                    bool
}

// missingPage is kept small, because there can be a million.
type missingPage struct {
	url   string
	order uint64
	kind  unique.Handle[missKind]
}

// missKind is what many missing pages have in common.
type missKind struct {
	site, method string
	cause        runlink.Miss
	status       int
	isPending    bool
}

// Add takes each of a worker's messages, in order.
func (p *Pages) Add(traffic *runlink.Traffic) {
	if p.missing == nil {
		p.missing = map[uint64]missingPage{}
	}
	if !traffic.HasPages && len(traffic.Hosts) > 0 {
		p.hasOldWorker = true
	}
	for _, page := range traffic.Pages {
		if page.Miss == "" {
			p.addAnswer(page)
		} else {
			p.addMiss(page)
		}
	}
}

// addAnswer does not remember the answer for a shared ID, because a later request may be for another page. It does take
// it for the retry of an earlier one, or a crawler that repeats its failed uploads could never have a whole crawl.
func (p *Pages) addAnswer(page runlink.Page) {
	if earlier, isMissing := p.missing[page.ID]; isMissing {
		kind := earlier.kind.Value()
		wasLost := !kind.isPending && kind.cause != runlink.MissedGivenUp
		p.hasAssumedRetry = p.hasAssumedRetry || (page.IsShared && wasLost)
		p.urlBytes -= len(earlier.url)
		delete(p.missing, page.ID)
	}

	switch {
	case page.IsShared:
	case len(p.answers) < maxAnswers:
		p.answers = append(p.answers, page.ID)
	default:
		p.hasForgottenAnswers = true
	}
}

func (p *Pages) addMiss(page runlink.Page) {
	entry, isKnown := p.missing[page.ID]
	isFull := len(p.missing) >= maxMissingPages || p.urlBytes+len(page.URL) > maxURLBytes
	switch {
	case page.IsPending && (isKnown || isFull):
		return
	case isKnown && page.IsShared && entry.kind.Value().isLostByFleet() && !page.Miss.IsByFleet():
		return // the entry stands for several pages, so the later miss may be that of another one
	case !isKnown && isFull:
		p.beyondBound++
		if page.Miss.IsByFleet() {
			p.beyondBoundByFleet++
		}
		return
	case !isKnown:
		p.misses++
		p.urlBytes += len(page.URL)
		entry = missingPage{url: page.URL, order: p.misses}
	}

	entry.kind = unique.Make(missKind{
		site: page.Site, method: page.Method, cause: page.Miss, status: page.Status, isPending: page.IsPending,
	})
	p.missing[page.ID] = entry
}

// isLostByFleet reports whether a request has ended, and the fleet is the cause of its miss.
func (k missKind) isLostByFleet() bool {
	return k.cause.IsByFleet() && !k.isPending
}

// listed returns each missing URL once, in the order in which they first failed. Of several methods, it keeps the one
// that the fleet has lost.
func (p *Pages) listed() []missingPage {
	for _, id := range p.answers {
		delete(p.missing, id)
	}
	pages := slices.SortedFunc(maps.Values(p.missing), func(a, b missingPage) int { return cmp.Compare(a.order, b.order) })
	positions := make(map[string]int, len(pages))
	listed := pages[:0]
	for _, page := range pages {
		i, isRepeat := positions[page.url]
		switch {
		case !isRepeat || page.url == "":
			positions[page.url] = len(listed)
			listed = append(listed, page)
		case page.kind.Value().cause.IsByFleet():
			listed[i] = page
		}
	}
	return listed
}

// missingLine is a line of the file of "egressfleet run --missing". Scripts read it, so its fields must keep their
// meaning.
type missingLine struct {
	URL    string       `json:"url"`
	Cause  runlink.Miss `json:"cause"`
	Status int          `json:"status,omitempty"`
	Method string       `json:"method,omitempty"` // unless it is GET
}

// WriteMissing writes a line of JSON for each missing page whose URL is known.
func (p *Pages) WriteMissing(w io.Writer) error {
	buffer := bufio.NewWriter(w)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	for _, page := range p.listed() {
		if page.url == "" {
			continue
		}
		kind := page.kind.Value()
		line := missingLine{URL: page.url, Cause: kind.cause, Status: kind.status, Method: kind.method}
		if err := encoder.Encode(line); err != nil {
			return err
		}
	}
	return buffer.Flush()
}

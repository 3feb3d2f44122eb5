package runsummary

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"unique"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// urlBytesPerEntry is the room for URLs that a list has for each of its entries, on average.
const urlBytesPerEntry = 256

// list has the latest try of some pages, by runlink.Request.ID.
type list struct {
	entries  map[uint64]entry
	limit    int
	urlBytes int
	// unlisted counts the tries for which there was no room. Nothing pairs those with their retries.
	unlisted int64
}

// entry is kept small, because there can be a million.
type entry struct {
	url   string
	began int64
	host  *host
	kind  unique.Handle[lossKind]
}

// lossKind is what many entries have in common.
type lossKind struct {
	runlink.Loss
	purpose  runlink.Purpose
	method   string
	status   int
	isUnique bool
}

func newList(limit int) list { return list{entries: map[uint64]entry{}, limit: limit} }

func (l *list) count() int64 { return int64(len(l.entries)) + l.unlisted }

func (l *list) hasLaterTry(r runlink.Request) bool { return l.entries[r.ID].began > r.Began }

func (l *list) remove(id uint64) {
	l.urlBytes -= len(l.entries[id].url)
	delete(l.entries, id)
}

func (l *list) put(id uint64, e entry) {
	l.remove(id)
	if len(l.entries) >= l.limit || l.urlBytes+len(e.url) > l.limit*urlBytesPerEntry {
		l.unlisted++
		return
	}
	l.entries[id] = e
	l.urlBytes += len(e.url)
}

// listLine is a line of the file of "egressfleet run --missing". Scripts read it, so its fields must keep their
// meaning.
type listLine struct {
	URL    string       `json:"url"`
	Cause  runlink.Miss `json:"cause"`
	Rule   v1.Rule      `json:"rule,omitempty"`
	Status int          `json:"status,omitempty"`
	Method string       `json:"method,omitempty"` // unless it is GET
}

// WriteMissing writes a line of JSON for each URL of a missing page.
func (l *Ledger) WriteMissing(w io.Writer) error { return l.missing.write(w) }

// WriteRefused writes a line of JSON for each URL that a rule has taken out of the crawl.
func (l *Ledger) WriteRefused(w io.Writer) error { return l.refused.write(w) }

// write has each URL once, although several pages can share one, so that a crawler can be fed the list.
func (l *list) write(w io.Writer) error {
	entries := slices.SortedFunc(maps.Values(l.entries), func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.began, b.began), cmp.Compare(a.url, b.url))
	})

	buffer := bufio.NewWriter(w)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	written := make(map[string]bool, len(entries))
	for _, e := range entries {
		if e.url == "" || written[e.url] {
			continue
		}
		written[e.url] = true
		kind := e.kind.Value()
		line := listLine{URL: e.url, Cause: kind.Miss, Rule: kind.Rule, Status: kind.status, Method: kind.method}
		if err := encoder.Encode(line); err != nil {
			return err
		}
	}
	return buffer.Flush()
}

// Package requestlog keeps what became of a gateway's latest requests.
package requestlog

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Size is the number of requests that a Log keeps.
const Size = 1000

// maxHostBytes is the length of the longest host name.
const maxHostBytes = 253

// cursorBase keeps a cursor short. It is the Log's id and the number of requests so far, joined by a dash.
const cursorBase = 36

// ErrCursor means that Query.After did not come from a Log.
var ErrCursor = errors.New("the cursor is malformed")

// Entry is one request. It has no place for a path, a query, a header or a user name.
type Entry struct {
	At             time.Time
	Token, Host    string
	Tunnel, Failed bool
	Status         int
	Error          string
	Rule           v1.Rule
	// Failures are the attempts that failed. Served is the one after them, and has no Exit if there was none.
	Failures       []v1.Attempt
	Served         v1.Attempt
	Wait, Duration time.Duration
}

// slot holds an Entry without its Host, which may be part of a request's buffer. Copying that into the slot takes no
// allocation.
type slot struct {
	Entry
	host       [maxHostBytes]byte
	hostLength int
}

// Log is safe for concurrent use.
type Log struct {
	id uint64 // tells its cursors from those of an earlier process

	mu    sync.Mutex
	added uint64
	slots [Size]slot // a ring
}

// New returns an empty Log.
func New() *Log { return &Log{id: rand.Uint64()} } //nolint:gosec // the id is no secret

// Add enters e in place of the oldest request. The elements of e.Failures must not change afterwards.
func (l *Log) Add(e *Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.slots[l.added%Size]
	l.added++
	s.Entry = *e
	s.Host = ""
	s.hostLength = copy(s.host[:], e.Host)
}

// Query selects requests.
type Query struct {
	Token  string // if set, only this token's
	Site   string // if set, only those to this site
	Failed bool   // only those that failed
	After  string // if set, only those that were added after the list with this cursor
	Limit  int    // of the latest ones; 0 is all
	// Has reports whether a host belongs to Site. If it is nil, only Site itself does.
	Has func(host string) bool
}

func (q *Query) selects(e *Entry) bool {
	switch {
	case q.Token != "" && e.Token != q.Token, q.Failed && !e.Failed:
		return false
	case q.Site == "" || e.Host == q.Site:
		return true
	default:
		return q.Has != nil && q.Has(e.Host)
	}
}

// List returns the requests that q selects, in the order of their arrival. The cursor of another Log selects all
// of them, and counts as having missed some. The only error is ErrCursor.
func (l *Log) List(q Query) (v1.GatewayRequestList, error) {
	after, isOwn, err := l.parseCursor(q.After)
	if err != nil {
		return v1.GatewayRequestList{}, err
	}
	entries, added := l.entriesAfter(after)
	missed := !isOwn || after+Size < added
	entries = slices.DeleteFunc(entries, func(e Entry) bool { return !q.selects(&e) })
	if q.Limit > 0 && len(entries) > q.Limit {
		entries = entries[len(entries)-q.Limit:]
		missed = true
	}
	slices.SortStableFunc(entries, func(a, b Entry) int { return a.At.Compare(b.At) })

	list := v1.GatewayRequestList{
		Items:  make([]v1.GatewayRequest, len(entries)),
		Cursor: strconv.FormatUint(l.id, cursorBase) + "-" + strconv.FormatUint(added, cursorBase),
		Missed: missed && q.After != "",
		Token:  q.Token,
	}
	for i := range entries {
		list.Items[i] = entries[i].request()
	}
	return list, nil
}

// parseCursor returns how many requests precede a cursor. That is 0 unless the cursor is l's own.
func (l *Log) parseCursor(cursor string) (after uint64, isOwn bool, _ error) {
	if cursor == "" {
		return 0, false, nil
	}
	idText, afterText, _ := strings.Cut(cursor, "-")
	id, idErr := strconv.ParseUint(idText, cursorBase, 64)
	after, afterErr := strconv.ParseUint(afterText, cursorBase, 64)
	if idErr != nil || afterErr != nil {
		return 0, false, ErrCursor
	}
	if id != l.id {
		return 0, false, nil
	}
	return after, true, nil
}

// entriesAfter returns the entries that are left of those after the first n, and how many have been added in all.
func (l *Log) entriesAfter(n uint64) (entries []Entry, added uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest := l.added - min(l.added, Size)
	for i := max(n, oldest); i < l.added; i++ {
		s := &l.slots[i%Size]
		e := s.Entry
		e.Host = string(s.host[:s.hostLength])
		entries = append(entries, e)
	}
	return entries, l.added
}

func (e *Entry) request() v1.GatewayRequest {
	attempts := append([]v1.Attempt{}, e.Failures...)
	if e.Served.Exit != "" {
		attempts = append(attempts, e.Served)
	}
	return v1.GatewayRequest{
		At: e.At.UTC(), Token: e.Token, Host: e.Host, Tunnel: e.Tunnel, Status: e.Status, Failed: e.Failed, Error: e.Error,
		Rule:        e.Rule,
		Attempts:    attempts,
		WaitSeconds: e.Wait.Round(time.Millisecond).Seconds(),
		Seconds:     e.Duration.Round(time.Millisecond).Seconds(),
	}
}

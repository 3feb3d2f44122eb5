package sitestats

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// Lapse is the traffic of one token to one host on which the gateway could not keep a promise, such as a signature.
// Its JSON is stored.
type Lapse[Reason ~string] struct {
	Token  string    `json:"token"`
	Host   string    `json:"host"`
	Reason Reason    `json:"reason"`
	LastAt time.Time `json:"lastAt"`
}

// LapseLog remembers recent lapses. Like a run of failures, a lapse ends with a request without one a minute later, or
// else after ten minutes. It is safe for concurrent use.
type LapseLog[Reason ~string] struct {
	size int

	mu       sync.Mutex
	byReason map[Reason]*lru.Cache[tokenAndHost, time.Time]
}

type tokenAndHost struct{ token, host string }

// NewLapseLog returns an empty log. It keeps size lapses for each reason, so that a common one cannot hide a rare one.
func NewLapseLog[Reason ~string](size int) *LapseLog[Reason] {
	return &LapseLog[Reason]{size: size, byReason: map[Reason]*lru.Cache[tokenAndHost, time.Time]{}}
}

// Add notes a lapse in a request or a tunnel.
func (l *LapseLog[Reason]) Add(token, host string, reason Reason) {
	l.mu.Lock()
	defer l.mu.Unlock()
	host = strings.Clone(host) // it may be part of a request's buffer
	l.entriesOf(reason).Add(tokenAndHost{token, host}, time.Now())
}

// Restore adds the lapses that an earlier process has listed, unless the log has later ones.
func (l *LapseLog[Reason]) Restore(list []Lapse[Reason]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lapse := range slices.Backward(list) { // the oldest first, so that it is the first to be evicted
		entries := l.entriesOf(lapse.Reason)
		k := tokenAndHost{lapse.Token, lapse.Host}
		if last, _ := entries.Peek(k); lapse.LastAt.After(last) {
			entries.Add(k, lapse.LastAt)
		}
	}
}

func (l *LapseLog[Reason]) entriesOf(reason Reason) *lru.Cache[tokenAndHost, time.Time] {
	if l.byReason[reason] == nil {
		l.byReason[reason] = lru.New[tokenAndHost, time.Time](l.size)
	}
	return l.byReason[reason]
}

// Kept notes a request on which the gateway has kept its promises. That ends the lapses of the token and host that are
// a minute old, apart from those with a reason in except.
func (l *LapseLog[Reason]) Kept(token, host string, except ...Reason) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := tokenAndHost{token, host}
	for reason, entries := range l.byReason {
		if slices.Contains(except, reason) {
			continue
		}
		if last, found := entries.Peek(k); found && time.Since(last) >= recovery {
			entries.Remove(k)
		}
	}
}

// List returns the lapses that have not ended, the latest first. If onlyToken is set, it returns only that token's.
func (l *LapseLog[Reason]) List(onlyToken string) (list []Lapse[Reason]) {
	l.mu.Lock()
	for reason, entries := range l.byReason {
		for _, k := range entries.Keys() {
			last, _ := entries.Peek(k)
			isSelected := onlyToken == "" || k.token == onlyToken
			if isSelected && time.Since(last) < Steps*Step {
				list = append(list, Lapse[Reason]{Token: k.token, Host: k.host, Reason: reason, LastAt: last.UTC()})
			}
		}
	}
	l.mu.Unlock()
	slices.SortFunc(list, func(a, b Lapse[Reason]) int {
		return cmp.Or(
			b.LastAt.Compare(a.LastAt),
			cmp.Compare(a.Host, b.Host),
			cmp.Compare(a.Reason, b.Reason),
			cmp.Compare(a.Token, b.Token),
		)
	})
	return list
}

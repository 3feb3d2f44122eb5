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
type Lapse[Reason ~string] struct {
	Token, Host string
	Reason      Reason
	LastAt      time.Time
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
	if l.byReason[reason] == nil {
		l.byReason[reason] = lru.New[tokenAndHost, time.Time](l.size)
	}
	host = strings.Clone(host) // it may be part of a request's buffer
	l.byReason[reason].Add(tokenAndHost{token, host}, time.Now())
}

// Kept notes a request without a lapse, unless for one of the reasons in except.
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
		return cmp.Or(b.LastAt.Compare(a.LastAt), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Reason, b.Reason))
	})
	return list
}

package sitestats

import (
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// maxUnsigned is how many entries an UnsignedLog keeps for each reason, so that a common one cannot hide a rare one.
const maxUnsigned = 100

// UnsignedLog remembers the recent traffic that should have been signed. Like a run of failures, an entry ends with a
// signed request a minute later, or else after ten minutes. It is safe for concurrent use.
type UnsignedLog struct {
	mu       sync.Mutex
	byReason map[v1.UnsignedReason]*lru.Cache[tokenAndHost, time.Time]
}

type tokenAndHost struct{ token, host string }

// NewUnsignedLog returns an empty UnsignedLog.
func NewUnsignedLog() *UnsignedLog {
	return &UnsignedLog{byReason: map[v1.UnsignedReason]*lru.Cache[tokenAndHost, time.Time]{}}
}

// Add notes a request or a tunnel that has gone unsigned.
func (l *UnsignedLog) Add(token, host string, reason v1.UnsignedReason) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byReason[reason] == nil {
		l.byReason[reason] = lru.New[tokenAndHost, time.Time](maxUnsigned)
	}
	host = strings.Clone(host) // it may be part of a request's buffer
	l.byReason[reason].Add(tokenAndHost{token, host}, time.Now())
}

// Signed notes a request that has been signed.
func (l *UnsignedLog) Signed(token, host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := tokenAndHost{token, host}
	for _, entries := range l.byReason {
		if last, found := entries.Peek(k); found && time.Since(last) >= recovery {
			entries.Remove(k)
		}
	}
}

// List returns the entries that keep accepts, the latest first.
func (l *UnsignedLog) List(keep func(v1.UnsignedTraffic) bool) (list []v1.UnsignedTraffic) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for reason, entries := range l.byReason {
		for _, k := range entries.Keys() {
			last, _ := entries.Peek(k)
			entry := v1.UnsignedTraffic{Host: k.host, Token: k.token, Reason: reason, LastAt: last.UTC()}
			if time.Since(last) < Steps*Step && keep(entry) {
				list = append(list, entry)
			}
		}
	}
	slices.SortFunc(list, func(a, b v1.UnsignedTraffic) int { return b.LastAt.Compare(a.LastAt) })
	return list
}

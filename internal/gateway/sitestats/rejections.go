package sitestats

import (
	"cmp"
	"hash/maphash"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const (
	// maxRejections is how many clients and reasons a RejectionLog keeps, and separately how many challenged clients.
	maxRejections = 256
	// loginTime is how long a client may take to answer a challenge.
	loginTime = time.Second
)

// RejectionLog counts the recent requests that were turned away without counting for a site. It is safe for concurrent
// use.
//
// A challenge is the 407 with which the gateway asks for a login. Browsers, git and Java get one before each login, so
// it counts only until the same program logs in. Programs on one machine are told apart by their User-Agent.
type RejectionLog struct {
	origin time.Time
	seed   maphash.Seed
	// hasChallenges saves the usual login from taking the lock.
	hasChallenges atomic.Bool

	mu         sync.Mutex
	rejections *lru.Cache[rejectionKey, *rejection]
	challenges *lru.Cache[program, *rejection]
}

type rejectionKey struct {
	client        netip.Addr
	token, reason string
}

type program struct {
	client    netip.Addr
	userAgent uint64 // a hash
}

type rejection struct {
	rejectionKey
	first, last time.Duration
	counts      [Steps]uint32 // a ring, indexed by the number of the step
}

// NewRejectionLog returns an empty RejectionLog.
func NewRejectionLog() *RejectionLog {
	return &RejectionLog{
		origin:     time.Now(),
		seed:       maphash.MakeSeed(),
		rejections: lru.New[rejectionKey, *rejection](maxRejections),
		challenges: lru.New[program, *rejection](maxRejections),
	}
}

// Add counts a request. token is empty if the client has not logged in.
func (l *RejectionLog) Add(client netip.Addr, token, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := rejectionKey{client, token, reason}
	countIn(l.rejections, k, k, time.Since(l.origin))
}

// Challenged counts a request that was asked for its login.
func (l *RejectionLog) Challenged(client netip.Addr, userAgent, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	countIn(l.challenges, l.programOf(client, userAgent), rejectionKey{client, "", reason}, time.Since(l.origin))
	l.hasChallenges.Store(true)
}

// SentLogin forgets the challenges of a program that has sent a login, whether right or wrong.
func (l *RejectionLog) SentLogin(client netip.Addr, userAgent string) {
	if !l.hasChallenges.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.challenges.Remove(l.programOf(client, userAgent))
	l.hasChallenges.Store(l.challenges.Len() > 0)
}

func (l *RejectionLog) programOf(client netip.Addr, userAgent string) program {
	return program{client, maphash.String(l.seed, userAgent)}
}

func countIn[K comparable](entries *lru.Cache[K, *rejection], k K, subject rejectionKey, now time.Duration) {
	r, found := entries.Get(k)
	if !found {
		r = &rejection{rejectionKey: subject, first: now, last: now}
		entries.Add(k, r)
	}
	step := int(now / Step)
	for i := max(int(r.last/Step)+1, step-Steps+1); i <= step; i++ {
		r.counts[i%Steps] = 0
	}
	r.counts[step%Steps]++
	r.last = now
}

func (r *rejection) recentCount(now time.Duration) (n int64) {
	for step := max(int(now/Step)-Steps+1, 0); step <= int(r.last/Step); step++ {
		n += int64(r.counts[step%Steps])
	}
	return n
}

// List returns the recent rejections in the order of MergeRejections. If onlyToken is set, it returns only that
// token's.
func (l *RejectionLog) List(onlyToken string) (list []v1.Rejection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Since(l.origin)
	unanswered := slices.DeleteFunc(l.challenges.Values(), func(r *rejection) bool { return now-r.first < loginTime })
	for _, r := range slices.Concat(l.rejections.Values(), unanswered) {
		count := r.recentCount(now)
		isSelected := onlyToken == "" || r.token == onlyToken
		if count > 0 && isSelected {
			list = append(list, v1.Rejection{
				Client: r.client.String(), Token: r.token, Error: r.reason, Count: count, LastAt: l.origin.Add(r.last).UTC(),
			})
		}
	}
	return MergeRejections(list)
}

// MergeRejections adds up the rejections of one client, token and reason, and returns the most frequent first.
func MergeRejections(list []v1.Rejection) (merged []v1.Rejection) {
	for _, r := range list {
		i := slices.IndexFunc(merged, func(m v1.Rejection) bool {
			return m.Client == r.Client && m.Token == r.Token && m.Error == r.Error
		})
		if i < 0 {
			merged = append(merged, r)
			continue
		}
		merged[i].Count += r.Count
		merged[i].LastAt = timing.Latest(merged[i].LastAt, r.LastAt)
	}
	slices.SortStableFunc(merged, func(a, b v1.Rejection) int { return cmp.Compare(b.Count, a.Count) })
	return merged
}

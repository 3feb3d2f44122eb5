package feedback

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/fairshare"
)

// maxBans bounds the bans of a process; the workflow stores fewer.
const maxBans = 20_000

type banKey struct{ domain, ip string }

type ban struct {
	until int64 // Unix seconds, except in Store.sessions
	// namespaces reported the ban to this process. "" stands for the workflow.
	namespaces []string
	reportedAt int64 // Unix nanoseconds of the latest report to this process
}

// bans records which sites refuse which egress IPs, and until when.
type bans struct {
	mu  sync.RWMutex
	all map[banKey]ban
	// stored is the workflow's latest list. It is already bounded and shared fairly, so
	// none of its bans is evicted here.
	stored map[string]map[string]int64
	lifts  map[banKey]lift
}

func newBans() *bans { return &bans{all: map[banKey]ban{}, lifts: map[banKey]lift{}} }

// add records a ban, or extends it.
func (b *bans) add(namespace, domain, ip string, until int64) {
	b.addReported(namespace, banKey{domain, ip}, until, 0)
}

// addReported is add with the time of the report, which decides whether a lift ends the ban.
func (b *bans) addReported(namespace string, k banKey, until, reportedAt int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.put(namespace, k, until, reportedAt)
	b.shrink()
}

// merge adds the workflow's bans, which are nil if unchanged, and removes those up to cutoff.
func (b *bans) merge(stored map[string]map[string]int64, cutoff int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mergeLocked(stored, cutoff)
}

func (b *bans) mergeLocked(stored map[string]map[string]int64, cutoff int64) {
	if stored != nil {
		b.stored = stored
	}
	for domain, ips := range stored {
		for ip, until := range ips {
			b.put("", banKey{domain, ip}, until, 0)
		}
	}
	maps.DeleteFunc(b.all, func(_ banKey, v ban) bool { return v.until <= cutoff })
	b.shrink()
}

func (b *bans) put(namespace string, k banKey, until, reportedAt int64) {
	v := b.all[k]
	v.until, v.reportedAt = max(v.until, until), max(v.reportedAt, reportedAt)
	if !slices.Contains(v.namespaces, namespace) {
		v.namespaces = append(v.namespaces, namespace)
	}
	b.all[k] = v
}

// shrink frees at least a tenth of a full table. The namespace with the most bans loses
// those that expire first.
func (b *bans) shrink() {
	if len(b.all) <= maxBans {
		return
	}
	type entry struct {
		banKey
		namespace         string
		until, reportedAt int64
	}
	var entries []entry
	for k, v := range b.all {
		if b.stored[k.domain][k.ip] != 0 {
			continue
		}
		for _, namespace := range v.namespaces {
			entries = append(entries, entry{k, namespace, v.until, v.reportedAt})
		}
		delete(b.all, k)
	}
	slices.SortFunc(entries, func(x, y entry) int { return cmp.Compare(y.until, x.until) })
	keep, _ := fairshare.Split(entries, maxBans*9/10-len(b.all), func(e entry) (string, int) { return e.namespace, 1 })
	for _, e := range keep {
		b.put(e.namespace, e.banKey, e.until, e.reportedAt)
	}
}

// latest returns which of the domains bans an egress IP the longest, or zero values.
func (b *bans) latest(domains []string, ip string) (domain string, until int64) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, d := range domains {
		if u := b.all[banKey{d, ip}].until; u > until {
			domain, until = d, u
		}
	}
	return domain, until
}

func (b *bans) empty() bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return len(b.all) == 0
}

// active returns the bans that have not expired.
func (b *bans) active(now time.Time) (list []v1.Ban) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for k, v := range b.all {
		if v.until > now.Unix() && k.ip != "" {
			list = append(list, v1.Ban{Domain: k.domain, Exit: k.ip, Until: time.Unix(v.until, 0).UTC()})
		}
	}
	return list
}

// countActive counts the bans that have not expired.
func (b *bans) countActive(now time.Time) (n int) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, v := range b.all {
		if v.until > now.Unix() {
			n++
		}
	}
	return n
}

package feedback

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/internal/base/fairshare"
)

// entry is a ban or a case, charged to one namespace.
type entry struct {
	namespace string
	name      string // a ban's domain or a case's key
	ip        string
	at        int64 // the earliest is evicted first
	cost      int   // bytes
}

func split(entries []entry, limit int) (keep, drop []entry) {
	slices.SortFunc(entries, func(a, b entry) int {
		if a.at != b.at {
			return cmp.Compare(b.at, a.at)
		}
		return cmp.Or(strings.Compare(b.name, a.name), strings.Compare(b.ip, a.ip), strings.Compare(b.namespace, a.namespace))
	})
	return fairshare.Split(entries, limit, func(e entry) (string, int) { return e.namespace, e.cost })
}

// banID identifies a ban in State.Reporters. The hash is cryptographic because a collision
// would charge one namespace for another's ban.
func banID(domain, ip string) string {
	sum := sha256.Sum256([]byte(domain + " " + ip))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// shrink keeps the state within its bounds, at the cost of the namespace that uses the most.
func (s *State) shrink() {
	// An eviction raises the cost of the bans that shared a name with the evicted one.
	for evicted := true; evicted; {
		evicted = s.evictBans()
	}
	s.evictCases()
	if more := len(s.Actions) - maxActions; more > 0 {
		s.Actions = s.Actions[more:]
	}
}

// evictBans rebuilds Reporters, and reports whether the bans exceeded their bound. A ban
// stays as long as one of its reporters has room for it.
func (s *State) evictBans() bool {
	keep, drop := split(s.banEntries(), maxBansBytes-s.liftsBytes)
	s.Reporters = nil
	kept := map[[2]string]bool{}
	for _, e := range keep {
		kept[[2]string{e.name, e.ip}] = true
		s.addReporter(e.namespace, e.name, e.ip)
	}
	for _, e := range drop {
		if _, present := s.Bans[e.name][e.ip]; present && !kept[[2]string{e.name, e.ip}] {
			s.unban(e.name, e.ip)
			s.Dropped++
		}
	}
	return len(drop) > 0
}

func (s *State) addReporter(namespace, domain, ip string) {
	if namespace == "" {
		return
	}
	if s.Reporters == nil {
		s.Reporters = map[string][]string{}
	}
	s.Reporters[namespace] = append(s.Reporters[namespace], banID(domain, ip))
}

// banEntries returns one entry per ban and reporter. Bans that an earlier release stored
// have no reporter, and count as one more namespace.
func (s *State) banEntries() (entries []entry) {
	reporters := map[string][]string{}
	for _, namespace := range workflow.DeterministicKeys(s.Reporters) {
		for _, id := range s.Reporters[namespace] {
			reporters[id] = append(reporters[id], namespace)
		}
	}
	counts := map[string]int{}
	for _, domain := range workflow.DeterministicKeys(s.Bans) {
		ips := s.Bans[domain]
		for _, ip := range workflow.DeterministicKeys(ips) {
			cost := len(ip) + banCost + nameShare(domain, len(ips))
			namespaces := slices.Compact(reporters[banID(domain, ip)])
			if len(namespaces) == 0 {
				entries = append(entries, entry{"", domain, ip, ips[ip], cost})
			}
			for _, namespace := range namespaces {
				counts[namespace]++
				entries = append(entries, entry{namespace, domain, ip, ips[ip], cost + reporterCost})
			}
		}
	}
	for i, e := range entries {
		if e.namespace != "" {
			entries[i].cost += nameShare(e.namespace, counts[e.namespace])
		}
	}
	return entries
}

// nameShare is what each of n bans pays for the map key that they share.
func nameShare(name string, n int) int { return (len(name)+keyCost)/n + 1 }

func (s *State) evictCases() {
	var entries []entry
	for _, name := range workflow.DeterministicKeys(s.Reports) {
		c := s.Reports[name]
		e := entry{name: name, at: c.lastReported()}
		e.cost = caseCost + 2*len(name) + len(c.Provider) + caseDomainCost*(len(c.Bans)+len(c.Slow))
		if !s.pooledCases {
			e.namespace = c.Namespace
		}
		entries = append(entries, e)
	}
	_, drop := split(entries, maxCasesBytes)
	for _, e := range drop {
		delete(s.Reports, e.name)
	}
}

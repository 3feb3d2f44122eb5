package feedback

import (
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.temporal.io/sdk/workflow"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// Size limits and estimated JSON costs, in bytes. Continue-as-new passes the state as one
// payload, which must stay below 200 KiB.
const (
	maxBansBytes  = 112 << 10
	maxCasesBytes = 64 << 10
	maxActions    = 200

	banCost        = 16  // per ban, excluding its IP
	keyCost        = 8   // per map key, excluding its text
	reporterCost   = 11  // per ban ID in Reporters
	caseCost       = 200 // per case, excluding its names
	caseDomainCost = 28  // per domain in a case
	maxCaseDomains = 32  // a count, per kind of report
)

// budgetWindow is the period that Policy.Budget applies to.
const budgetWindow = time.Hour

// State is the workflow's state. It is stored in history, so add fields, but never change the
// JSON name or the type of one.
type State struct {
	Policy         feedbackmsg.Policy          `json:"policy"`
	Bans           map[string]map[string]int64 `json:"bans,omitempty"`  // as in Snapshot
	Reports        map[string]InstanceReports  `json:"cases,omitempty"` // by namespace/name
	Actions        []TakenAction               `json:"acts,omitempty"`  // within budgetWindow, oldest first
	Revision       int64                       `json:"revision,omitempty"`
	Dropped        int64                       `json:"dropped,omitempty"`
	Evaluations    int64                       `json:"looks,omitempty"`
	NextEvaluation time.Time                   `json:"nextLook,omitzero"` // the earliest time
	// Reporters holds the IDs of the bans that each namespace reported. An egress IP does
	// not identify a namespace: several may be behind one NAT gateway.
	Reporters map[string][]string `json:"reporters,omitempty"`
	// Lifts is as in Snapshot.
	Lifts map[string]map[string]int64 `json:"lifts,omitempty"`

	// pooledCases makes all namespaces compete for cases, as runs before versionFair did.
	// Bans need no such switch, because no command depends on them.
	pooledCases bool
	// unbudgetedHolds holds members whatever their Pool's budget, as runs before versionPoolHolds did.
	unbudgetedHolds bool
	// liftsKeepCases lets a lifted ban count toward a replacement in runs before versionPoolHolds.
	// A worker that knows no lifts may replay such a run, and must reach the same commands.
	liftsKeepCases bool
	// liftsBytes is the size of Lifts, which leaves less room for bans.
	liftsBytes int
}

// InstanceReports holds the recent reports about one instance. Domains are hashed, because only their
// number matters.
type InstanceReports struct {
	feedbackact.ReportedInstance
	Bans map[string]int64 `json:"bans,omitempty"` // Unix time of the latest report, by domain hash
	Slow map[string]int64 `json:"slow,omitempty"`
	// Refused is the last refusal, stored so that it is counted only once.
	Refused string `json:"refused,omitempty"`
}

// TakenAction records a requested hold or replacement.
type TakenAction struct {
	Provider string    `json:"provider"`
	Proxy    string    `json:"proxy"`
	At       time.Time `json:"at"`
}

// apply adds a batch in time proportional to its size. The caller must call prune afterwards.
func (s *State) apply(now time.Time, b feedbackmsg.Batch) {
	s.Policy = clamped(b.Policy)
	for _, r := range b.Reports {
		s.addReport(now, r)
	}
	for _, ban := range b.Bans {
		s.addBan(now, ban)
	}
	for _, l := range b.Lifts {
		s.lift(l)
	}
}

// prune drops expired and excess entries, in time proportional to the size of the state.
func (s *State) prune(now time.Time) {
	s.expire(now)
	s.liftsBytes = s.pruneLifts(now)
	s.shrink()
}

// addReport stores one report. Future timestamps are clamped to now.
func (s *State) addReport(now time.Time, r feedbackmsg.Report) {
	at := r.At
	if at.After(now) {
		at = now
	}

	if r.Kind.Bans() {
		s.addBan(now, feedbackmsg.Ban{Owner: r.Namespace, Domain: r.Domain, Key: r.EgressIP, At: r.At})
		if !s.liftsKeepCases && s.lifted(r.Domain, r.EgressIP, r.At) {
			return
		}
	}

	if s.Reports == nil {
		s.Reports = map[string]InstanceReports{}
	}
	id := feedbackact.ReportedInstance{
		Provider: r.Provider, Namespace: r.Namespace, Name: r.Name, UID: r.UID, CreatedAt: r.CreatedAt,
	}
	c, known := s.Reports[id.Key()]
	if known && !c.Is(id) {
		if c.CreatedAt.After(id.CreatedAt) {
			return // the report is about a previous instance
		}
		known = false
	}
	if !known {
		c = InstanceReports{ReportedInstance: id, Bans: map[string]int64{}, Slow: map[string]int64{}}
	}

	c.addDomain(r, at)
	s.Reports[id.Key()] = c
}

func (s *State) addBan(now time.Time, b feedbackmsg.Ban) {
	if b.Key == "" || b.Domain == "" || s.lifted(b.Domain, b.Key, b.At) {
		return
	}
	s.ban(b.Domain, b.Key, min(b.At.Add(s.Policy.BanFor).Unix(), now.Add(s.Policy.BanFor).Unix()))
	s.addReporter(b.Owner, b.Domain, b.Key)
}

func (s *State) ban(domain, ip string, until int64) {
	if s.Bans == nil {
		s.Bans = map[string]map[string]int64{}
	}
	if s.Bans[domain] == nil {
		s.Bans[domain] = map[string]int64{}
	}
	if until > s.Bans[domain][ip] {
		s.Bans[domain][ip] = until
		s.Revision++
	}
}

func (c *InstanceReports) addDomain(r feedbackmsg.Report, at time.Time) {
	if c.Bans == nil {
		c.Bans = map[string]int64{}
	}
	if c.Slow == nil {
		c.Slow = map[string]int64{}
	}
	seen := c.Slow
	if r.Kind.Bans() {
		seen = c.Bans
	}
	key := hashDomain(r.Domain)
	if _, known := seen[key]; known || len(seen) < maxCaseDomains {
		seen[key] = max(seen[key], at.Unix())
	}
}

func hashDomain(domain string) string {
	h := fnv.New64a()
	_, _ = h.Write([]byte(domain))
	return strconv.FormatUint(h.Sum64(), 36)
}

func (s *State) expire(now time.Time) {
	for _, domain := range workflow.DeterministicKeys(s.Bans) {
		keys := workflow.DeterministicKeys(s.Bans[domain])
		for i, key := range keys {
			expired := s.Bans[domain][key] <= now.Unix()
			superseded := i+1 < len(keys) && sameSession(key, keys[i+1])
			if expired || superseded {
				s.unban(domain, key)
			}
		}
	}
	from := now.Add(-s.Policy.Window).Unix()
	for _, name := range workflow.DeterministicKeys(s.Reports) {
		c := s.Reports[name]
		if dropBefore(c.Bans, from)+dropBefore(c.Slow, from) == 0 {
			delete(s.Reports, name)
		}
	}
	s.Actions = slices.DeleteFunc(s.Actions, func(a TakenAction) bool { return now.Sub(a.At) >= budgetWindow })
}

// sameSession reports whether two ban keys are SESSION@TIME for one session.
func sameSession(a, b string) bool {
	i := strings.IndexByte(a, '@')
	return i >= 0 && strings.HasPrefix(b, a[:i+1])
}

func (s *State) unban(domain, ip string) {
	delete(s.Bans[domain], ip)
	if len(s.Bans[domain]) == 0 {
		delete(s.Bans, domain)
	}
	s.Revision++
}

// dropBefore deletes the entries older than from, and returns how many remain.
func dropBefore(seen map[string]int64, from int64) int {
	for _, key := range workflow.DeterministicKeys(seen) {
		if seen[key] < from {
			delete(seen, key)
		}
	}
	return len(seen)
}

func (c InstanceReports) lastReported() (at int64) {
	for _, seen := range []map[string]int64{c.Bans, c.Slow} {
		for _, key := range workflow.DeterministicKeys(seen) {
			at = max(at, seen[key])
		}
	}
	return at
}

// clamped limits p to values that the state can hold. Signals are not otherwise validated.
func clamped(p feedbackmsg.Policy) feedbackmsg.Policy {
	p.BanFor = min(max(p.BanFor, time.Minute), MaxBan)
	p.Window = min(max(p.Window, time.Minute), MaxWindow)
	p.HoldFor = min(max(p.HoldFor, time.Minute), MaxWindow)
	p.Replace, p.Hold = min(max(p.Replace, 0), maxCaseDomains), min(max(p.Hold, 0), maxCaseDomains)
	p.Budget, p.Floor = min(max(p.Budget, 0), MaxBudget), min(max(p.Floor, 0), 100)
	return p
}

// Upper limits of a Policy.
const (
	MaxBan       = 7 * 24 * time.Hour
	MaxWindow    = 24 * time.Hour
	MaxThreshold = maxCaseDomains
	MaxBudget    = 60
)

package planner

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The ports of faulty templates.
const (
	brokenPort = 666 // its instances never pass a probe
	dyingPort  = 667 // its instances die after diesAfter
	diesAfter  = 5 * time.Minute
)

// Instances with this image, or this content of the secret, never pass a probe.
const (
	brokenImage  = "broken"
	brokenSecret = "broken"
)

// mistypedTarget is a probe target that is never up.
const mistypedTarget = "typo.example:443"

// step is the simulator's resolution.
const step = 10 * time.Second

// NextFunc is the signature of Next.
type NextFunc func(State, Target, Changes, time.Time) (State, Plan)

// simulator runs the planner against simulated proxies. Like the workflow, it plans only after a
// change or at WakeAt. It checks the rules in rules_test.go at every step.
type simulator struct {
	t       require.TestingT
	next    NextFunc
	now     time.Time
	spec    v1.PoolSpec
	proven  *v1.PoolSpec // the fallback, which the workflow stores
	state   State
	plan    Plan
	woken   bool
	proxies map[string]*simProxy

	boot        time.Duration
	quota       map[string]int    // instances by provider; unlimited if absent
	lateQuota   bool              // a create beyond the quota is accepted, and fails afterwards
	blocked     map[string]string // the reason with which a provider's calls fail
	dead        map[string]bool   // providers whose proxies do not answer
	undeletable map[string]bool   // providers whose deletes alone fail
	offline     bool              // the workers reach no proxy
	targetDown  bool              // the probe target is silent; with offline, our own network is down
	listingDown bool
	exit        func(n int) string
	banned      map[string]bool // by exit
	siteBans    BanList         // also of former members, and expired
	bansDown    bool
	secret      string
	secretError string

	creates, deletes []time.Time
	instances        int // ever created
	minReady         int // since the last run began
	sawListingDown   bool
}

type simProxy struct {
	v1.Proxy
	readyAt, goneAt     time.Time
	heldUntil, listedAt time.Time
	crashed             bool
	streams             bool      // a gateway extends its drain for as long as it may
	hung                bool      // its workflow does nothing, so its status stays as it is
	toldAt              time.Time // when it was first told to delete itself
	overdue             bool      // it hangs, and should have been gone by now
	listed              bool      // the gateways know it as ready
	served              bool      // they ever have
	downAt              time.Time // since when one that has served is out of service
}

func poolSpec(replicas int, providers ...string) v1.PoolSpec {
	spec := v1.PoolSpec{Replicas: &replicas, Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "a", Port: 3128}}}
	for _, name := range providers {
		spec.Spread = append(spec.Spread, v1.SpreadEntry{Provider: name})
	}
	return spec
}

func newSimulator(t require.TestingT, spec v1.PoolSpec) *simulator {
	s := &simulator{
		t: t, next: Next, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		proxies: map[string]*simProxy{}, boot: 30 * time.Second, dead: map[string]bool{}, undeletable: map[string]bool{},
		quota: map[string]int{}, blocked: map[string]string{}, banned: map[string]bool{},
		exit: func(n int) string { return fmt.Sprintf("10.0.%d.%d", n/256, n%256) },
	}
	s.edit(func(to *v1.PoolSpec) { *to = spec })
	return s
}

// startReady returns a simulator whose Pool is complete, with the counters reset.
func startReady(t require.TestingT, spec v1.PoolSpec) *simulator {
	s := newSimulator(t, spec)
	s.run(2 * time.Minute)
	s.requireComplete()
	s.creates, s.deletes = nil, nil
	return s
}

// startGrowing returns a simulator whose Pool has worked, has no members, and now wants some of another template.
func startGrowing(t require.TestingT, spec v1.PoolSpec) *simulator {
	s := startReady(t, spec)
	replicas := spec.Size()
	s.scale(0)
	s.run(5 * time.Minute)
	s.setPort(8080)
	s.scale(replicas)
	return s
}

func (s *simulator) edit(change func(*v1.PoolSpec)) {
	s.spec.Spread = slices.Clone(s.spec.Spread)
	change(&s.spec)
	require.NoError(s.t, s.spec.ValidateIn("default"))
	s.state.Retarget()
	s.woken = true
}

func (s *simulator) scale(n int) { s.edit(func(spec *v1.PoolSpec) { spec.Replicas = &n }) }

func (s *simulator) setPort(port int) {
	s.edit(func(spec *v1.PoolSpec) { spec.Template.Spec.Port = port })
}

func (s *simulator) rotate() {
	s.state.Rotate()
	s.woken = true
}

func (s *simulator) setSecret(content, failure string) {
	s.secret, s.secretError, s.woken = content, failure, true
}

func (s *simulator) run(d time.Duration) {
	s.minReady = s.ready()
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(step) {
		for _, name := range s.names() {
			s.advance(s.proxies[name])
		}
		if s.now.Second() == 0 {
			s.healthRound()
		}
		s.list()
		changes := s.changes()
		due := !s.plan.WakeAt.IsZero() && !s.now.Before(s.plan.WakeAt)
		if s.woken || s.plan.More || due || s.differs(changes) {
			s.woken, s.sawListingDown = false, s.listingDown
			s.round(changes)
		}
		s.checkStatus()
		s.minReady = min(s.minReady, s.ready())
	}
}

// differs reports whether the watch would return.
func (s *simulator) differs(c Changes) bool {
	// The planner of version 1 never has a digest.
	bansChanged := c.Bans != nil && c.Bans.Digest() != s.state.Bans.Digest && s.state.Format >= stateFormat
	return bansChanged || s.sawListingDown != s.listingDown || len(c.Reports)+len(c.Gone) > 0
}

// addBans adds the bans in force on the members' exits to c.
func (s *simulator) addBans(c *Changes) {
	if s.bansDown {
		return
	}
	c.Bans = &BanList{}
	for site, bans := range s.siteBans.Sites {
		for name, p := range s.proxies {
			if until := bans[p.Status.IP]; until > s.now.Unix() {
				c.Bans.Add(site, p.Status.IP, until)
				c.Banned = append(c.Banned, name)
			}
		}
	}
}

func (s *simulator) names() []string { return slices.Sorted(maps.Keys(s.proxies)) }

func (s *simulator) count(match func(*simProxy) bool) (n int) {
	for _, p := range s.proxies {
		if match(p) {
			n++
		}
	}
	return n
}

// usable is v1.EndpointOf without the endpoint, which would take a third of the simulation's time.
func (p *simProxy) usable() bool {
	s := &p.Status
	return s.Serving() && !s.Held && !s.AwaitingProbe && (s.Healthy == nil || *s.Healthy)
}

func (p *simProxy) ready() bool { return p.usable() && p.listed && !p.deleting() }

func (p *simProxy) deleting() bool { return p.Status.Phase == v1.PhaseDeleting || !p.toldAt.IsZero() }

func (p *simProxy) held() bool { return p.Status.Held && !p.deleting() }

func (s *simulator) ready() int { return s.count((*simProxy).ready) }

// readyOn returns the ready members by provider.
func (s *simulator) readyOn() map[string]int {
	counts := map[string]int{}
	for _, p := range s.proxies {
		if p.ready() {
			counts[p.Spec.Provider]++
		}
	}
	return counts
}

func (s *simulator) changes() (c Changes) {
	c.ListingDown = s.listingDown
	s.addBans(&c)
	known := map[string]Observation{}
	for _, m := range s.state.Members {
		if known[m.Name] = m.Observation; s.proxies[m.Name] == nil {
			c.Gone = append(c.Gone, m.Name)
		}
	}
	for _, name := range s.names() {
		r := ReportOf(s.proxies[name].Proxy, s.now)
		r.Unlisted = s.listingDown && r.State == Ready
		if old, recorded := known[name]; r.Observation != old && (recorded || !s.listingDown) {
			c.Reports = append(c.Reports, r)
		}
		if s.banned[r.Exit] {
			c.Banned = append(c.Banned, name)
		}
	}
	return c
}

func (s *simulator) target() Target {
	t := Target{Name: "shop", Spec: s.spec, Replicas: s.spec.Size(), SecretError: s.secretError}
	if s.secret != "" && s.secretError == "" {
		t.Content = func(v1.ProxySpec) string { return ContentHash(s.secret, "", "") }
	}
	if s.proven != nil {
		t.Fallback = &Target{Spec: *s.proven, Content: t.Content, SecretError: t.SecretError}
	}
	return t
}

// round passes the outcome through a Record, as the workflow does.
func (s *simulator) round(changes Changes) {
	before := s.snapshot()
	after, plan := s.next(s.state, s.target(), changes, s.now)
	s.state, s.plan = NewRecord(s.state, after, plan).Apply(s.state), plan
	require.True(s.t, slices.Equal(after.Members, s.state.Members) && slices.Equal(after.Released, s.state.Released))
	s.execute()
	s.checkDeletes(before)
	s.checkCreates(before)
	if plan.Proven {
		s.proven = new(s.spec)
	}
}

// runUntil runs until done holds, and returns how long that took.
func (s *simulator) runUntil(limit time.Duration, done func() bool) time.Duration {
	start, minReady := s.now, s.ready()
	for !done() {
		if s.now.Sub(start) >= limit {
			require.Failf(s.t, "rule 2: no recovery", "ready: %v; status: %+v", s.readyOn(), s.plan.Status)
			break
		}
		s.run(step)
		minReady = min(minReady, s.minReady)
	}
	s.minReady = minReady
	return s.now.Sub(start)
}

// runUntilReady runs until n members are ready.
func (s *simulator) runUntilReady(limit time.Duration, n int) {
	s.runUntil(limit, func() bool { return s.ready() == n })
}

func (s *simulator) execute() {
	spec := s.spec
	if s.plan.Fallback {
		spec = *s.proven
		require.Empty(s.t, s.plan.Apply)
	}
	entries := spec.Entries()
	for _, a := range s.plan.Create {
		require.NotContains(s.t, s.proxies, a.Name)
		p := &simProxy{Proxy: v1.Proxy{
			Metadata: v1.Metadata{
				Namespace: "default", Name: a.Name, UID: "uid-" + a.Name, Pool: "shop",
				Labels: spec.Template.Labels, CreatedAt: s.now,
			},
			Spec:   spec.Template.MemberSpec(entries[a.Entry]),
			Status: v1.ProxyStatus{Phase: v1.PhasePending, Since: s.now},
		}}
		s.proxies[a.Name], s.creates = p, append(s.creates, s.now)
	}
	for _, a := range s.plan.Apply {
		p := s.proxies[a.Name]
		p.Spec, p.Metadata.Labels = s.spec.Template.MemberSpec(entries[a.Entry]), s.spec.Template.Labels
		p.Status.DropCondition(v1.ConditionAdopted)
	}
	for _, m := range s.state.Members {
		if p := s.proxies[m.Name]; m.Leaving && p != nil && !p.deleting() {
			p.toldAt = s.now
			s.deletes = append(s.deletes, s.now)
			if !p.hung {
				s.takeDelete(p)
			}
		}
	}
}

// continueAsNew passes the state through JSON, as Temporal does.
func (s *simulator) continueAsNew() {
	raw, err := json.Marshal(s.state)
	require.NoError(s.t, err)
	s.state, s.woken = State{}, true
	require.NoError(s.t, json.Unmarshal(raw, &s.state))
}

// restart terminates the Pool's workflow and applies the Pool again. Its clocks start anew.
func (s *simulator) restart() {
	s.state, s.creates, s.woken = State{}, nil, true
	s.proven = nil
	for _, p := range s.proxies {
		p.downAt = time.Time{}
	}
}

// reason returns the reason of a condition, or "" if there is none.
func (s *simulator) reason(conditionType string) string {
	c, _ := s.plan.Status.Condition(conditionType)
	return c.Reason
}

// requireComplete requires exactly the replicas, all ready and of the current template.
func (s *simulator) requireComplete() {
	n := s.spec.Size()
	require.Equal(s.t, v1.ReasonComplete, s.reason(v1.ConditionProgressing), "%+v", s.plan.Status)
	require.Empty(s.t, s.reason(v1.ConditionStalled))
	require.Len(s.t, s.proxies, n)
	require.Zero(s.t, s.plan.Status.StrandedReplicas)
	require.Equal(s.t, n, s.count(func(p *simProxy) bool {
		return p.ready() && p.Spec.Port == s.spec.Template.Spec.Port && maps.Equal(p.Metadata.Labels, s.spec.Template.Labels)
	}))
	status := s.plan.Status
	require.Equal(s.t, []int{n, n, n}, []int{status.Replicas, status.ReadyReplicas, status.UpdatedReplicas})
}

func (p *simProxy) retire() {
	p.Status.SetCondition(time.Time{}, v1.Condition{Type: v1.ConditionRetiring, Status: v1.ConditionTrue})
}

func (s *simulator) first() *simProxy { return s.proxies[s.names()[0]] }

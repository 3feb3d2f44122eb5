package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// listingLag is how long a member may be listed before its Pool is.
const listingLag = time.Minute

// group is the members of a Pool, or the proxies of a namespace that have no Pool.
type group struct {
	namespace, name string
	pool            *v1.Pool // nil if there is none, or it is missing
	proxies         []v1.Proxy
	ready           int
}

func (in Input) groups() []*group {
	var all []*group
	byName := map[[2]string]*group{}
	groupOf := func(namespace, name string) *group {
		key := [2]string{namespace, name}
		if byName[key] == nil {
			byName[key] = &group{namespace: namespace, name: name}
			all = append(all, byName[key])
		}
		return byName[key]
	}
	for i, p := range in.Pools {
		groupOf(p.Metadata.Namespace, p.Metadata.Name).pool = &in.Pools[i]
	}

	// A Proxy is large, and every process does this at intervals. Growing the slices would allocate five times as much.
	sizes := map[*group]int{}
	for _, p := range in.Proxies {
		sizes[groupOf(p.Metadata.Namespace, p.Metadata.Pool)]++
	}
	for g, size := range sizes {
		g.proxies = make([]v1.Proxy, 0, size)
	}

	for _, p := range in.Proxies {
		g := groupOf(p.Metadata.Namespace, p.Metadata.Pool)
		g.proxies = append(g.proxies, *p)
		if isReady(p) {
			g.ready++
		}
	}
	return all
}

func (in Input) fleetProblems() (problems []v1.FleetProblem) {
	banned := in.bannedProxies()
	for _, g := range in.groups() {
		var poolFaults []explain.Fault
		if g.pool != nil {
			poolFaults = slices.DeleteFunc(explain.PoolFaults(*g.pool, g.proxies, in.Now), g.isPastStall)
		}
		if !g.hasBannedMember(banned) {
			poolFaults = slices.DeleteFunc(poolFaults, isExitReuse)
		}
		found := slices.Concat(g.poolProblems(poolFaults), g.proxyProblems(poolFaults, in.Now))
		explained := slices.ContainsFunc(found, func(p v1.FleetProblem) bool { return p.Severity == v1.SeverityCritical })
		switch {
		case g.pool == nil:
			found = slices.Concat(found, g.certificateProblems(in.Now), g.missingPool(in))
		case g.isDown() && !explained:
			found = append(found, g.notReady(in.Now))
		}
		problems = append(problems, found...)
	}
	return append(problems, in.noExits()...)
}

// lacksExits reports whether the gateway needs proxies, and the fleet has none and wants none.
func (in Input) lacksExits() bool {
	hasProxies := slices.ContainsFunc(in.Proxies, func(p *v1.Proxy) bool { return p.Status.Phase != v1.PhaseDeleting })
	wantsProxies := slices.ContainsFunc(in.Pools, func(p v1.Pool) bool {
		return p.Spec.Size() > 0 && p.Status.Phase != v1.PoolDeleting
	})
	return in.NeedsProxies && !in.Stale && !hasProxies && !wantsProxies
}

// blameUnowned makes the problem of unowned instances critical while the gateway has no exit. noExits is silent then.
func (in Input) blameUnowned(problems []v1.FleetProblem) {
	for i, p := range problems {
		if p.Kind == v1.ProblemUnownedInstances && in.lacksExits() {
			problems[i].Severity = v1.SeverityCritical
			problems[i].Cause = explain.Sentences(p.Cause, "The fleet has no proxy, so the gateway has no exit.")
		}
	}
}

func (in Input) noExits() []v1.FleetProblem {
	// After the loss of a database, applying the Pool before its instances are adopted would create a second set.
	mayAdopt := len(in.Unowned) > 0 || Process{Problems: in.Known}.Has(v1.ProblemUnownedInstances)
	if !in.lacksExits() || mayAdopt {
		return nil
	}
	if in.AwaitsPoolFile && len(in.Pools) == 0 {
		return []v1.FleetProblem{{
			Severity: v1.SeverityWarning, Kind: v1.ProblemPoolStarting, Summary: "The fleet is starting, and has no Pool yet",
			Cause: "The folder's pool.yaml is applied once the worker is up.", Next: "Wait a few seconds.",
		}}
	}

	p := v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemNoExits, Summary: "The gateway has no exit",
		Cause: "The fleet has no Pool and no proxy, and the gateway has no list of other proxies.",
		Next:  `Create a Pool, as with "egressfleet apply -f pool.yaml".`,
	}
	for _, pool := range in.Pools {
		if pool.Status.Phase != v1.PoolDeleting {
			p.Cause = "Pool " + shortName(pool.Metadata) + " is scaled to 0, and there is no other proxy."
			p.Next = fmt.Sprintf(`Scale it up, as with "egressfleet scale %s --replicas 2".`, argument(pool.Metadata))
			break
		}
	}
	return []v1.FleetProblem{p}
}

// isDown reports whether the clients of the group get no proxy, although they should. The members tell, because the
// gateway chooses from the same listing.
func (g *group) isDown() bool {
	if g.pool != nil && (g.pool.Status.DesiredReplicas == 0 || g.pool.Status.Phase == v1.PoolDeleting) {
		return false
	}
	return g.ready == 0
}

// isPastStall reports whether f is a stall for a lack of members that the listing shows to be ready. The Pool notices
// that some seconds later.
func (g *group) isPastStall(f explain.Fault) bool {
	s := g.pool.Status
	hasFailingEntry := slices.ContainsFunc(s.Spread, func(entry v1.SpreadStatus) bool { return entry.Reason != "" })
	hasFilledUp := s.ReadyReplicas < s.DesiredReplicas && g.ready >= s.DesiredReplicas
	return f.Type == v1.ConditionStalled && hasFailingEntry && hasFilledUp
}

// isExitReuse reports whether f says that the cloud has given the Pool an address that it did not want. The Pool keeps
// that condition for as long as the member lives, which can be a week, but the address does harm only while it is
// banned.
func isExitReuse(f explain.Fault) bool { return f.Type == v1.ConditionExitsReused }

// bannedProxies returns the proxies, as namespace/name, whose exit some site bans now.
func (in Input) bannedProxies() map[string]bool {
	banned := map[string]bool{}
	for _, b := range in.Bans {
		if !b.Until.After(in.Now) {
			continue
		}
		for _, name := range b.Proxies {
			banned[name] = true
		}
	}
	return banned
}

// hasBannedMember asks about every ready member, because a Pool's status does not list those with a reused address.
func (g *group) hasBannedMember(banned map[string]bool) bool {
	return slices.ContainsFunc(g.proxies, func(p v1.Proxy) bool {
		return banned[p.Metadata.Namespace+"/"+p.Metadata.Name] && isReady(&p)
	})
}

// poolName returns "" for proxies without a Pool.
func (g *group) poolName() string {
	if g.name == "" {
		return ""
	}
	return g.namespace + "/" + g.name
}

func (g *group) metadata() v1.Metadata { return v1.Metadata{Namespace: g.namespace, Name: g.name} }

// shortName omits the default namespace.
func shortName(m v1.Metadata) string {
	if m.Namespace == "default" {
		return m.Name
	}
	return m.Namespace + "/" + m.Name
}

// argument returns m as the arguments of a command.
func argument(m v1.Metadata) string { return m.Name + explain.NamespaceFlag(m) }

func (g *group) poolProblems(faults []explain.Fault) (problems []v1.FleetProblem) {
	for _, f := range faults {
		p := v1.FleetProblem{
			Severity: v1.SeverityWarning, Kind: v1.ProblemPoolFailing, Pool: g.poolName(), Since: f.LastTransitionTime,
			Summary: "Pool " + shortName(g.metadata()) + " " + g.describe(f), Cause: f.Cause,
			Next: cmp.Or(f.Fix, fmt.Sprintf(`"egressfleet explain pool %s" has the details.`, argument(g.metadata()))),
		}
		switch f.Type {
		case v1.ConditionStalled, v1.ConditionSpreadDegraded, v1.ConditionMembersUnverified:
			p.Severity = criticalIf(g.isDown())
		case v1.ConditionCertificateExpiring:
			p.Kind = v1.ProblemCertificateExpiring
		case v1.ConditionExitsReused:
			p.Since = time.Time{} // the problem began with a ban, whose start is not recorded
		}
		p.Key = Key(p.Kind, p.Pool, f.Type)
		problems = append(problems, p)
	}
	return problems
}

// describe completes the sentence "Pool NAME …".
func (g *group) describe(f explain.Fault) string {
	desired := g.pool.Status.DesiredReplicas
	ready := fmt.Sprintf("%d of %d members ready", g.ready, desired)
	if g.ready > desired {
		ready = fmt.Sprintf("%s ready (%d wanted)", explain.Plural(g.ready, "member"), desired)
	}
	isFull := g.ready > 0 && g.ready >= desired
	if f.Type == v1.ConditionStalled && isFull {
		return "has " + ready + ", but cannot replace them"
	}
	return cmp.Or(map[string]string{
		v1.ConditionStalled:             "is stalled, with " + ready,
		v1.ConditionSpreadDegraded:      "cannot use part of its spread, and has " + ready,
		v1.ConditionMembersUnverified:   "cannot verify that its members work",
		v1.ConditionMembersStranded:     "cannot delete some of its members",
		v1.ConditionMaxAgeExceeded:      "is behind with its rotation",
		v1.ConditionCertificateExpiring: "needs a new certificate",
		v1.ConditionExitsReused:         "cannot get fresh exits",
		v1.ConditionExitsBanned:         "is refused by " + explain.Clean(g.pool.Status.BanningSite),
	}[f.Type], "has the condition "+f.Type)
}

// notReady describes a Pool that has no ready member and no fault, as while its first instances boot. A closed firewall
// looks the same until the Pool gives up on them, which takes a quarter of an hour, so the step names it already.
func (g *group) notReady(now time.Time) v1.FleetProblem {
	available, _ := g.pool.Status.Condition(v1.ConditionAvailable)
	p := v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemPoolFailing, Pool: g.poolName(),
		Summary: "Pool " + shortName(g.metadata()) + " has no ready member",
		Cause:   "Its members are being created.",
		Next:    fmt.Sprintf(`Wait a few minutes. "egressfleet get --pool %s" shows their progress.`, argument(g.metadata())),
	}
	if available.Status == v1.ConditionFalse {
		p.Since = available.LastTransitionTime
	}

	for _, m := range g.proxies {
		health, _ := m.Status.Condition(v1.ConditionHealthy)
		switch {
		case m.Status.Serving() && m.Status.Held:
			p.Cause = "Its member " + m.Metadata.Name + " is held out of use."
			p.Next = fmt.Sprintf(`End the hold with "egressfleet resume %s".`, argument(m.Metadata))
			return p
		case m.Status.Serving() && m.Status.AwaitingProbe:
			p.Cause = fmt.Sprintf("Its member %s was created %s ago, and has not passed a probe yet.%s", m.Metadata.Name,
				explain.Duration(now.Sub(m.Status.InstanceCreatedAt)), explain.Quoted("Last probe", health.Message))
			p.Next = fmt.Sprintf("A new VM needs a few minutes. After that, check that the firewall admits this machine "+
				"on port %d, and that the cloud-init starts a proxy there.", m.InstanceSpec().Port)
		}
	}

	if g.mayStillBoot(p.Since, now) {
		p.Severity = v1.SeverityWarning
		p.Kind = v1.ProblemPoolStarting
		p.Summary = "Pool " + shortName(g.metadata()) + " is starting, and has no ready member yet"
	}
	return p
}

// mayStillBoot allows the Pool its deadlines.firstHealthy. unavailableSince is zero until the Pool has noticed that it
// has no ready member.
func (g *group) mayStillBoot(unavailableSince, now time.Time) bool {
	since := unavailableSince
	if since.IsZero() && len(g.proxies) > 0 {
		since = g.proxies[0].Status.Since
	}
	deadline := g.pool.Spec.Template.Spec.Deadlines.FirstHealthy.Or(v1.DefaultFirstHealthy)
	return now.Sub(since) < deadline
}

// sharedFault is a fault that several proxies of a group have, with the details of the first.
type sharedFault struct {
	explain.Fault
	proxies []v1.Proxy
}

// proxyProblems returns one problem for each distinct fault. It leaves out those that the Pool has taken as its own.
func (g *group) proxyProblems(poolFaults []explain.Fault, now time.Time) (problems []v1.FleetProblem) {
	var shared []*sharedFault
	for _, p := range g.proxies {
		for _, f := range explain.ProxyFaults(p, now) {
			isCovered := slices.ContainsFunc(poolFaults, func(ofPool explain.Fault) bool { return covers(ofPool, f) })
			// A Pool's fault is about new instances, and does not say that an old one is still billed.
			if isCovered && !explain.CannotDeleteOldInstance(p.Status) {
				continue
			}
			i := slices.IndexFunc(shared, func(s *sharedFault) bool {
				return s.Type == f.Type && s.Reason == f.Reason && s.proxies[0].Spec.Provider == p.Spec.Provider
			})
			if i < 0 {
				i = len(shared)
				shared = append(shared, &sharedFault{Fault: f})
			}
			shared[i].proxies = append(shared[i].proxies, p)
		}
	}
	for _, s := range shared {
		problems = append(problems, g.proxyProblem(s, now))
	}
	return problems
}

func covers(ofPool, ofMember explain.Fault) bool {
	if ofMember.Type == v1.ConditionDeleting {
		return ofPool.Reason == v1.ReasonDeletesFailing
	}
	return ofMember.Type == v1.ConditionProvisioned && ofPool.Reason == ofMember.Reason
}

func (g *group) proxyProblem(s *sharedFault, now time.Time) v1.FleetProblem {
	first := s.proxies[0]
	n := len(s.proxies)
	p := v1.FleetProblem{
		Severity: criticalIf(g.isDown() && s.Type != v1.ConditionDeleting), Kind: v1.ProblemProxyFailing,
		Pool: g.poolName(), Provider: first.Spec.Provider, Since: s.LastTransitionTime, Cause: s.Cause,
		Next: cmp.Or(s.Fix, fmt.Sprintf(`"egressfleet explain %s" has the details.`, argument(first.Metadata))),
	}

	subject := fmt.Sprintf("%d proxies", n)
	if n == 1 {
		subject = "Proxy " + shortName(first.Metadata)
		p.Proxy = g.namespace + "/" + first.Metadata.Name
	} else {
		p.Cause += " They are " + listOf(s.proxies, func(p v1.Proxy) string { return shortName(p.Metadata) }) + "."
	}
	if g.name != "" {
		subject += " of pool " + shortName(g.metadata())
	}

	condition := s.Type
	switch s.Type {
	case v1.ConditionDeleting:
		p.Summary = subject + " cannot be deleted, and may still be billed"
	case v1.ConditionProvisioned:
		p.Summary = subject + s.describeProvisioning()
		if s.Reason == v1.ReasonInstanceNotRunning {
			// It has failed its probes until now. Under another key, that problem would count as resolved.
			condition = v1.ConditionHealthy
		}
		if !s.SuggestsRetry {
			p.Next = explain.Sentences(p.Next, retryStep(s.proxies))
		}
	case v1.ConditionOpenProxy:
		p.Summary = subject + agree(n, " is", " are") + " open to anyone"
		p.Severity = v1.SeverityCritical
	default:
		condition = v1.ConditionHealthy // also once its replacements have stopped
		p.Summary = subject + agree(n, " fails its", " fail their") + " probes"
		if s.Fix == "" {
			p.Next = g.unresponsiveFix(s, now)
		}
	}

	p.Key = Key(p.Kind, g.namespace, g.name, p.Provider, condition)
	return p
}

// describeProvisioning completes a sentence about the proxies, for a fault of the condition Provisioned.
func (s *sharedFault) describeProvisioning() string {
	first := s.proxies[0]
	n := len(s.proxies)
	switch {
	case s.Reason == v1.ReasonInstanceNotRunning:
		return agree(n, " has", " have") + " stopped working on " + first.Spec.Provider
	case explain.CannotDeleteOldInstance(first.Status), s.Reason == v1.ReasonStuckDeleting:
		return " cannot be replaced on " + first.Spec.Provider + ", because " +
			agree(n, "its instance cannot be deleted", "their instances cannot be deleted")
	case first.Status.Serving():
		return agree(n, " runs", " run") + ", but cannot be managed on " + first.Spec.Provider
	default:
		return " cannot be provisioned on " + first.Spec.Provider
	}
}

// retryStep returns "" unless a proxy is Blocked. A fix at the backend, such as a new permission, leaves it so for up
// to an hour.
func retryStep(proxies []v1.Proxy) string {
	blocked := slices.DeleteFunc(slices.Clone(proxies), func(p v1.Proxy) bool { return p.Status.Phase != v1.PhaseBlocked })
	if len(blocked) == 0 {
		return ""
	}
	return "If that is done and this stays, run " + explain.RetryCommand(blocked) + "."
}

// unresponsiveFix tells a hung proxy from a closed firewall, which a probe cannot: if another proxy of the provider
// responds, the way to it is open.
func (g *group) unresponsiveFix(s *sharedFault, now time.Time) string {
	first := s.proxies[0]
	replace := fmt.Sprintf(`"egressfleet replace %s"`, argument(first.Metadata))
	anotherResponds := slices.ContainsFunc(g.proxies, func(p v1.Proxy) bool {
		return p.Spec.Provider == first.Spec.Provider && isReady(&p)
	})
	if !anotherResponds {
		return fmt.Sprintf("None of these proxies on %s responds, so check that the firewall admits this machine "+
			"on port %d (see sourceRanges in the providers file), and that the cloud-init starts a proxy there. "+
			"If both are right, run %s.",
			first.Spec.Provider, first.InstanceSpec().Port, replace)
	}
	switch at := first.ReplaceAt(); {
	case at.IsZero():
		return "Run " + replace + ". With healthCheck.replaceAfter, that would happen by itself."
	case at.After(now):
		return fmt.Sprintf("Wait %s for the automatic replacement, or run %s.", explain.Duration(at.Sub(now)), replace)
	default:
		return "Wait for the automatic replacement, which is due, or run " + replace + "."
	}
}

// certificateProblems is for proxies that have no Pool to report their certificate.
func (g *group) certificateProblems(now time.Time) []v1.FleetProblem {
	expiring := slices.DeleteFunc(slices.Clone(g.proxies), func(p v1.Proxy) bool {
		return !p.Status.Serving() || certpin.Warning(p.Status.Certificate, now) == ""
	})
	if len(expiring) == 0 {
		return nil
	}
	first := slices.MinFunc(expiring, func(a, b v1.Proxy) int {
		return a.Status.Certificate.NotAfter.Compare(b.Status.Certificate.NotAfter)
	})
	names := listOf(expiring, func(p v1.Proxy) string { return shortName(p.Metadata) })
	p := Expiring(g.namespace+"/"+g.name, "The certificate of "+agree(len(expiring), "proxy ", "proxies ")+names,
		first.Status.Certificate.NotAfter, now,
		`Put a new one in the secret of spec.tls. In a fleet folder, "egressfleet certificate create" does that.`)
	p.Proxy = g.namespace + "/" + first.Metadata.Name
	return []v1.FleetProblem{p}
}

func (g *group) missingPool(in Input) []v1.FleetProblem {
	outlived := slices.ContainsFunc(g.proxies, func(p v1.Proxy) bool {
		return p.Status.Phase != v1.PhaseDeleting && in.Now.Sub(p.Status.Since) > listingLag
	})
	if g.name == "" || in.Stale || !outlived {
		return nil
	}
	return []v1.FleetProblem{{
		Severity: v1.SeverityWarning, Kind: v1.ProblemPoolFailing,
		Key:     Key(v1.ProblemPoolFailing, g.poolName(), "Missing"),
		Summary: "Pool " + shortName(g.metadata()) + " is missing, so nothing replaces its members",
		Cause:   "Its members exist, but its workflow does not, as after a terminate or an adoption.",
		Next:    `Apply the Pool again, as with "egressfleet apply -f pool.yaml". It takes its members back.`,
	}}
}

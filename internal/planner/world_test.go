package planner

import (
	"cmp"
	"time"

	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/outage"
)

// advance does what a member's workflow and its provider would do in one step.
func (s *simulator) advance(p *simProxy) {
	p.overdue = p.hung && p.deleting() && !s.now.Before(p.deleteDeadline())
	if p.hung {
		return
	}
	if p.deleting() && p.Status.Phase != v1.PhaseDeleting {
		s.takeDelete(p)
	}
	if !p.heldUntil.IsZero() && !s.now.Before(p.heldUntil) {
		p.Status.Held, p.heldUntil = false, time.Time{}
	}
	switch {
	case p.deleting():
		s.advanceDelete(p)
	case p.Status.ProviderID == "":
		s.advanceCreate(p)
	case p.Status.AwaitingProbe:
		s.report(p, s.rule(p))
	}
}

// takeDelete starts the deletion of a member, with a drain if it has served.
func (s *simulator) takeDelete(p *simProxy) {
	if p.served && p.Status.Serving() {
		p.goneAt = s.now.Add(p.Spec.DrainTimeout.Or(0))
		p.Status.DrainUntil = p.goneAt
	}
	p.Status.Phase = v1.PhaseDeleting
	p.Status.Since = s.now
}

// deleteDeadline returns when a member should have taken its delete or, if it has, be gone.
func (p *simProxy) deleteDeadline() time.Time {
	if p.Status.Phase != v1.PhaseDeleting {
		return p.toldAt.Add(maxDeleteDelay)
	}
	return cmp.Or(p.Status.DrainUntil, p.Status.Since).Add(v1.DefaultDelete)
}

func (s *simulator) refuse(p *simProxy, conditionType, reason string) {
	c := v1.Condition{Type: conditionType, Reason: reason, Message: "refused by " + p.Spec.Provider}
	p.Status.SetCondition(s.now, c)
}

func (s *simulator) advanceDelete(p *simProxy) {
	if m := s.state.Find(p.Metadata.Name); p.streams && m != nil && !m.Hurried {
		p.goneAt = p.Status.Since.Add(v1.MaxExtendedDrain)
		p.Status.DrainUntil = p.goneAt
	} else if p.streams {
		p.goneAt = s.now
	}
	switch provider := p.Spec.Provider; {
	case s.blocked[provider] != "":
		s.refuse(p, v1.ConditionDeleting, s.blocked[provider])
	case s.undeletable[provider] && p.Status.ProviderID != "":
		s.refuse(p, v1.ConditionDeleting, v1.ReasonPermanentError)
	case !s.now.Before(p.goneAt):
		delete(s.proxies, p.Metadata.Name)
	}
}

func (s *simulator) advanceCreate(p *simProxy) {
	switch provider, status := p.Spec.Provider, &p.Status; {
	case s.blocked[provider] != "":
		s.refuse(p, v1.ConditionProvisioned, s.blocked[provider])
	case s.outOfQuota(provider) && s.lateQuota:
		s.refuse(p, v1.ConditionProvisioned, v1.ReasonCreateFailed)
		status.Failure = &v1.Failure{Operation: v1.FailedCreate, Reason: v1.ReasonQuotaExceeded, Message: "no CPUs"}
	case s.outOfQuota(provider):
		s.refuse(p, v1.ConditionProvisioned, v1.ReasonQuotaExceeded)
	default:
		s.instances++
		status.Failure = nil
		status.Phase, status.ProviderID, status.Conditions, status.Healthy = v1.PhaseRunning, p.Metadata.Name, nil, nil
		status.IP, status.AwaitingProbe, status.Since, status.SpecHash = s.exit(s.instances), true, s.now, s.secret
		p.readyAt, p.crashed = s.now.Add(s.boot), false
	}
}

func (s *simulator) outOfQuota(provider string) bool {
	limit, limited := s.quota[provider]
	used := s.count(func(p *simProxy) bool { return p.Spec.Provider == provider && p.Status.ProviderID != "" })
	return limited && used >= limit
}

// preempt takes a member's instance away. The member creates another.
func (p *simProxy) preempt() {
	if !p.deleting() {
		p.Status = v1.ProxyStatus{Phase: v1.PhasePending, Held: p.Status.Held, Replacements: p.Status.Replacements}
		if p.served {
			p.Status.Replacements++
		}
	}
}

// lose makes a provider's API and all of its proxies unreachable, or brings them back.
func (s *simulator) lose(provider string, lost bool) {
	if s.blocked[provider], s.dead[provider] = "", lost; lost {
		s.blocked[provider] = v1.ReasonTransientError
	}
}

// contact returns how p reacts to a connection.
func (s *simulator) contact(p *simProxy) outage.Contact {
	broken := p.Spec.Port == brokenPort || p.Spec.Placement.Image == brokenImage || p.Status.SpecHash == brokenSecret
	died := p.Spec.Port == dyingPort && s.now.Sub(p.readyAt) >= diesAfter
	switch {
	case s.offline || s.dead[p.Spec.Provider] || s.now.Before(p.readyAt):
		return outage.NoReply
	case broken || died || p.crashed:
		return outage.Refused
	default:
		return outage.Responded
	}
}

// reach returns how far the workers see while the target is silent: as far as any proxy replies.
func (s *simulator) reach() outage.Distance {
	if s.count(func(p *simProxy) bool { return p.Status.Serving() && s.contact(p) != outage.NoReply }) > 0 {
		return outage.Public
	}
	return outage.Nowhere
}

func (s *simulator) lacksTarget(p *simProxy) bool {
	return s.targetDown || p.Spec.HealthCheck.Target == mistypedTarget
}

// verdict is the result of probing p now. Without a target, it is the real prober's decision.
func (s *simulator) verdict(p *simProxy) probe.Verdict {
	contact := s.contact(p)
	if !s.lacksTarget(p) {
		if contact == outage.Responded {
			return probe.Verdict{Reason: v1.ReasonHealthy}
		}
		return probe.Verdict{Reason: v1.ReasonUnreachable}
	}
	switch outage.Decide(outage.Evidence{Contact: contact, Proxy: outage.Public, Reached: s.reach()}) {
	case outage.Down:
		return probe.Verdict{Reason: v1.ReasonUnreachable}
	case outage.Responding:
		return probe.Verdict{Reason: v1.ReasonInconclusive, Responding: true}
	default:
		return probe.Verdict{Reason: v1.ReasonInconclusive}
	}
}

// rule probes p with the real thresholds.
func (s *simulator) rule(p *simProxy) probe.RoundResult {
	before := probe.HealthUnknown
	if healthy := p.Status.Healthy; healthy != nil {
		before = map[bool]probe.Health{true: probe.HealthHealthy, false: probe.HealthUnhealthy}[*healthy]
	}
	v := s.verdict(p)
	round, _ := probe.Judge(before, []probe.Verdict{v, v, v}, probe.DefaultThresholds())
	round.TargetDown = s.lacksTarget(p)
	return round
}

// report updates a member's status with a round's result. A failure does not end the wait for a first probe.
func (s *simulator) report(p *simProxy, round probe.RoundResult) {
	reason := round.Verdict.Reason
	healthy := round.Health == probe.HealthHealthy
	if healthrule.Undecided(round) {
		reason, healthy = healthrule.UsableUnverified(p.Proxy, round.Verdict)
		if !healthy {
			return
		}
	}
	if p.hung || !healthy && p.Status.AwaitingProbe {
		return
	}
	c := v1.Condition{Type: v1.ConditionHealthy, Status: v1.ConditionTrue, Reason: reason}
	if !healthy {
		c.Status = v1.ConditionFalse
	}
	p.Status.AwaitingProbe = false
	p.Status.Healthy = &healthy
	p.Status.SetCondition(s.now, c)
}

// healthRound makes the decisions of a real round: the thresholds, the replacement rule and the breaker.
func (s *simulator) healthRound() {
	tallies := map[string]probe.Tally{}
	var overdue []*simProxy
	for _, p := range s.proxies {
		if !p.Status.Serving() {
			continue
		}
		round := s.rule(p)
		tally := tallies[p.Spec.Provider]
		tally.Add(round)
		tallies[p.Spec.Provider] = tally
		if _, due := healthrule.OverdueSince(p.Proxy, round, s.now); due && healthrule.Replaceable(p.Proxy) {
			overdue = append(overdue, p)
		}
		s.report(p, round)
	}
	for _, p := range overdue {
		if !tallies[p.Spec.Provider].BreakerOpen() {
			p.retire()
		}
	}
}

func (p *simProxy) passedFirstProbe() bool { return p.Status.Serving() && !p.Status.AwaitingProbe }

// list updates what the gateways know. They learn of no new member while Visibility is down.
func (s *simulator) list() {
	for _, p := range s.proxies {
		if !p.listed {
			p.listedAt = s.now
		}
		p.listed = p.usable() && (p.listed || !s.listingDown)
		p.served = p.served || p.listed || p.passedFirstProbe() && !p.usable()
		switch {
		case p.usable() || p.Status.Held:
			p.downAt = time.Time{}
		case p.served && p.downAt.IsZero():
			p.downAt = s.now
		}
	}
}

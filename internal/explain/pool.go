package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// OfPool explains p. The members may be missing or out of date.
func OfPool(p v1.Pool, members []v1.Proxy, now time.Time) Explanation {
	x := newPoolExplainer(p, members, now)
	e := Explanation{Now: nonEmpty(x.phase(), x.counts(), x.spec()), Why: []string{}}
	var next []string
	for _, c := range x.conditions() {
		text, known := lookupPoolReason(c.Type, c.Reason)
		if !known {
			text = reasonText{why: "This CLI does not know the reason and may be older than the workers", quoteMessage: true}
		}
		why := fmt.Sprintf("%s (%s%s).", text.why, c.Reason, x.clock.since(c))
		stuck := c.Type == v1.ConditionDeleting && x.deletionIsStuck()
		if text.quoteMessage || stuck {
			why += Quoted("Details", c.Message)
		}
		e.Why, next = append(e.Why, why), append(next, x.withName(x.advice(c, text.help)))
	}
	if p.Status.Phase == "" || p.Status.ObservedGeneration == 0 {
		next = append(next, nextActionByPhase()[""])
	}
	e.Next = nonEmpty(slices.Concat(next, x.retries(), []string{x.exampleMember(), x.rotation(), x.idle()})...)
	return e
}

// poolExplainer builds the sentences about a Pool. Its methods return "" if they do not apply.
type poolExplainer struct {
	v1.Pool
	members []v1.Proxy
	clock   explainer // formats times
	// showsListedCount is set for "status", which counts the ready members itself and does not show the Pool's count.
	showsListedCount bool
}

func newPoolExplainer(p v1.Pool, members []v1.Proxy, now time.Time) poolExplainer {
	p.Status.Conditions = slices.Clone(p.Status.Conditions)
	for i, c := range p.Status.Conditions {
		p.Status.Conditions[i] = summary.PoolCause(p.Status, c)
	}
	return poolExplainer{Pool: p, members: members, clock: explainer{now: now}}
}

func (x poolExplainer) phase() string {
	name := "Pool " + x.Metadata.Namespace + "/" + x.Metadata.Name
	meaning, known := map[v1.PoolPhase]string{
		v1.PoolProgressing: "a requested change is under way",
		v1.PoolReady:       "enough of its members are ready",
		v1.PoolDegraded:    "members that were ready no longer are",
		v1.PoolStalled:     "it cannot get the members that it needs",
		v1.PoolIdle:        "it has shrunk until the next request",
		v1.PoolDeleting:    "its members are being deleted",
	}[x.Status.Phase]
	if x.Status.Phase == v1.PoolDegraded && x.reason(v1.ConditionAvailable) == v1.ReasonNoneVerified {
		meaning = "the probes verify none of its members"
	}
	if !known {
		meaning = "this CLI does not know the phase and may be older than the workers"
	}
	return fmt.Sprintf("%s is %s: %s.", name, x.Status.Phase, meaning)
}

func (x poolExplainer) counts() string {
	if x.deleting() {
		return "It has " + Plural(x.Status.Replicas+x.Status.DeletingReplicas, "member") + " left."
	}
	return "Members: " + summary.PoolProgress(x.Pool) + "."
}

func (x poolExplainer) spec() string {
	return unobservedSpec(x.Metadata.Generation, x.Status.ObservedGeneration)
}

// conditions returns the conditions worth explaining, the most urgent first.
func (x poolExplainer) conditions() (all []v1.Condition) {
	if c, ok := x.Status.Condition(v1.ConditionDeleting); ok {
		return []v1.Condition{c}
	}
	stalled, isStalled := x.Status.Condition(v1.ConditionStalled)
	for _, kind := range []string{
		v1.ConditionStalled, v1.ConditionMembersUnverified, v1.ConditionExitsBanned, v1.ConditionSpreadDegraded,
		v1.ConditionMembersStranded, v1.ConditionMaxAgeExceeded, v1.ConditionCertificateExpiring, v1.ConditionIdle,
		v1.ConditionAvailable, v1.ConditionProgressing, v1.ConditionExitsReused,
	} {
		c, ok := x.Status.Condition(kind)
		repeated := isStalled && kind == v1.ConditionSpreadDegraded && c.Reason == stalled.Reason
		if ok && !repeated {
			all = append(all, c)
		}
	}
	return all
}

// withName adds the Pool's name and namespace to the placeholders of a suggested command.
func (x poolExplainer) withName(help string) string {
	flag := NamespaceFlag(x.Metadata)
	return strings.NewReplacer("POOL", x.Metadata.Name+flag, "MEMBER", "MEMBER"+flag).Replace(help)
}

// NamespaceFlag returns what a command needs after the name of m.
func NamespaceFlag(m v1.Metadata) string {
	if m.Namespace == "default" {
		return ""
	}
	return " -n " + m.Namespace
}

func (x poolExplainer) has(kind string) bool {
	_, ok := x.Status.Condition(kind)
	return ok
}

// reason returns "" if the condition is absent.
func (x poolExplainer) reason(kind string) string {
	c, _ := x.Status.Condition(kind)
	return c.Reason
}

func (x poolExplainer) deleting() bool { return x.Status.Phase == v1.PoolDeleting }

// canReplace reports whether the Pool has members to replace, and nothing that prevents it.
func (x poolExplainer) canReplace() bool {
	prevented := x.has(v1.ConditionStalled) || x.has(v1.ConditionMembersUnverified) || x.deleting()
	return x.Status.DesiredReplicas > 0 && !prevented
}

// canCreate reports whether the Pool would create a member on an entry whose backoff has ended.
func (x poolExplainer) canCreate() bool {
	switch x.reason(v1.ConditionStalled) {
	case v1.ReasonCreateLimitReached, v1.ReasonSecretUnreadable, v1.ReasonWaitingForDeletes, v1.ReasonWaitingForHolds:
		return false
	default:
		return x.Status.DesiredReplicas > 0 && !x.deleting()
	}
}

func (x poolExplainer) limits() (surge, unavailable int) {
	return x.Spec.Rollout.Limits(x.Status.DesiredReplicas)
}

// surgeCanGrow reports whether a higher maxSurge has any effect: the replicas limit it.
func (x poolExplainer) surgeCanGrow() bool {
	surge, _ := x.limits()
	return surge < x.Status.DesiredReplicas
}

// longBackoff is the wait from which it is worth mentioning how to end it.
const longBackoff = 5 * time.Minute

// retries tells when each failing entry may be tried again. The trial also needs room, and a member
// to replace.
func (x poolExplainer) retries() (all []string) {
	if !x.canCreate() {
		return nil
	}
	var waitingLong []v1.SpreadStatus
	for _, s := range x.Status.Spread {
		place := strings.Join(nonEmpty(s.Provider, cmp.Or(s.Placement.Zone, s.Placement.Region)), " ")
		switch {
		case s.Reason == "":
		case x.surgeIsStuckOn(s):
			all = append(all, "It tries no new member on "+place+" while members that cannot be deleted there use up the surge.")
		case s.RetryAt.After(x.clock.now):
			all = append(all, "It tries one new member on "+place+x.clock.due(s.RetryAt)+", at the earliest.")
			if s.RetryAt.Sub(x.clock.now) > longBackoff {
				waitingLong = append(waitingLong, s)
			}
		}
	}
	return append(all, x.endOfWait(waitingLong))
}

// endOfWait says how to end the wait of some failing entries. A member that comes up on one of them does that too.
func (x poolExplainer) endOfWait(entries []v1.SpreadStatus) string {
	failing := slices.DeleteFunc(slices.Clone(x.members), func(m v1.Proxy) bool {
		isOnEntry := slices.ContainsFunc(entries, func(s v1.SpreadStatus) bool { return isOn(m, s) })
		return !isOnEntry || !isUnready(m) || m.Status.Serving()
	})
	switch {
	case len(failing) > 0:
		return "Once the cause is fixed, " + RetryCommand(failing) + " ends the wait."
	case len(entries) > 0 && x.Status.ReadyReplicas == 0: // so it replaces no member that works
		return x.withName(`Once the cause is fixed, "egressfleet rotate POOL" ends the wait.`)
	default:
		return ""
	}
}

// maxRetried keeps a suggested command readable. The next one names the proxies that are left.
const maxRetried = 10

// RetryCommand returns the quoted command that retries some proxies of one namespace.
func RetryCommand(proxies []v1.Proxy) string {
	var names []string
	for _, p := range proxies[:min(len(proxies), maxRetried)] {
		names = append(names, p.Metadata.Name)
	}
	return `"egressfleet retry ` + strings.Join(names, " ") + NamespaceFlag(proxies[0].Metadata) + `"`
}

// rotation gives the time of the next rotation only while nothing else takes the surge. The Pool cannot
// tell how long a create or a delete will take.
func (x poolExplainer) rotation() string {
	if x.Status.NextRotationAt.IsZero() || !x.canReplace() || x.has(v1.ConditionMaxAgeExceeded) {
		return ""
	}
	replacing := x.has(v1.ConditionProgressing) && x.reason(v1.ConditionProgressing) != v1.ReasonComplete
	if replacing || x.Status.DeletingReplicas > 0 {
		return "A member that is due for its age has to wait if the creates and deletes under way use up spec.rollout."
	}
	return "The next member is due for its age" + x.clock.due(x.Status.NextRotationAt) + "."
}

func (x poolExplainer) idle() string {
	if x.Spec.Idle.After == "" || x.Spec.Idle.Replicas >= x.Spec.Size() || x.Asleep() || x.deleting() {
		return ""
	}
	return fmt.Sprintf("It shrinks to %s after %s without use.", Plural(x.Spec.Idle.Replicas, "member"), x.Spec.Idle.After)
}

package explain

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// advice adapts the general help for a condition to the Pool's state. It must not promise what the
// Pool cannot do in that state, nor suggest a change that would have no effect.
func (x poolExplainer) advice(c v1.Condition, help string) string {
	switch c.Type {
	case v1.ConditionDeleting:
		return x.deletionAdvice()
	case v1.ConditionStalled:
		return Sentences(x.fix(c, help), x.service(c))
	case v1.ConditionSpreadDegraded:
		return Sentences(x.fix(c, help), x.failover())
	case v1.ConditionMaxAgeExceeded:
		if c.Reason == v1.ReasonWaitingForResponses {
			return help
		}
		return x.rotationAdvice()
	case v1.ConditionAvailable:
		return x.routine(c.Reason, help)
	case v1.ConditionProgressing:
		return Sentences(x.routine(c.Reason, help), x.extendedDrain())
	case v1.ConditionExitsReused:
		return Sentences(help, onlyIf(c.Reason == v1.ReasonRetriesExhausted && x.canReplace(),
			`A later "egressfleet rotate POOL" may get other addresses.`))
	default:
		return help
	}
}

// Sentences joins the sentences that are not empty.
func Sentences(all ...string) string { return strings.Join(nonEmpty(all...), " ") }

func onlyIf(applies bool, text string) string {
	if !applies {
		return ""
	}
	return text
}

const newCertificate = `In a fleet folder, "egressfleet certificate create" writes a new one.`

// fix returns the remedy for a reason of Stalled or SpreadDegraded.
func (x poolExplainer) fix(c v1.Condition, help string) string {
	noneReady := x.noneReady()
	const ownSide = "the health target, the workers' network and the firewall's sourceRanges"
	switch c.Reason {
	case v1.ReasonMembersNotReady:
		if strings.Contains(c.Message, v1.ReasonInconclusive) {
			return "The probes are inconclusive, so the template may be fine. " +
				"Check that the health target is up, and that the workers can reach it."
		}
		return Sentences(help, onlyIf(noneReady, "Also check "+ownSide+"."))
	case v1.ReasonMembersUnhealthy:
		return Sentences(onlyIf(noneReady, "The provider may not be at fault: first check "+ownSide+"."), help)
	case v1.ReasonMembersUnstable:
		return Sentences(help, onlyIf(x.Spec.Rollout.MinReady.Or(0) == 0,
			"Set spec.rollout.minReady, so that such members do not replace working ones."))
	case v1.ReasonSecretUnreadable:
		if strings.Contains(c.Message, plaintext.Expired) {
			return newCertificate
		}
		if hasTwoLogins(c) {
			return "Copy the login into the cloud-init, or undo the edit. " +
				"In a fleet folder, they are secrets/proxy/login and secrets/proxy/cloud-init."
		}
		return help
	case v1.ReasonPermanentError:
		if hasLostMarks(c) {
			return "An instance has lost the labels or tags that mark it as this fleet's, and is still billed. " +
				"Delete it at the provider, or put its marks back."
		}
		return help
	case v1.ReasonQuotaExceeded:
		return Sentences(help, onlyIf(c.Type == v1.ConditionStalled, x.quotaForReplacement()))
	case v1.ReasonMaxInstancesReached:
		return Sentences(help, onlyIf(c.Type == v1.ConditionStalled, Sentences(x.quotaForReplacement(), x.firstRoom())))
	case v1.ReasonWaitingForDeletes:
		strandedSaysHow := x.reason(v1.ConditionMembersStranded) == v1.ReasonDeletesFailing
		return Sentences(help, onlyIf(x.surgeCanGrow(), "A higher maxSurge also makes room."),
			onlyIf(!strandedSaysHow, skipMemberCleanup))
	default:
		return help
	}
}

// hasTwoLogins recognises the error of userdata.CheckLogin, of which a Pool stores only the text.
func hasTwoLogins(c v1.Condition) bool {
	return strings.Contains(c.Message, plaintext.OtherLogin)
}

// quotaForReplacement gives the ways to replace members without spare quota. They do not help a
// Pool that only grows.
func (x poolExplainer) quotaForReplacement() string {
	dead, hasDead := x.findMember(func(m v1.Proxy) bool { return isDown(m) && x.entryFails(m) })
	replacing := hasDead || x.isRolling()
	if _, unavailable := x.limits(); unavailable > 0 || !replacing {
		return ""
	}
	text := "A member keeps its quota until its replacement is ready; to delete it first, " +
		"set spec.rollout to {maxSurge: 0, maxUnavailable: 1}."
	if !hasDead {
		return text
	}
	return text + " " + memberCommand(`"egressfleet delete %s%s"`, dead) + " frees the quota of a member that is down."
}

func (x poolExplainer) isRolling() bool {
	progress := x.reason(v1.ConditionProgressing)
	return progress == v1.ReasonRollingOut || progress == v1.ReasonRotating
}

// firstRoom completes quotaForReplacement. A Pool gives up no ready member while its creates fail, whatever its
// maxUnavailable, and takes an hour to forget a failure. Unlike a quota, a ceiling is sure to have room after a delete.
//
// A Pool that is short of members is not told to give up another. It may just have followed this advice, which would
// then name each member in turn, down to the last one.
func (x poolExplainer) firstRoom() string {
	_, hasDead := x.findMember(func(m v1.Proxy) bool { return isDown(m) && x.entryFails(m) })
	oldest, found := v1.Proxy{}, false
	for _, m := range x.members {
		isOlder := !found || m.Metadata.CreatedAt.Before(oldest.Metadata.CreatedAt)
		if m.Status.Serving() && x.entryFails(m) && isOlder {
			oldest, found = m, true
		}
	}
	isShort := x.countMembers(func(m v1.Proxy) bool { return m.Status.Serving() }) < x.Status.DesiredReplicas
	if hasDead || isShort || !found || !x.isRolling() {
		return ""
	}
	return "With maxSurge: 0, a stalled pool still needs room for its first new member, which " +
		memberCommand(`"egressfleet delete %s%s"`, oldest) + " makes."
}

// noneReady reports whether the Pool wants members, and neither its own count nor the listing has a ready one.
//
// The Pool's count follows the listing by some seconds. "explain" prints the one beside the advice and "status" the
// other, so neither noneReady nor someReady holds while they differ.
func (x poolExplainer) noneReady() bool {
	return x.Status.DesiredReplicas > 0 && x.Status.ReadyReplicas == 0 && !x.listsReadyMember()
}

// someReady trusts the Pool's count alone if members are missing from the listing, and only that count is shown.
func (x poolExplainer) someReady() bool {
	trustsPool := len(x.members) < x.Status.Replicas && !x.showsListedCount
	if !trustsPool && !x.listsReadyMember() {
		return false
	}
	return x.Status.ReadyReplicas > 0
}

func (x poolExplainer) listsReadyMember() bool {
	return slices.ContainsFunc(x.members, func(m v1.Proxy) bool {
		_, isReady := v1.EndpointOf(m)
		return isReady
	})
}

// service tells what the clients of a stalled Pool get.
func (x poolExplainer) service(stalled v1.Condition) string {
	lacksLogin := stalled.Reason == v1.ReasonSecretUnreadable && strings.Contains(stalled.Message, plaintext.LoginField)
	switch {
	case x.noneReady():
		return "No member is ready, so its clients get no proxy."
	case !x.someReady():
		return ""
	case lacksLogin && !hasTwoLogins(stalled):
		return "A gateway that lacks this login too cannot use the members."
	default:
		return "Ready members keep serving."
	}
}

// failover tells whether the other entries make up for the failing ones.
func (x poolExplainer) failover() string {
	if x.has(v1.ConditionStalled) && x.reason(v1.ConditionStalled) != v1.ReasonVisibilityUnavailable {
		return ""
	}
	room := 0
	for _, e := range x.Spec.Entries() {
		i := slices.IndexFunc(x.Status.Spread, func(s v1.SpreadStatus) bool {
			return s.Reason != "" && s.Provider == e.Provider && s.Placement == e.Placement
		})
		if i >= 0 {
			room += x.Status.Spread[i].ReadyReplicas
		} else {
			room += cmp.Or(e.Max, v1.MaxReplicas)
		}
	}
	if room < x.Status.DesiredReplicas {
		return "The other entries cannot fill in, because they fail too or their max is too low."
	}
	return "The other entries fill in, and members move back once it recovers."
}

// routine describes the normal work of a Pool, as far as it can do that work.
func (x poolExplainer) routine(reason, help string) string {
	switch reason {
	case v1.ReasonEnoughReady:
		check := x.Spec.Template.MemberSpec(v1.SpreadEntry{}).HealthCheck
		if check.Disabled || check.ReplaceAfter.Or(0) == 0 {
			help = "It replaces members that are banned or deleted. " +
				"Replacing unhealthy ones needs a health check with replaceAfter."
		}
		// The message of ExitsBanned says whether banned members are replaced.
		return onlyIf(x.canReplace() && !x.has(v1.ConditionExitsBanned), help)
	case v1.ReasonComplete:
		return onlyIf(x.canReplace() && !x.has(v1.ConditionSpreadDegraded), help) // or it would read as the remedy
	case v1.ReasonScaling:
		minReady := x.Spec.Rollout.MinReady
		return onlyIf(!x.has(v1.ConditionStalled), Sentences(help,
			onlyIf(minReady.Or(0) > 0, "The change is complete once they have stayed ready for "+string(minReady)+".")))
	case v1.ReasonRollingOut:
		minReady := x.Spec.Rollout.MinReady
		return onlyIf(x.canReplace(), Sentences(help,
			onlyIf(minReady.Or(0) > 0, "A new member replaces one once it has stayed ready for "+string(minReady)+"."),
			onlyIf(x.surgeCanGrow(), "A higher maxSurge makes the rollout faster.")))
	default:
		return help
	}
}

// extendedDrain names a member that can delay other replacements.
func (x poolExplainer) extendedDrain() string {
	for _, m := range x.members {
		if m.DrainExtended() {
			return "Member " + m.Metadata.Name + " keeps its place while a response flows through it, for up to an hour."
		}
	}
	return ""
}

func (x poolExplainer) rotationAdvice() string {
	if x.has(v1.ConditionStalled) {
		return "Rotation continues once the pool is no longer stalled."
	}
	drains := x.Spec.Template.MemberSpec(v1.SpreadEntry{}).DrainTimeout.Or(0) > 0
	return "If rotation is too slow, " + strings.Join(nonEmpty(
		"raise spec.rotation.maxAge",
		onlyIf(x.surgeCanGrow(), "raise spec.rollout.maxSurge"),
		onlyIf(drains, "lower the template's drainTimeout"),
		onlyIf(x.Spec.Rollout.MinReady.Or(0) > 0, "lower spec.rollout.minReady"),
	), ", or ") + "."
}

// deletionIsStuck also reads the Pool's status, because the members may be missing.
func (x poolExplainer) deletionIsStuck() bool {
	c, _ := x.Status.Condition(v1.ConditionDeleting)
	return x.countMembers(isUndeletable) > 0 || strings.Contains(c.Message, plaintext.Undeletable) ||
		x.reason(v1.ConditionMembersStranded) == v1.ReasonDeletesFailing
}

// deletionAdvice suggests --skip-cleanup for the whole Pool only if every member is stuck, because
// it would also abandon the instances on providers that work.
func (x poolExplainer) deletionAdvice() string {
	stuck := x.countMembers(isUndeletable)
	draining := x.countMembers(func(m v1.Proxy) bool { return m.Status.Draining() }) > 0
	switch {
	case stuck > 0 && stuck >= x.Status.Replicas+x.Status.DeletingReplicas:
		return deletesAreRetried + " Only if the backend is gone for good, " +
			`"egressfleet delete pool POOL --skip-cleanup --reason WHY" removes the pool anyway.`
	case x.deletionIsStuck():
		return deletesAreRetried + " " + skipMemberCleanup
	case draining || len(x.members) == 0:
		return "The pool is removed once its members have drained and are gone; " +
			`"egressfleet delete pool POOL --force" ends the drains.`
	default:
		return "The pool is removed once its members are gone."
	}
}

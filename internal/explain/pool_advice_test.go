package explain_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// scene is a Pool with its members. It starts with four ready members on gcp and rack.
type scene struct {
	v1.Pool
	members []v1.Proxy
}

type change func(*scene)

func nextSteps(changes ...change) string {
	s := scene{Pool: v1.Pool{
		Metadata: v1.Metadata{Namespace: "crawl", Name: "shop", Generation: 1},
		Spec:     v1.PoolSpec{Replicas: new(4), Spread: []v1.SpreadEntry{{Provider: "gcp"}, {Provider: "rack"}}},
		Status: v1.PoolStatus{
			Phase: v1.PoolReady, ObservedGeneration: 1, DesiredReplicas: 4, Replicas: 4, ReadyReplicas: 4,
			NextRotationAt: noon.Add(time.Minute), Spread: []v1.SpreadStatus{{Provider: "gcp"}, {Provider: "rack"}},
		},
	}}
	for _, apply := range changes {
		apply(&s)
	}
	return strings.Join(explain.OfPool(s.Pool, s.members, noon).Next, "\n")
}

func having(kind, reason string, message ...string) change {
	return func(s *scene) {
		s.Status.Conditions = append(s.Status.Conditions,
			v1.Condition{Type: kind, Status: v1.ConditionTrue, Reason: reason, Message: strings.Join(message, "")})
		if kind == v1.ConditionDeleting {
			s.Status.Phase = v1.PoolDeleting
		}
	}
}

func stalledBy(reason string, message ...string) change {
	return having(v1.ConditionStalled, reason, message...)
}

func gcpFails(reason string) change {
	return func(s *scene) {
		s.Status.Spread[0].Reason, s.Status.Spread[0].RetryAt = reason, noon.Add(time.Hour)
		having(v1.ConditionSpreadDegraded, reason)(s)
	}
}

func member(name, provider, kind, reason string, edits ...func(*v1.Proxy)) change {
	return func(s *scene) {
		m := typicalProxy(kind, reason)
		m.Metadata.Namespace, m.Metadata.Name, m.Spec.Provider = "crawl", name, provider
		m.Spec.Placement, m.Status.ProviderID = v1.Placement{}, "instance-"+name
		for _, edit := range edits {
			edit(&m)
		}
		s.members = append(s.members, m)
	}
}

func noneReady(s *scene) { s.Status.ReadyReplicas = 0 }

type adviceCase struct {
	changes    []change
	want, omit string // regular expressions
}

func checkAdvice(t *testing.T, cases map[string]adviceCase) {
	t.Helper()
	for name, c := range cases {
		next := nextSteps(c.changes...)
		assert.Regexp(t, c.want, next, name)
		if c.omit != "" {
			assert.NotRegexp(t, c.omit, next, name)
		}
	}
}

func TestOfPool_PromisesOnlyWhatThePoolCanDo(t *testing.T) {
	t.Parallel()
	available := having(v1.ConditionAvailable, v1.ReasonEnoughReady)
	complete := having(v1.ConditionProgressing, v1.ReasonComplete)
	quota := gcpFails(v1.ReasonQuotaExceeded)
	checkAdvice(t, map[string]adviceCase{
		"healthy": {[]change{available, complete}, `(?s)replaces members that fail.*rotate shop.*for its age`, ""},
		"stalled": {
			[]change{available, complete, quota, stalledBy(v1.ReasonSecretUnreadable)},
			"keep serving", "It replaces|rotate|for its age|tries one|entries fill in",
		},
		"stalled without the login": {
			[]change{available, stalledBy(v1.ReasonSecretUnreadable, `spec.template.spec.authRef "proxy", key "login"`)},
			"cannot use the members", "keep serving",
		},
		"a quiet pool": {[]change{available, complete}, "is due for its age in 60 seconds", "has to wait"},
		"a replacement is under way": {
			[]change{available, having(v1.ConditionProgressing, v1.ReasonRotating)}, "has to wait", "60 seconds",
		},
		"a member is being deleted": {
			[]change{available, complete, func(s *scene) { s.Status.DeletingReplicas = 1 }}, "has to wait", "60 seconds",
		},
		"no member is verified": {
			[]change{complete, having(v1.ConditionMembersUnverified, v1.ReasonProbeTargetDown)},
			"health target.*No ready member is replaced", "for its age|every member now",
		},
		"stalled rollout": {
			[]change{having(v1.ConditionProgressing, v1.ReasonRollingOut), stalledBy(v1.ReasonCreateLimitReached)},
			"a fifth", "faster",
		},
		"stalled with reused exits": {
			[]change{having(v1.ConditionExitsReused, v1.ReasonRetriesExhausted), stalledBy(v1.ReasonSecretUnreadable)},
			"Add another region", "rotate",
		},
		"refused crawl": {
			[]change{available, having(v1.ConditionExitsBanned, v1.ReasonSiteRefusesCrawl)}, "Slow the crawl", "It replaces",
		},
		"none ready": {[]change{noneReady, stalledBy(v1.ReasonMembersNotReady)}, "No member is ready", "keep serving"},
		"others fill in": {
			[]change{available, complete, quota}, `(?s)The other entries fill in.*tries one new member on gcp`, "rotate",
		},
		"a member waits for quota": {
			[]change{
				quota, member("a", "gcp", v1.ConditionProvisioned, v1.ReasonQuotaExceeded),
				member("b", "rack", v1.ConditionProvisioned, v1.ReasonQuotaExceeded),
			},
			`"egressfleet retry a -n crawl" ends the wait`, "rotate",
		},
		"no member works or can be retried": {[]change{quota, noneReady}, `rotate shop -n crawl" ends the wait`, ""},
		"others at their max": {
			[]change{quota, func(s *scene) { s.Spec.Spread[1].Max = 3 }}, "cannot fill in", "entries fill in",
		},
		"others fail too": {
			[]change{quota, func(s *scene) { s.Status.Spread[1].Reason = v1.ReasonTransientError }},
			"cannot fill in", "entries fill in",
		},
		"undeletable members use up the entry's surge": {
			[]change{quota, member("stuck", "gcp", v1.ConditionDeleting, v1.ReasonTransientError)},
			"tries no new member on gcp", "tries one|ends the wait",
		},
		"undeletable members elsewhere": {
			[]change{quota, member("stuck", "rack", v1.ConditionDeleting, v1.ReasonTransientError)}, "tries one", "",
		},
		"no members wanted": {
			[]change{available, complete, quota, func(s *scene) { s.Status.DesiredReplicas = 0 }},
			"", "It replaces|rotate|tries one",
		},
		"replaceAfter off": {
			[]change{available, func(s *scene) { s.Spec.Template.Spec.HealthCheck.ReplaceAfter = "0s" }},
			"replaceAfter", "that fail,",
		},
		"idle size is not smaller": {
			[]change{func(s *scene) { s.Spec.Idle = v1.Idle{After: "1h", Replicas: 4} }}, "", "shrinks",
		},
	})
}

func TestOfPool_SuggestsFixesThatCanWork(t *testing.T) {
	t.Parallel()
	behind := having(v1.ConditionMaxAgeExceeded, v1.ReasonRotationBehind)
	rolling := having(v1.ConditionProgressing, v1.ReasonRollingOut)
	minReady := func(s *scene) { s.Spec.Rollout.MinReady = "5m" }
	fullSurge := func(s *scene) { s.Spec.Rollout.MaxSurge = "100%" }
	quota := stalledBy(v1.ReasonQuotaExceeded)
	checkAdvice(t, map[string]adviceCase{
		"bad template": {[]change{stalledBy(v1.ReasonMembersNotReady, "a: Unreachable: x")}, "cloud-init", "health target"},
		"target down":  {[]change{stalledBy(v1.ReasonMembersNotReady, "a: Inconclusive: x")}, "health target", "cloud-init"},
		"entry down":   {[]change{stalledBy(v1.ReasonMembersUnhealthy)}, "add another", "health target"},
		"all down":     {[]change{noneReady, stalledBy(v1.ReasonMembersUnhealthy)}, "health target.*sourceRanges", ""},
		"unstable":     {[]change{stalledBy(v1.ReasonMembersUnstable)}, "Set spec.rollout.minReady", ""},
		"unstable with minReady": {
			[]change{minReady, stalledBy(v1.ReasonMembersUnstable)}, "previous template", "Set spec.rollout.minReady",
		},
		"rollout with minReady": {[]change{minReady, rolling}, "stayed ready for 5m", ""},
		"quota while growing":   {[]change{quota, having(v1.ConditionProgressing, v1.ReasonScaling)}, "quota", "maxSurge"},
		"quota while replacing": {[]change{quota, rolling}, `\{maxSurge: 0, maxUnavailable: 1\}`, "egressfleet delete"},
		"quota held by a dead member": {
			[]change{quota, member("dead", "gcp", v1.ConditionHealthy, v1.ReasonUnreachable)},
			`"egressfleet delete dead -n crawl"`, "",
		},
		"dead member on another entry": {
			[]change{
				quota, gcpFails(v1.ReasonQuotaExceeded), member("dead", "rack", v1.ConditionHealthy, v1.ReasonUnreachable),
			},
			"quota", "egressfleet delete",
		},
		"quota without a surge": {
			[]change{quota, rolling, func(s *scene) { s.Spec.Rollout = v1.Rollout{MaxSurge: "0", MaxUnavailable: "1"} }},
			"quota", "maxUnavailable",
		},
		"foreign instance": {[]change{stalledBy(v1.ReasonForeignInstance)}, "delete MEMBER -n crawl", "retry"},
		"create failed":    {[]change{stalledBy(v1.ReasonCreateFailed)}, "spec.spread", `spec\.placement`},
		"deletes": {
			[]change{stalledBy(v1.ReasonWaitingForDeletes)},
			"spec.spread.*maxSurge.*delete MEMBER -n crawl --skip-cleanup", "",
		},
		"deletes at full surge":  {[]change{fullSurge, stalledBy(v1.ReasonWaitingForDeletes)}, "Repair", "maxSurge"},
		"holds":                  {[]change{stalledBy(v1.ReasonWaitingForHolds)}, "resume MEMBER -n crawl", ""},
		"slow rotation":          {[]change{minReady, behind}, "maxSurge.*drainTimeout.*minReady", "for its age"},
		"rotation at full surge": {[]change{fullSurge, behind}, "maxAge", "maxSurge|minReady"},
		"stalled rotation":       {[]change{behind, quota}, "no longer stalled", "drainTimeout"},
	})
}

func TestOfPool_SuggestsForceOnlyForDrains(t *testing.T) {
	t.Parallel()
	deleting := having(v1.ConditionDeleting, v1.ReasonInProgress)
	stuck := member("stuck", "gcp", v1.ConditionDeleting, v1.ReasonTransientError)
	draining := member("draining", "rack", v1.ConditionDeleting, v1.ReasonDraining)
	left := func(n int) change { return func(s *scene) { s.Status.Replicas, s.Status.DeletingReplicas = 0, n } }
	checkAdvice(t, map[string]adviceCase{
		"draining": {[]change{deleting, draining}, "delete pool shop -n crawl --force", "skip-cleanup|Member "},
		"drained": {
			[]change{deleting, member("going", "gcp", v1.ConditionDeleting, v1.ReasonInProgress)}, "removed once", "--force",
		},
		"all stuck": {[]change{deleting, left(1), stuck}, "delete pool shop -n crawl --skip-cleanup", "--force"},
		"some stuck": {
			[]change{deleting, left(2), draining, stuck},
			`(?s)delete MEMBER -n crawl --skip-cleanup.*Member stuck`,
			"delete pool",
		},
		"members not listed": {
			[]change{having(v1.ConditionDeleting, v1.ReasonInProgress, "members left: 1; a cannot be deleted (x)")},
			"--skip-cleanup", "--force",
		},
	})
}

func TestOfPool_PointsToMemberThatShowsTheCause(t *testing.T) {
	t.Parallel()
	members := func(s *scene) {
		for _, add := range []change{
			member("starting", "rack", v1.ConditionProvisioned, v1.ReasonProvisioning),
			member("draining", "gcp", v1.ConditionDeleting, v1.ReasonDraining),
			member("held", "rack", v1.ConditionProvisioned, v1.ReasonCreated, func(m *v1.Proxy) { m.Status.Held = true }),
			member("sick", "rack", v1.ConditionHealthy, v1.ReasonUnreachable),
			member("down", "gcp", v1.ConditionHealthy, v1.ReasonUnreachable),
			member("new", "gcp", v1.ConditionHealthy, v1.ReasonRefused, func(m *v1.Proxy) { m.Status.AwaitingProbe = true }),
			member("stuck", "gcp", v1.ConditionDeleting, v1.ReasonQuotaExceeded),
			member("quota", "gcp", v1.ConditionProvisioned, v1.ReasonQuotaExceeded),
		} {
			add(s)
		}
	}
	stranded := having(v1.ConditionMembersStranded, v1.ReasonDeletesFailing)
	checkAdvice(t, map[string]adviceCase{
		"no condition": {[]change{members}, "Member sick ", ""},
		"quota":        {[]change{members, stalledBy(v1.ReasonQuotaExceeded)}, "Member quota ", ""},
		"not ready":    {[]change{members, stalledBy(v1.ReasonMembersNotReady)}, "Member new ", ""},
		"entry down":   {[]change{members, gcpFails(v1.ReasonMembersUnhealthy)}, "Member down ", ""},
		"deletes":      {[]change{members, stalledBy(v1.ReasonWaitingForDeletes)}, "Member stuck ", ""},
		"stranded":     {[]change{members, stranded}, "Member stuck ", ""},
		"holds":        {[]change{members, stalledBy(v1.ReasonWaitingForHolds)}, "Member held ", ""},
		"secret":       {[]change{members, stalledBy(v1.ReasonSecretUnreadable)}, "", "Member "},
		"member gone":  {[]change{members, gcpFails(v1.ReasonPermanentError)}, "", "Member "},
	})
}

func TestOf_LeavesChangesOfMemberToItsPool(t *testing.T) {
	t.Parallel()
	next := func(p v1.Proxy, pool string) string {
		p.Metadata.Pool = pool
		return strings.Join(explain.Of(p, nil, noon).Next, " ")
	}
	blocked := typicalProxy(v1.ConditionProvisioned, v1.ReasonPermanentError)
	assert.Contains(t, next(blocked, "shop"), "spec.template")
	assert.NotContains(t, next(blocked, ""), "spec.template")

	down := typicalProxy(v1.ConditionHealthy, v1.ReasonUnreachable)
	down.Spec.HealthCheck.ReplaceAfter = "1s"
	assert.Contains(t, next(down, "shop"), "until its pool has a ready replacement")
	assert.Contains(t, next(down, ""), "disruption budget")
}

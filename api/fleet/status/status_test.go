package status_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

var (
	now     = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	hourAgo = now.Add(-time.Hour)
)

// working returns a Pool "shop" with the ready members shop-0 to shop-2, and some traffic.
func working() status.Input {
	in := status.Input{Now: now, NeedsProxies: true, Statistics: &v1.Statistics{Gateways: []v1.Gateway{{Name: "a:1"}}}}
	in.Pools = []v1.Pool{{
		Metadata: v1.Metadata{Namespace: "default", Name: "shop"},
		Spec:     v1.PoolSpec{Replicas: new(3)},
		Status:   v1.PoolStatus{Phase: v1.PoolReady, DesiredReplicas: 3, ReadyReplicas: 3},
	}}
	for i := range 3 {
		p := &v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Name: fmt.Sprint("shop-", i), Pool: "shop"},
			Spec:     v1.ProxySpec{Provider: "gcp", Port: 3128},
			Status: v1.ProxyStatus{
				Phase: v1.PhaseRunning, IP: fmt.Sprint("203.0.113.", i), Healthy: new(true), ProviderID: "vm",
				Since: hourAgo, InstanceCreatedAt: hourAgo,
			},
		}
		set(p, v1.ConditionProvisioned, v1.ConditionTrue, v1.ReasonCreated, "")
		set(p, v1.ConditionHealthy, v1.ConditionTrue, v1.ReasonHealthy, "")
		in.Proxies = append(in.Proxies, p)
	}
	return in
}

func set(p *v1.Proxy, kind string, value v1.ConditionStatus, reason, message string) {
	p.Status.SetCondition(now.Add(-time.Minute), v1.Condition{Type: kind, Status: value, Reason: reason, Message: message})
}

func setOnPool(in *status.Input, kind, reason, message string) {
	s := &in.Pools[0].Status
	c := v1.Condition{Type: kind, Status: v1.ConditionTrue, Reason: reason, Message: message}
	s.Conditions = append(s.Conditions, c)
}

func unreachable(proxies ...*v1.Proxy) {
	for _, p := range proxies {
		p.Status.Healthy = new(false)
		set(p, v1.ConditionHealthy, v1.ConditionFalse, v1.ReasonUnreachable, "i/o timeout")
	}
}

func withoutInstance(reason string, proxies ...*v1.Proxy) {
	for _, p := range proxies {
		p.Status = v1.ProxyStatus{Phase: v1.PhasePending, Since: now}
		set(p, v1.ConditionProvisioned, v1.ConditionFalse, reason, "the backend said no")
	}
}

func booting(proxies ...*v1.Proxy) {
	for _, p := range proxies {
		unreachable(p)
		p.Status.AwaitingProbe = true
	}
}

func failCheck(in *status.Input, provider, target, reason, message string) {
	in.Checks = map[string]v1.ProviderCheck{provider: {CheckedAt: now.Add(-30 * time.Second), Targets: []v1.ProviderTarget{
		{Target: "fine", Ready: true}, {Target: target, Reason: reason, Message: message},
	}}}
}

// failing returns traffic whose failures began in the last step, after many successes.
func failing(name, cause string, failures, requests int64) v1.Traffic {
	return v1.Traffic{
		Name: name, Cause: cause, FailingSince: now.Add(-10 * time.Second),
		RecentRequests: []int64{9000, 9000, 9000, requests}, RecentFailures: []int64{50, 0, 0, failures},
	}
}

func addSite(in *status.Input, t v1.Traffic) *v1.SiteTraffic {
	in.Statistics.Sites = append(in.Statistics.Sites, v1.SiteTraffic{Traffic: t})
	return &in.Statistics.Sites[len(in.Statistics.Sites)-1]
}

func ban(in *status.Input, domain string, proxies ...*v1.Proxy) {
	for _, p := range proxies {
		in.Bans = append(in.Bans, v1.Ban{
			Domain: domain, Exit: p.Status.IP, Until: now.Add(10 * time.Minute), Proxies: []string{"default/" + p.Metadata.Name},
		})
	}
}

func lines(problems []v1.FleetProblem) (all []string) {
	for _, p := range problems {
		all = append(all, fmt.Sprintf("%s %s: %s | %s | %s", p.Severity, p.Kind, p.Summary, p.Cause, p.Next))
	}
	return all
}

// requireProblems requires one problem for each pattern, in order.
func requireProblems(t *testing.T, problems []v1.FleetProblem, patterns ...string) {
	t.Helper()
	got := lines(problems)
	require.Len(t, got, len(patterns))
	for i, pattern := range patterns {
		require.Regexp(t, pattern, got[i])
		require.NotEmpty(t, problems[i].Cause)
		require.NotEmpty(t, problems[i].Next)
		require.True(t, strings.HasPrefix(status.KeyOf(problems[i]), problems[i].Kind), "the key of %s", got[i])
		for _, other := range problems[:i] {
			require.NotEqual(t, status.KeyOf(other), status.KeyOf(problems[i]), "one would hide the other")
		}
	}
}

type scenario struct {
	change func(in *status.Input)
	want   []string
}

func run(t *testing.T, scenarios map[string]scenario) {
	t.Helper()
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := working()
			s.change(&in)
			requireProblems(t, status.Of(in).Problems, s.want...)
		})
	}
}

func TestOf_WarnsOfAReusedAddressOnlyWhileItIsBanned(t *testing.T) {
	t.Parallel()
	reusedAnd := func(change func(in *status.Input)) func(*status.Input) {
		return func(in *status.Input) {
			setOnPool(in, v1.ConditionExitsReused, v1.ReasonRetriesExhausted, "such as 203.0.113.0 of shop-0")
			change(in)
		}
	}
	run(t, map[string]scenario{
		"no ban": {reusedAnd(func(*status.Input) {}), nil},
		"banned": {
			reusedAnd(func(in *status.Input) { ban(in, "shop.example", in.Proxies[0]) }),
			[]string{"^warning PoolFailing: Pool shop cannot get fresh exits", "^warning ExitsBanned"},
		},
		"the ban has ended": {reusedAnd(func(in *status.Input) {
			ban(in, "shop.example", in.Proxies[0])
			in.Bans[0].Until = now
		}), nil},
		"a proxy outside the Pool is banned": {reusedAnd(func(in *status.Input) {
			in.Proxies[2].Metadata.Pool = ""
			ban(in, "shop.example", in.Proxies[2])
		}), []string{"^warning ExitsBanned"}},
	})
}

func TestOf_Summarizes(t *testing.T) {
	t.Parallel()
	in := working()
	in.Prices = price.ByProvider{"gcp": {Currency: "USD", Other: v1.InstancePrice{Instance: new(10.0), Address: new(0.0)}}}
	in.Proxies[0].Status.Held = true
	in.Proxies[1].Status.Phase = v1.PhaseDeleting
	in.Statistics.Total.Requests = 7
	s := status.Of(in)
	require.Equal(t, []v1.FleetProblem{}, s.Problems)
	require.Equal(t, [2]int{1, 2}, [2]int{s.ReadyProxies, s.Proxies})
	require.EqualValues(t, 7, s.Traffic.Requests)
	require.Equal(t, []v1.PoolSummary{
		{Namespace: "default", Name: "shop", Phase: v1.PoolReady, ReadyReplicas: 1, DesiredReplicas: 3},
	}, s.Pools)

	in = status.Input{Prices: in.Prices, Proxies: working().Proxies, Statistics: in.Statistics}
	in.Unowned = []v1.UnownedInstances{{Provider: "gcp", Count: 2}}
	in.Statistics.Gateways[0].Error = "connection refused"
	s = status.Of(in)
	require.Contains(t, s.MonthlyCost, "50.00 USD a month")
	require.Nil(t, s.Traffic, "no traffic is not the same as no answer")
}

func TestOf_Proxies(t *testing.T) {
	t.Parallel()
	run(t, map[string]scenario{
		"a hung member": {
			func(in *status.Input) { unreachable(in.Proxies[1]) },
			[]string{`^warning ProxyFailing: Proxy shop-1 of pool shop .*i/o timeout.*\| Run "egressfleet replace shop-1"`},
		},
		"a hung member that will be replaced": {
			func(in *status.Input) {
				in.Proxies[1].Spec.HealthCheck.ReplaceAfter = "6m"
				unreachable(in.Proxies[1])
			},
			[]string{`\| Wait 5 minutes for the automatic replacement`},
		},
		"a closed firewall": {
			func(in *status.Input) { unreachable(in.Proxies...) },
			[]string{`^critical ProxyFailing: 3 proxies of pool shop .*shop-0, shop-1, shop-2.*firewall .* port 3128`},
		},
		"a closed firewall at one of two providers": {
			func(in *status.Input) {
				in.Proxies[0].Spec.Provider = "aws"
				unreachable(in.Proxies[0])
			},
			[]string{`^warning ProxyFailing: .*on aws responds, so check that the firewall`},
		},
		"a member that boots":    {func(in *status.Input) { booting(in.Proxies[0]) }, nil},
		"a member that was lost": {func(in *status.Input) { withoutInstance(v1.ReasonInstanceLost, in.Proxies[0]) }, nil},
		"a wrong login on a new member": {
			func(in *status.Input) {
				booting(in.Proxies[0])
				set(in.Proxies[0], v1.ConditionHealthy, v1.ConditionFalse, v1.ReasonAuthRequired, "407")
			},
			[]string{`requires credentials.*\| Set or correct spec.authRef`},
		},
		"a blocked proxy in another namespace": {
			func(in *status.Input) {
				in.Proxies[0].Metadata = v1.Metadata{Namespace: "crawl", Name: "solo"}
				withoutInstance(v1.ReasonForeignInstance, in.Proxies[0])
			},
			[]string{`^critical .*Proxy crawl/solo cannot be provisioned on gcp .*"egressfleet retry solo -n crawl"`},
		},
		"members that a refused call has blocked": {
			func(in *status.Input) {
				for _, p := range in.Proxies[:2] {
					p.Status.Phase = v1.PhaseBlocked
					set(p, v1.ConditionProvisioned, v1.ConditionFalse, v1.ReasonPermanentError, "403")
				}
			},
			[]string{`2 proxies of pool shop run, but cannot be managed on gcp .*403.*"egressfleet retry shop-0 shop-1"`},
		},
		"an open proxy": {
			func(in *status.Input) {
				set(in.Proxies[0], v1.ConditionOpenProxy, v1.ConditionTrue, v1.ReasonOpenProxy, "")
			},
			[]string{`^critical ProxyFailing: .* is open to anyone`},
		},
		"a deletion that is stuck": {
			func(in *status.Input) {
				in.Proxies[0].Status.Phase = v1.PhaseDeleting
				set(in.Proxies[0], v1.ConditionDeleting, v1.ConditionTrue, v1.ReasonStuckDeleting, "")
			},
			[]string{`^warning .*may still be billed .*"egressfleet delete shop-0 --skip-cleanup`},
		},
		"a certificate without a Pool": {
			func(in *status.Input) {
				in.Proxies[0].Metadata.Pool = ""
				in.Proxies[0].Status.Certificate = v1.Certificate{SHA256: "ab", NotAfter: now.Add(72 * time.Hour)}
			},
			[]string{`^warning CertificateExpiring: The certificate of proxy shop-0 expires in 3 days`},
		},
	})
}

func TestOf_Pools(t *testing.T) {
	t.Parallel()
	run(t, map[string]scenario{
		"the first members boot": {
			func(in *status.Input) {
				booting(in.Proxies...)
				in.Pools[0].Status.Conditions = []v1.Condition{
					{Type: v1.ConditionAvailable, Status: v1.ConditionFalse, LastTransitionTime: now.Add(-14 * time.Minute)},
				}
			},
			[]string{`^warning PoolStarting: Pool shop is starting.*i/o timeout`},
		},
		"the first members take too long": {
			func(in *status.Input) { booting(in.Proxies...) },
			[]string{`^critical PoolFailing: Pool shop has no ready member .*i/o timeout.*firewall .* port 3128`},
		},
		"every member is held": {
			func(in *status.Input) {
				in.Proxies = in.Proxies[:1]
				in.Proxies[0].Status.Held = true
			},
			[]string{`no ready member .*"egressfleet resume shop-0"`},
		},
		"asleep": {
			func(in *status.Input) {
				in.Proxies = nil
				in.Pools[0].Status.DesiredReplicas = 0
				setOnPool(in, v1.ConditionIdle, v1.ReasonUnused, "")
			},
			nil,
		},
		"a wrong credential stalls it": {
			func(in *status.Input) {
				withoutInstance(v1.ReasonPermanentError, in.Proxies...)
				setOnPool(in, v1.ConditionStalled, v1.ReasonPermanentError, "401")
				failCheck(in, "gcp", "project", "Unauthorized", "bad key")
				addSite(in, failing("shop.example", "notSent", 5, 5))
			},
			[]string{
				`^critical ProviderFailing: Provider gcp rejects its credentials .*30 seconds ago.*bad key`,
				`^critical PoolFailing: Pool shop is stalled, with 0 of 3 members ready .*401`,
				`^critical SiteFailing`,
			},
		},
		"stalled, but serving": {
			func(in *status.Input) { setOnPool(in, v1.ConditionStalled, "FromTheFuture", "new words") },
			[]string{`^warning PoolFailing: .*FromTheFuture.*new words`},
		},
		"a certificate": {
			func(in *status.Input) {
				in.Proxies[0].Status.Certificate = v1.Certificate{SHA256: "ab", NotAfter: now.Add(time.Hour)}
				setOnPool(in, v1.ConditionCertificateExpiring, v1.ReasonCertificateExpiring, "in an hour")
			},
			[]string{`^warning CertificateExpiring: Pool shop .*"egressfleet certificate create"`},
		},
		"missing": {func(in *status.Input) { in.Pools = nil }, []string{`Pool shop is missing`}},
		"not listed yet": {
			func(in *status.Input) {
				in.Pools = nil
				for _, p := range in.Proxies {
					p.Status.Since = now
				}
			},
			nil,
		},
		"no exit at all": {
			func(in *status.Input) { *in = status.Input{NeedsProxies: true} },
			[]string{`^critical NoExits`},
		},
		"scaled to 0": {
			func(in *status.Input) {
				in.Proxies = nil
				in.Pools[0].Spec.Replicas = new(0)
				in.Pools[0].Status.DesiredReplicas = 0
			},
			[]string{`^critical NoExits: .*Pool shop is scaled to 0.*"egressfleet scale shop --replicas 2"`},
		},
		"the database was lost": {
			func(in *status.Input) {
				*in = status.Input{NeedsProxies: true, Known: []v1.FleetProblem{status.Unowned(3, "Lost.", "Adopt them.")}}
			},
			[]string{`^critical UnownedInstances: .*the gateway has no exit`},
		},
		"nothing is known": {func(in *status.Input) { *in = status.Input{NeedsProxies: true, Stale: true} }, nil},
	})
}

func TestOf_Providers(t *testing.T) {
	t.Parallel()
	unowned := []v1.UnownedInstances{{Provider: "gcp", Count: 2}}
	run(t, map[string]scenario{
		"an unused one is down": {
			func(in *status.Input) { failCheck(in, "aws", "eu-west-1", "Timeout", "a\x1b[2J\nb") },
			[]string{`^warning ProviderFailing: Provider aws does not answer \| The check of eu-west-1 [^\x1b\n]*$`},
		},
		"a firewall": {
			func(in *status.Input) {
				failCheck(in, "gcp", "sourceRanges", "NotAdmitted", "it is shut; add 192.0.2.1/32")
			},
			[]string{`^critical FirewallClosed: .* blocks .*, it is shut\. \| Add 192.0.2.1/32\.`},
		},
		"unowned instances": {
			func(in *status.Input) { in.Unowned = unowned },
			[]string{`^warning UnownedInstances: 2 instances run without a proxy .* on gcp`},
		},
		"up has looked since": {
			func(in *status.Input) {
				in.Unowned = unowned
				in.Audited = true
			},
			nil,
		},
	})
}

func TestOf_Traffic(t *testing.T) {
	t.Parallel()
	failingExit := func(in *status.Input) {
		in.Statistics.Ejected = []v1.ExitState{{Name: "203.0.113.0", Proxy: "default/shop-0", Message: "timed out"}}
		addSite(in, failing("shop.example", "exitError", 3, 20))
	}
	run(t, map[string]scenario{
		"two failures":  {func(in *status.Input) { addSite(in, failing("a.example", "siteError", 2, 2)) }, nil},
		"a small share": {func(in *status.Input) { addSite(in, failing("a.example", "siteError", 9, 100)) }, nil},
		"it has ended": {
			func(in *status.Input) { addSite(in, failing("a.example", "denied", 9, 9)).FailingSince = time.Time{} },
			nil,
		},
		"a pause is over": {func(in *status.Input) { addSite(in, v1.Traffic{}).PausedUntil = now }, nil},
		"the worst site comes first": {
			func(in *status.Input) {
				addSite(in, failing("busy.example", "siteError", 100, 1000))
				addSite(in, failing("login.example", "denied", 5, 5)).Statuses = map[string]int64{"401": 5}
				in.Requests = []v1.GatewayRequest{
					{Host: "www.busy.example", Attempts: []v1.Attempt{{Error: "no such host"}}},
					{Host: "notbusy.example", Error: "other"},
				}
			},
			[]string{
				`^critical SiteFailing: 5 of 5 requests to login.example failed .*401×5`,
				`^warning SiteFailing: 100 of 1000 requests to busy.example .*no such host`,
			},
		},
		"a pause": {
			func(in *status.Input) {
				addSite(in, failing("shop.example", "rateLimited", 9, 9)).PausedUntil = now.Add(10 * time.Minute)
			},
			[]string{`^critical SitePaused: shop.example is paused for another 10 minutes .*"egressfleet unpause shop.example"`},
		},
		"a site that looks like a flag": {
			func(in *status.Input) {
				addSite(in, failing("-shop.example", "rateLimited", 9, 9)).PausedUntil = now.Add(time.Minute)
			},
			[]string{`^critical SitePaused: .*"egressfleet unpause -- -shop.example"`},
		},
		"a broad crawl": {
			func(in *status.Input) {
				for i := range 10 {
					addSite(in, failing(fmt.Sprint(i, ".example"), "siteError", 5, 5))
				}
			},
			[]string{`0.example`, `1.example`, `2.example`, `7 more sites fail .*3.example.* and 4 others`},
		},
		"a crawl that fails once on each site": {
			func(in *status.Input) {
				in.Statistics.Tokens = []v1.Traffic{failing("ann", "siteError", 9, 9)}
				in.Requests = []v1.GatewayRequest{
					{Token: "ann", Attempts: []v1.Attempt{{Error: "no such host"}}},
					{Token: "ann", Status: http.StatusBadRequest, Error: "a wrong user name"},
					{Token: "bob", Attempts: []v1.Attempt{{Error: "another crawl's error"}}},
				}
			},
			[]string{`^critical CrawlFailing: 9 of 9 requests .*ann.*no such host`},
		},
		"an exit that the probes have not noticed": {
			failingExit,
			[]string{`^warning ExitFailing: The gateway cannot use exit shop-0 .*timed out.*"egressfleet replace shop-0"`},
		},
		"every exit": {
			func(in *status.Input) {
				in.Statistics.Ejected = []v1.ExitState{{Proxy: "default/shop-0"}, {Name: "static-ab"}}
				in.Statistics.ListEntryCount = 1
				in.Proxies = in.Proxies[:1]
			},
			[]string{`^critical ExitFailing`},
		},
		"every exit but a list entry": {
			func(in *status.Input) {
				in.Statistics.Ejected = []v1.ExitState{{Proxy: "default/shop-0"}}
				in.Statistics.ListEntryCount = 1
				in.Proxies = in.Proxies[:1]
			},
			[]string{`^warning ExitFailing`},
		},
		"an exit while a restarted worker has no Temporal": {
			func(in *status.Input) {
				failingExit(in)
				*in = status.Input{Now: now, Stale: true, Statistics: in.Statistics}
			},
			[]string{`^warning ExitFailing: The gateway cannot use exit shop-0 .*"egressfleet replace shop-0"`},
		},
		"an exit that they have noticed": {
			func(in *status.Input) {
				failingExit(in)
				unreachable(in.Proxies[0])
			},
			[]string{`ProxyFailing`},
		},
		"an exit that is in use again": {
			func(in *status.Input) { in.Statistics.Exits = []v1.Traffic{failing("static-ab", "exitError", 9, 9)} },
			nil,
		},
		"an exit whose error names its fix": {
			func(in *status.Input) {
				in.Statistics.Ejected = []v1.ExitState{{Proxy: "default/shop-0", Message: "no login; give it the secret"}}
			},
			[]string{`exit shop-0 .*To fix it, give it the secret\.$`},
		},
		"a list entry": {
			func(in *status.Input) { in.Statistics.Ejected = []v1.ExitState{{Name: "static-ab"}} },
			[]string{`exit static-ab .*list of upstreams`},
		},
		"bans": {
			func(in *status.Input) {
				ban(in, "a.example", in.Proxies[0])
				ban(in, "b.example", in.Proxies...)
				in.Bans = append(in.Bans, v1.Ban{Domain: "released.example", Exit: "192.0.2.1", Until: now.Add(time.Hour)})
			},
			[]string{
				`^critical ExitsBanned: b.example has banned every exit`,
				`^warning ExitsBanned: a.example has banned 1 exit .*203.0.113.0 \(shop-0\).*10 minutes.*unban a.example`,
			},
		},
		"one gateway of two is down": {
			func(in *status.Input) {
				in.Statistics.Gateways = append(in.Statistics.Gateways, v1.Gateway{Name: "b:1", Error: "refused"})
			},
			[]string{`^warning GatewayDown: Gateway b:1 .*refused`},
		},
		"the only gateway is down": {
			func(in *status.Input) { in.Statistics.Gateways[0].Error = "refused" },
			[]string{`^critical GatewayDown`},
		},
	})
}

func TestSchedules(t *testing.T) {
	t.Parallel()
	gc := status.Schedule{Command: "gc", Job: "collect", Every: 10 * time.Minute, Idle: 29 * time.Minute}
	check := status.Schedule{Command: "check", Job: "check", Every: time.Second, Idle: time.Minute}
	requireProblems(t, status.Schedules([]status.Schedule{gc, check}))
	gc.Idle = 31 * time.Minute
	requireProblems(t, status.Schedules([]status.Schedule{gc, check}), `^warning .*: gc .*31 minutes.*gc status`)
	check.Idle = gc.Idle
	requireProblems(t, status.Schedules([]status.Schedule{gc, check}), `^critical .*: gc, check .*no worker`)
	gc.Paused = true
	requireProblems(t, status.Schedules([]status.Schedule{gc}), `is paused .*"egressfleet gc resume"`)
}

func TestExpiresSoon(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for _, c := range []struct {
		life, left time.Duration
		want       bool
	}{
		{365 * day, 31 * day, false},
		{365 * day, 29 * day, true},
		{8 * day, 3 * day, false},
		{8 * day, day, true},
		{8 * day, -day, true},
	} {
		notAfter := now.Add(c.left)
		require.Equal(t, c.want, status.ExpiresSoon(notAfter.Add(-c.life), notAfter, now), "%+v", c)
	}
	expired := status.Expiring("ca", "The CA", hourAgo, now, "Renew it.")
	requireProblems(t, []v1.FleetProblem{expired}, `^critical .*has expired`)
}

func TestOf_WordsAPoolWithMoreMembersThanItWants(t *testing.T) {
	t.Parallel()
	in := working()
	in.Pools[0].Status.DesiredReplicas = 2
	setOnPool(&in, v1.ConditionStalled, v1.ReasonCreateLimitReached, "")
	requireProblems(t, status.Of(in).Problems, `Pool shop has 3 members ready \(2 wanted\), but cannot replace them`)
}

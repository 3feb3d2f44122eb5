package page_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var gateway = &url.URL{Scheme: "https", Host: "gw.example:8888"}

// pool returns a Pool with the given conditions, each as type and reason.
func pool(conditions map[string]string) v1.Pool {
	p := v1.Pool{
		Metadata: v1.Metadata{Namespace: "crawl", Name: "shop"},
		Spec:     v1.PoolSpec{Replicas: new(8), Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "gcp"}}},
		Status:   v1.PoolStatus{DesiredReplicas: 4, ReadyReplicas: 5, UpdatedReplicas: 1},
	}
	for kind, reason := range conditions {
		p.Status.Conditions = append(p.Status.Conditions, v1.Condition{Type: kind, Reason: reason})
	}
	return p
}

func overview(in page.FleetInput) page.Fleet {
	in.Now = now
	return page.NewFleet(in)
}

func TestPoolRow_DescribesRolloutAndProblem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		phase                             v1.PoolPhase
		progressing, kind, reason         string
		wantRollout, wantProblem, wantCSS string
	}{
		{v1.PoolProgressing, "", "", "", "scaling to 4", "", "wait"},
		{v1.PoolProgressing, "Scaling", "Available", "TooFewReady", "scaling to 4", "", "wait"},
		{v1.PoolStalled, "RollingOut", "Stalled", "MembersNotReady", "1 of 4 updated", "MembersNotReady", "bad"},
		{v1.PoolDegraded, "Rotating", "Available", "TooFewReady", "rotating", "TooFewReady", "warn"},
		{v1.PoolReady, "Complete", "SpreadDegraded", "QuotaExceeded", "complete", "QuotaExceeded", "good"},
		{v1.PoolReady, "Complete", "ExitsReused", "RetriesExhausted", "complete", "", "good"},
		{v1.PoolReady, "Complete", "ExitsBanned", "SiteRefusesCrawl", "complete", "SiteRefusesCrawl", "good"},
		{v1.PoolReady, "Complete", "ExitsReused", "SharedExit", "complete", "", "good"},
		{v1.PoolReady, "Complete", "MembersStranded", "DeletesFailing", "complete", "DeletesFailing", "good"},
		{v1.PoolReady, "Rotating", "MaxAgeExceeded", "RotationBehind", "rotating", "RotationBehind", "good"},
		{v1.PoolDegraded, "Complete", "MembersUnverified", "ProbeTargetDown", "complete", "ProbeTargetDown", "warn"},
		{v1.PoolIdle, "Complete", "Idle", "Unused", "wakes to 8 on use", "", "off"},
		{v1.PoolDeleting, "RollingOut", "", "", "deleting", "", "off"},
	} {
		p := pool(map[string]string{v1.ConditionProgressing: c.progressing, c.kind: c.reason})
		p.Status.Phase = c.phase
		row := page.NewPool(page.PoolInput{Pool: p}).PoolRow
		require.Equal(t, []string{c.wantRollout, c.wantProblem, c.wantCSS},
			[]string{row.Rollout, row.Problem, string(row.Phase.Tone)}, c)
		if c.phase != v1.PoolDeleting {
			require.Equal(t, []string{"100", "25"}, []string{row.Ready.Width, row.Updated.Width}, "a surge stays in the bar")
		}
	}
}

func TestPool_GivesTheCauseOfUnverifiedMembers(t *testing.T) {
	t.Parallel()
	p := pool(map[string]string{
		v1.ConditionAvailable: v1.ReasonNoneVerified, v1.ConditionMembersUnverified: v1.ReasonProbeTargetDown,
	})
	p.Status.Phase = v1.PoolDegraded
	require.Equal(t, v1.ReasonProbeTargetDown, page.NewPool(page.PoolInput{Pool: p}).Problem)
}

func TestPool_MatchesSpreadStatusByPlace(t *testing.T) {
	t.Parallel()
	p := pool(nil)
	p.Spec.Spread = []v1.SpreadEntry{{Provider: "kvm", Max: 2}, {Placement: v1.Placement{Region: "eu"}, Weight: 3}}
	p.Status.Spread = []v1.SpreadStatus{
		{Provider: "gcp", Placement: v1.Placement{Region: "eu"}, Replicas: 2, ReadyReplicas: 1, Reason: "QuotaExceeded"},
	}
	require.Equal(t, []page.Spread{
		{Provider: "kvm", Weight: 1, Max: 2, Ready: page.Progress{Tone: page.Good, Width: "0"}},
		{
			Provider: "gcp", Place: "eu", Weight: 3, Problem: "QuotaExceeded",
			Ready: page.Progress{Count: 1, Total: 2, Tone: page.Good, Width: "50"},
		},
	}, page.NewPool(page.PoolInput{Pool: p}).Spread)
}

func TestPool_ShowsStandbyMinReadyAndStrandedMembers(t *testing.T) {
	t.Parallel()
	p := pool(map[string]string{
		v1.ConditionMembersStranded: v1.ReasonEntryDown, v1.ConditionMaxAgeExceeded: v1.ReasonRotationBehind,
	})
	p.Spec.Spread = []v1.SpreadEntry{{}, {Provider: "kvm", Standby: true}}
	p.Spec.Rollout.MinReady, p.Status.StrandedReplicas = "2m", 3
	view := page.NewPool(page.PoolInput{Pool: p})
	var html strings.Builder
	require.NoError(t, view.Write(&html))
	require.Contains(t, html.String(), "3 stranded")
	require.Regexp(t, `(?s)Minimum ready time.{0,20}2m`, html.String())
	require.Equal(t, 1, strings.Count(html.String(), "standby"))
	require.Regexp(t, `<th scope="row" class="named brief">kvm .*standby`, html.String())
	ask := page.NewPoolAsk(page.Viewer{}, "crawl", "shop", "rotate", "K").Describing(p)
	require.Contains(t, strings.Join(ask.Says, " "), "ready for 2m")
	for _, c := range view.Conditions {
		require.Equal(t, page.Warn, c.Status.Tone, c.Type)
	}
}

func TestPool_LimitsMemberRows(t *testing.T) {
	t.Parallel()
	p := page.NewPool(page.PoolInput{Pool: pool(nil), Members: make([]v1.Proxy, 120)})
	require.Len(t, p.Table.Rows, 50)
	require.Equal(t, "50 of 120 proxies", p.Count)
}

func TestGatewayURL_HasPlaceholderForToken(t *testing.T) {
	t.Parallel()
	for known, want := range map[bool][]string{
		false: {"https://gw.example:8888", "https://pool-shop,namespace-crawl:x@gw.example:8888"},
		true:  {"https://any:$TOKEN@gw.example:8888", "https://pool-shop,namespace-crawl:$TOKEN@gw.example:8888"},
	} {
		f := overview(page.FleetInput{
			Viewer: page.Viewer{Known: known}, Gateway: page.GatewayInput{URL: gateway},
			Pools: page.PoolsInput{Items: []v1.Pool{pool(nil)}},
		})
		require.Equal(t, want, []string{f.Gateway.URL, f.Pools.Rows[0].GatewayURL})
	}
	require.Zero(t, overview(page.FleetInput{}).Gateway)
}

func TestParsePool_ReadsEveryInput(t *testing.T) {
	t.Parallel()
	form, err := url.ParseQuery("name=+shop+&namespace=crawl&replicas=0&maxAge=1h&provider=gcp&port=3128" +
		"&maxBans=2&labels=team%3Dshop,+tier%3D&idleAfter=30m&region=eu&zone=eu-b&machineType=small&image=debian" +
		"&cloudInit=init/squid&authRef=crawl/login/basic&tls=a/b&maxSurge=50%25&maxUnavailable=1&minReady=2m" +
		"&healthTarget=a.test:443&replaceAfter=5m&healthAuthRef=c/d&healthDisabled=yes&withoutSecrets=yes")
	require.NoError(t, err)
	view := page.NewPoolForm(page.Viewer{}, nil, "K", page.Submission{})
	require.Len(t, form, len(view.Inputs)+len(view.Secrets)+len(view.More))
	p, errs := page.ParsePool(form)
	require.Empty(t, errs)
	require.Equal(t, v1.Pool{Kind: v1.KindPool, Metadata: v1.Metadata{Namespace: "crawl", Name: "shop"}, Spec: v1.PoolSpec{
		Replicas: new(0), Rotation: v1.Rotation{MaxAge: "1h", MaxBans: 2}, Idle: v1.Idle{After: "30m"},
		Rollout: v1.Rollout{MaxSurge: "50%", MaxUnavailable: "1", MinReady: "2m"},
		Template: v1.PoolTemplate{Labels: map[string]string{"team": "shop", "tier": ""}, Spec: v1.ProxySpec{
			Provider: "gcp", Port: 3128,
			Placement: v1.Placement{Region: "eu", Zone: "eu-b", MachineType: "small", Image: "debian"},
			CloudInit: v1.CloudInit{SecretRef: &v1.SecretRef{Name: "init", Key: "squid"}},
			AuthRef:   &v1.SecretRef{Namespace: "crawl", Name: "login", Key: "basic"},
			TLS:       &v1.SecretRef{Name: "a", Key: "b"},
			HealthCheck: v1.HealthCheck{
				Disabled: true, Target: "a.test:443", ReplaceAfter: "5m", ProxyAuthRef: &v1.SecretRef{Name: "c", Key: "d"},
			},
		}},
	}}, p)
}

func TestPoolForm_StartsFromAnExistingPool(t *testing.T) {
	t.Parallel()
	source := func(name, provider string, change func(*v1.ProxySpec)) v1.Pool {
		p := pool(nil)
		p.Metadata.Name = name
		p.Spec.Template.Spec = v1.ProxySpec{Provider: provider, Port: 8443, AuthRef: &v1.SecretRef{Name: name, Key: "login"}}
		change(&p.Spec.Template.Spec)
		return p
	}
	pools := []v1.Pool{
		source("inline", "kvm", func(s *v1.ProxySpec) { s.CloudInit = v1.CloudInit{Inline: "s3nt1nel"}.Redacted() }),
		source("full", "gcp", func(s *v1.ProxySpec) {
			s.CloudInit.SecretRef = &v1.SecretRef{Namespace: "crawl", Name: "init", Key: "squid"}
			s.TLS = &v1.SecretRef{Name: "tls", Key: "pem"}
			s.HealthCheck = v1.HealthCheck{
				Disabled: true, Target: "a.test:443", ReplaceAfter: "5m", ProxyAuthRef: &v1.SecretRef{Name: "c", Key: "d"},
			}
		}),
	}
	submit := func(providers []string, from string, s page.Submission) (v1.ProxySpec, string) {
		form := page.NewPoolForm(page.Viewer{}, providers, "K", s).StartFrom(pools, from)
		values := url.Values{}
		for _, in := range append(form.Inputs, form.Secrets...) {
			values.Set(in.ID, in.Value)
		}
		p, errs := page.ParsePool(values)
		require.Empty(t, errs)
		require.Equal(t, "crawl", p.Metadata.Namespace)
		return p.Spec.Template.Spec, textOf(t, form)
	}

	spec, text := submit([]string{"gcp", "kvm"}, "", page.Submission{})
	require.Equal(t, pools[1].Spec.Template.Spec, spec, "the Pool with the most secrets")
	require.NotContains(t, text, "cannot be copied")

	spec, _ = submit([]string{"kvm"}, "", page.Submission{})
	require.Equal(t, "inline", spec.AuthRef.Name, "the Pool on the only provider")

	spec, text = submit(nil, "crawl/inline", page.Submission{})
	require.Zero(t, spec.CloudInit)
	require.Contains(t, text, "The cloud-init of crawl/inline is inline, so it is hidden and cannot be copied")

	typed := url.Values{"namespace": {"crawl"}, "replicas": {"1"}, "port": {"1"}}
	spec, _ = submit(nil, "crawl/full", page.Submission{Values: typed, Errors: []page.FormError{{Text: "no"}}})
	require.Equal(t, v1.ProxySpec{Port: 1}, spec, "a field that was emptied stays empty")
}

func TestPoolForm_PrefersASourceThatWorks(t *testing.T) {
	t.Parallel()
	source := func(name string, phase v1.PoolPhase, ready int) v1.Pool {
		p := pool(nil)
		p.Metadata.Name = name
		p.Status = v1.PoolStatus{Phase: phase, ReadyReplicas: ready}
		return p
	}
	stalled := source("stalled", v1.PoolStalled, 1)
	stalled.Spec.Template.Spec.AuthRef = &v1.SecretRef{Name: "proxy", Key: "logn"}
	untried := source("untried", v1.PoolProgressing, 0)
	working := source("working", v1.PoolReady, 1)
	for want, pools := range map[string][]v1.Pool{
		"crawl/working on gcp":           {stalled, untried, working},
		"crawl/untried on gcp":           {stalled, untried},
		"crawl/stalled on gcp (stalled)": {stalled},
	} {
		choices := page.NewPoolForm(page.Viewer{}, nil, "K", page.Submission{}).StartFrom(pools, "").Sources.Choices
		require.Equal(t, want, choices[len(choices)-1].Label)
		require.True(t, choices[len(choices)-1].Chosen, want)
	}
}

// members returns count members of the Pool that pool returns.
func members(count int, phase v1.Phase) (all []v1.Proxy) {
	for range count {
		all = append(all, proxy("shop-1", func(p *v1.Proxy) {
			p.Metadata.Namespace = "crawl"
			p.Metadata.Pool = "shop"
			p.Status.Phase = phase
		}))
	}
	return all
}

func TestPool_WordsItsReadyMembers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		ready, desired int
		phase          v1.PoolPhase
		want           string
	}{
		{1, 2, v1.PoolProgressing, " 1 of 2 "},
		{2, 2, v1.PoolReady, " 2 of 2 "},
		{3, 2, v1.PoolProgressing, " 3 (2 wanted) "},
		{2, 0, v1.PoolProgressing, " 2 (none wanted) "},
		{0, 0, v1.PoolIdle, " 0 (none wanted) "},
		{2, 2, v1.PoolDeleting, " 2 (none wanted) "},
	} {
		p := pool(nil)
		p.Status = v1.PoolStatus{Phase: c.phase, ReadyReplicas: c.ready, DesiredReplicas: c.desired}
		require.Contains(t, textOf(t, page.NewPool(page.PoolInput{Pool: p})), "Ready"+c.want)

		p.Status.ReadyReplicas = 9 // the overview goes by the members that it lists
		in := page.FleetInput{All: members(c.ready, v1.PhaseRunning), Pools: page.PoolsInput{Items: []v1.Pool{p}}}
		require.Contains(t, textOf(t, overview(in)), string(c.phase)+c.want)
	}
}

func TestVerdict_NamesWhatIsStartingWhileTheListingsDisagree(t *testing.T) {
	t.Parallel()
	const starting = "Pool shop is starting, and has no ready member yet."
	scaledToZero := pool(nil)
	scaledToZero.Spec.Replicas = new(0)
	asleep := pool(map[string]string{v1.ConditionIdle: v1.ReasonUnused})
	booting := proxy("a", func(p *v1.Proxy) { p.Status.AwaitingProbe = true })
	for name, c := range map[string]struct {
		pools   []v1.Pool
		proxies []v1.Proxy
		want    string
	}{
		"a Pool before its members": {[]v1.Pool{pool(nil)}, nil, starting},
		"members before their Pool": {nil, members(2, v1.PhaseProvisioning), starting},
		"a Pool that grows from 0":  {[]v1.Pool{scaledToZero}, members(2, v1.PhasePending), starting},
		"a Pool that wakes":         {[]v1.Pool{asleep}, members(2, v1.PhasePending), starting},
		"a proxy without a Pool":    {nil, []v1.Proxy{booting}, "Proxy a is starting, and no proxy is ready yet."},
		"a Pool that sleeps":        {[]v1.Pool{asleep}, members(1, v1.PhaseDeleting), "All is well."},
		"one member is ready": {
			[]v1.Pool{pool(nil)}, append(members(1, v1.PhaseRunning), members(1, v1.PhasePending)...), "All is well.",
		},
	} {
		in := page.FleetInput{ProblemsChecked: true, All: c.proxies, Pools: page.PoolsInput{Items: c.pools}}
		require.Equal(t, c.want, overview(in).Problems.Verdict.Text, name)
	}
}

func TestPool_RewordsASurplusInItsConditions(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		ready        int
		kind, reason string
		want         string
	}{
		{1, v1.ConditionAvailable, v1.ReasonEnoughReady, "as stored"},
		{3, v1.ConditionAvailable, v1.ReasonEnoughReady, "3 ready (2 wanted)"},
		{3, v1.ConditionProgressing, v1.ReasonRollingOut, "3 ready (2 wanted)"},
		{3, v1.ConditionProgressing, v1.ReasonRotating, "as stored"},
	} {
		p := pool(nil)
		p.Status.ReadyReplicas = row.ready
		p.Status.DesiredReplicas = 2
		p.Status.Conditions = []v1.Condition{
			{Type: row.kind, Status: v1.ConditionTrue, Reason: row.reason, Message: "as stored"},
		}
		require.Equal(t, row.want, page.NewPool(page.PoolInput{Pool: p}).Conditions[0].Message)
	}
}

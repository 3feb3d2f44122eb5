package cli

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/adoption"
)

func runLine(t *testing.T, f Fleet, line string) (out, errOut string, code int) {
	t.Helper()
	return run(t.Context(), f, "", strings.Fields(line)...)
}

func TestGetPools_PrintsTable(t *testing.T) {
	t.Parallel()
	f := fleetWithPool()
	f.unlisted = true // the members lead to the Pool
	out, errOut, code := runLine(t, f, "get pools")
	require.Equal(t, `NAME  PROVIDER  PHASE  READY  UPDATED  EXITS  REASON  AGE
shop  gcp,rack  Ready  2/2    2        2      -       3h
`, out)
	require.Empty(t, errOut)
	require.Zero(t, code)
}

func TestGet_FiltersByPool(t *testing.T) {
	t.Parallel()
	out, _, _ := runLine(t, fleetWithPool("plain"), "get --pool shop -o wide")
	require.Regexp(t, `^NAME .* POOL\nshop-1 .* shop\nshop-2 .* shop\n$`, out)
}

func TestGetPools_WatchPrintsChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, polls := fleetWithPool(), 0
		ctx, cancel := context.WithCancel(t.Context())
		f.onGetPool = func(p *v1.Pool) error {
			switch polls++; polls {
			case 3:
				p.Status.ReadyReplicas = 1
			case 4:
				cancel()
				return fleet.ErrNoPool
			}
			return nil
		}
		var out strings.Builder
		deps := fakeDeps(f)
		deps.Every = newTicker
		cmd := NewCommand(Streams{Out: &out, Err: new(strings.Builder)}, deps)
		cmd.SetArgs([]string{"get", "pool", "shop", "--watch"})
		require.NoError(t, cmd.ExecuteContext(ctx))
		require.Regexp(t, `^NAME .*\nshop .* 2/2 .*\nshop .* 1/2 .*\nshop .* Gone .*\n$`, out.String())
	})
}

func TestMissingPool_IsReportedWithTheFix(t *testing.T) {
	t.Parallel()
	const fix = `apply it again to take back its members (2), or delete those that "egressfleet get --pool shop" lists`
	f := fleetWithPool()
	f.pools = nil
	for line, want := range map[string]int{
		"get pools": 0, "describe pool shop": exitNotFound, "delete pool shop": exitNotFound,
	} {
		_, errOut, code := runLine(t, f, line)
		require.Contains(t, errOut, fix, line)
		require.Equal(t, want, code, line)
	}
	out, _, _ := runLine(t, f, "explain shop-1")
	require.Contains(t, out, "Its pool does not exist")
}

// laggingAdoption lists no proxies yet.
type laggingAdoption struct{ *fakeAdoption }

func (laggingAdoption) List(context.Context, string) ([]v1.Proxy, error) { return nil, nil }

func TestAdopt_NamesPoolsToApply(t *testing.T) {
	t.Parallel()
	f := &fakeAdoption{input: &adoption.Input{}}
	f.proxies = fleetWithPool().proxies
	f.found.Findings = []adoptionact.Finding{{Owner: "default/shop-1", Adopted: true}}
	_, errOut, code := runLine(t, laggingAdoption{f}, "adopt --yes")
	require.Zero(t, code)
	require.Contains(t, errOut, "pool default/shop does not exist; apply it again")
}

func TestPoolOutput_IsRedactedAndCanBeApplied(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"get pools", "describe pool shop", "rotate shop", "delete pool shop"} {
		for _, format := range []string{outputTable, outputWide, outputJSON, outputYAML} {
			out, errOut, code := runLine(t, fleetWithPool(), line+" -o "+format)
			require.Zero(t, code, errOut)
			require.Contains(t, out, "shop")
			require.NotContains(t, out, "hunter2")
		}
	}
	for _, format := range []string{outputJSON, outputYAML} {
		text, _, _ := runLine(t, fleetWithPool(), "get pools -o "+format)
		out, errOut, _ := run(t.Context(), fleetWithPool(), text, "apply", "-f", "-")
		require.Equal(t, "pool default/shop unchanged\n", out, errOut)
	}
}

func TestDescribePool_Golden(t *testing.T) {
	t.Parallel()
	out, _, code := runLine(t, fleetWithPool("plain"), "describe pool shop")
	require.Zero(t, code)
	golden(t, "describe-pool.txt", out)
}

func TestPoolOutput_ShowsStandbyMinReadyAndStrandedMembers(t *testing.T) {
	t.Parallel()
	f := fleetWithPool()
	p := &f.pools[0]
	p.Spec.Spread[1].Standby, p.Spec.Rollout.MinReady = true, "2m"
	p.Status.DeletingReplicas, p.Status.StrandedReplicas = 4, 3
	p.Status.Conditions = []v1.Condition{
		{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: v1.ReasonRotating},
		{Type: v1.ConditionMaxAgeExceeded, Status: v1.ConditionTrue, Reason: v1.ReasonRotationBehind},
		{Type: v1.ConditionMembersStranded, Status: v1.ConditionTrue, Reason: v1.ReasonDeletesFailing},
	}
	out, _, _ := runLine(t, f, "describe pool shop")
	require.Regexp(t, `Min ready: +2m\n`, out)
	require.Contains(t, out, "Ready, 2 of 2 ready, 4 being deleted, 3 stranded\n")
	require.Regexp(t, `MAX +STANDBY .*\n +gcp +- +1 +- +- .*\n +rack +- +1 +- +yes `, out)

	out, _, _ = runLine(t, f, "get pools -o wide")
	require.Regexp(t,
		`^NAME .* STRANDED +MONTHLY +TRAFFIC +PRICES\nshop .* DeletesFailing .* 3 +unknown +unknown +-\n$`, out)

	p.Status.Conditions = p.Status.Conditions[:2]
	out, _, _ = runLine(t, f, "get pools")
	require.Contains(t, out, v1.ReasonRotationBehind)
}

func TestGetPools_ShowsThatMembersAreUnverified(t *testing.T) {
	t.Parallel()
	f := fleetWithPool()
	f.pools[0].Status.Conditions = []v1.Condition{
		{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: v1.ReasonRotating},
		{Type: v1.ConditionMembersUnverified, Status: v1.ConditionTrue, Reason: v1.ReasonProbeTargetDown},
	}
	out, _, _ := runLine(t, f, "get pools")
	require.Contains(t, out, v1.ReasonProbeTargetDown)
}

func TestWait_DefaultTimeoutAllowsForMinReady(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{"": "after 50m0s", "--timeout 1m": "after 1m0s"} {
		synctest.Test(t, func(t *testing.T) {
			f := fleetWithPool() // two members, replaced one at a time
			f.pools[0].Spec.Rollout.MinReady = "10m"
			_, errOut, code := runLine(t, f, "rotate shop --wait "+flags)
			require.Contains(t, errOut, want)
			require.Equal(t, exitTimeout, code)
		})
	}
}

const mixedManifest = `kind: Pool
metadata: {name: new}
spec: {replicas: 1, template: {spec: {provider: local, port: 1}}}
---
metadata: {name: new}
spec: {provider: local, port: 1}
`

func TestApply_MixesKinds(t *testing.T) {
	t.Parallel()
	out, errOut, code := run(t.Context(), fleetWithPool(), mixedManifest, "apply", "-f", "-")
	require.Zero(t, code, errOut)
	require.Equal(t, "pool default/new created\ndefault/new created\n", out)

	text, _, _ := run(t.Context(), fleetWithPool(), mixedManifest, "apply", "-f", "-", "-o", "json")
	f := fleetWithPool()
	out, _, _ = run(t.Context(), f, text, "apply", "-f", "-", "--dry-run")
	require.Regexp(t, `(?s)^pool default/new would be created\n.*\+  replicas: 1\n.*\ndefault/new would be created`, out)
	require.Empty(t, f.calls)
}

func TestDryRun_TellsWhetherMembersAreReplaced(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit     func(*v1.PoolSpec)
		replaces bool
	}{
		"replicas":      {func(s *v1.PoolSpec) { s.Replicas = new(5) }, false},
		"labels":        {func(s *v1.PoolSpec) { s.Template.Labels = nil }, false},
		"drainTimeout":  {func(s *v1.PoolSpec) { s.Template.Spec.DrainTimeout = "1s" }, false},
		"replaceAfter":  {func(s *v1.PoolSpec) { s.Template.Spec.HealthCheck.ReplaceAfter = "1h" }, false},
		"new entry":     {func(s *v1.PoolSpec) { s.Spread = append(s.Spread, v1.SpreadEntry{Provider: "x"}) }, false},
		"removed entry": {func(s *v1.PoolSpec) { s.Spread = s.Spread[:1] }, true},
		"cloud-init":    {func(s *v1.PoolSpec) { s.Template.Spec.CloudInit.Inline = "hunter3" }, true},
	} {
		current, desired := readyPool("shop", "gcp", "rack"), readyPool("shop", "gcp", "rack")
		c.edit(&desired.Spec)
		r, err := comparePools(&current, desired)
		require.NoError(t, err)
		require.Equal(t, wouldChange, r.Outcome, name)
		require.Equal(t, c.replaces, r.ReplacesInstance, name)
		require.NotContains(t, r.Diff, "hunter")
	}
}

// inTurn returns an onGetPool that runs one step for each call, and then repeats the last.
func inTurn(steps ...func(*v1.Pool) error) func(*v1.Pool) error {
	return func(p *v1.Pool) error {
		step := steps[0]
		if len(steps) > 1 {
			steps = steps[1:]
		}
		return step(p)
	}
}

func fails(err error) func(*v1.Pool) error { return func(*v1.Pool) error { return err } }

func settles(p *v1.Pool) error {
	p.Status.Phase, p.Status.ObservedGeneration = v1.PoolReady, p.Metadata.Generation
	return nil
}

// stalls returns a step that stalls the Pool as of a generation.
func stalls(generation int64) func(*v1.Pool) error {
	return func(p *v1.Pool) error {
		p.Status.Phase, p.Status.ObservedGeneration, p.Status.ReadyReplicas = v1.PoolStalled, generation, 1
		p.Status.Conditions[1].Reason = v1.ReasonScaling
		p.Status.Conditions[0] = v1.Condition{Type: v1.ConditionStalled, Reason: v1.ReasonQuotaExceeded, Message: "full"}
		return nil
	}
}

func TestWait_ReportsOutcomeOfPool(t *testing.T) {
	t.Parallel()
	type steps = []func(*v1.Pool) error
	pending, gone := fails(nil), fails(fleet.ErrNoPool)
	for name, c := range map[string]struct {
		line  string
		steps steps
		want  string
		code  int
	}{
		"scale": {
			"scale shop --replicas 0",
			steps{pending, fails(fleet.ErrUnavailable), settles},
			"pool default/shop is being scaled to 0\npool default/shop is Ready: 2 of 2 ready\n", 0,
		},
		"stalled": {
			"rotate shop",
			steps{pending, stalls(2)},
			`it is Stalled (QuotaExceeded: full); see "egressfleet explain pool shop"`, exitFailure,
		},
		"stalled under the earlier spec": {
			"rotate shop", steps{stalls(1)}, "is not ready after 30m0s (1 of 2 ready)", exitTimeout,
		},
		"deleted meanwhile": {"rotate pool shop", steps{pending, gone}, "no such pool", exitNotFound},
		"delete":            {"delete pool shop", steps{pending, gone}, "pool default/shop is gone\n", 0},
		"slow delete":       {"delete pool shop", steps{pending}, "after 6m0s (members left: 2)", exitTimeout},
		"forced delete":     {"delete pool shop --force", steps{pending}, "after 5m0s", exitTimeout},
		"skip cleanup":      {"delete pool shop --skip-cleanup --reason x", steps{gone}, "may be left behind", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := fleetWithPool()
				f.onGetPool = inTurn(c.steps...)
				out, errOut, code := runLine(t, f, c.line+" --wait")
				require.Contains(t, out+errOut, c.want)
				require.Equal(t, c.code, code)
				require.Len(t, f.calls, 1)
				require.Equal(t, strings.Contains(c.line, "--force"), f.forced)
				require.Equal(t, strings.Contains(c.line, "--skip-cleanup"), strings.Contains(f.calls[0], "leave"))
			})
		})
	}
}

func TestWait_PrintsFinalStateAsJSON(t *testing.T) {
	t.Parallel()
	f := fleetWithPool()
	f.onGetPool = settles
	out, _, _ := runLine(t, f, "rotate shop --wait -o json")
	var p v1.Pool
	require.NoError(t, json.Unmarshal([]byte(out), &p))
	require.True(t, p.Settled())
}

func TestWait_ExitsAsInterrupted(t *testing.T) {
	t.Parallel()
	f := fleetWithPool()
	ctx, cancel := context.WithCancel(t.Context())
	f.onGetPool = func(*v1.Pool) error { cancel(); return nil }
	_, _, code := run(ctx, f, "", "rotate", "shop", "--wait")
	require.Equal(t, exitInterrupted, code)
}

func TestDeletePool_WaitFailsIfTerminated(t *testing.T) {
	t.Parallel()
	f := fleetWithPool()
	f.onGetPool, f.terminated = fails(fleet.ErrNoPool), errors.New("terminated")
	out, _, code := runLine(t, f, "delete pool shop --wait")
	require.Empty(t, out)
	require.Equal(t, exitFailure, code)
}

func TestApply_WaitsForEachProxy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := fleetWithPool("slow", "blocked", "ready")
		f.proxies = f.proxies[2:]
		f.proxies[0].Status.Phase = v1.PhaseProvisioning
		f.proxies[1].Status = v1.ProxyStatus{
			Phase: v1.PhaseBlocked, NextAttemptAt: noon.Add(time.Hour),
			Conditions: []v1.Condition{{Type: v1.ConditionProvisioned, Reason: v1.ReasonPermanentError}},
		}
		text, _, _ := runLine(t, f, "get -o yaml")
		out, errOut, code := run(t.Context(), f, text, "apply", "-f", "-", "--wait", "--timeout", "1m")
		require.Contains(t, out, "default/ready is Running at 10.0.0.1:3128\n")
		require.Equal(t, `egressfleet: default/slow is not ready after 1m0s (Provisioning); see "egressfleet explain slow"
wait for default/blocked: it is Blocked (PermanentError); see "egressfleet explain blocked"
`, errOut)
		require.Equal(t, exitFailure, code)
	})
}

func TestPoolCommands_UsageErrors(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"scale shop":                  `--replicas is required`,
		"scale shop --replicas -1":    `--replicas: "-1" is out of range`,
		"rotate a b":                  "takes one name, not 2",
		"rotate Shop":                 "is not a pool name",
		"rotate shop --timeout 0s":    "must be positive",
		"get a --pool shop":           "--pool cannot be combined with names",
		"get --pool=":                 "is not a DNS label",
		"get -A pools shop":           "-A cannot be combined with names",
		"apply -f - --wait --dry-run": "--wait cannot be combined with --dry-run",
	} {
		_, errOut, code := runLine(t, nil, line)
		require.Contains(t, errOut, want)
		require.Equal(t, exitUsage, code, line)
	}
}

package providercheck_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// checker is a provider with a stubbed Check.
type checker struct {
	providers.Provider
	check func(context.Context) []providers.TargetStatus
}

func (c checker) Check(ctx context.Context) []providers.TargetStatus { return c.check(ctx) }

type uncheckable struct{ providers.Provider }

func TestCheck_RunsConcurrentlyWithSharedTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testSharedTimeout)
}

func testSharedTimeout(t *testing.T) {
	block := make(chan struct{})
	defer close(block)
	inner := fake.New("f")
	all := map[string]providers.Provider{
		"good": inner,
		"bare": uncheckable{inner},
		"two": checker{inner, func(context.Context) []providers.TargetStatus {
			return []providers.TargetStatus{
				{Target: "b", Reason: providers.ReasonUnauthorized, Message: "401"},
				{Target: "a", Ready: true, Reason: providers.ReasonReachable},
			}
		}},
		"slow": checker{inner, func(ctx context.Context) []providers.TargetStatus {
			<-ctx.Done()
			return []providers.TargetStatus{{Target: "x", Reason: providers.ReasonTimeout}}
		}},
		"hung":   checker{inner, func(context.Context) []providers.TargetStatus { <-block; return nil }},
		"broken": checker{inner, func(context.Context) []providers.TargetStatus { panic("nil map") }},
	}
	registry := prometheus.NewRegistry()
	acts := &providercheck.Activities{
		Lookup:  func(name string) (providers.Provider, func(), bool) { p, ok := all[name]; return p, func() {}, ok },
		Names:   func() []string { return []string{"good", "bare", "two", "slow", "hung", "broken", "gone"} },
		Metrics: providercheck.NewMetrics(registry),
	}
	got, err := activitytest.Run[[]providercheck.Result](t, acts.CheckProviders, []string(nil))
	require.NoError(t, err)

	type line struct {
		provider, target, reason string
		ready                    bool
	}
	var lines []line
	for _, h := range got {
		require.Equal(t, h.Provider != "bare", h.Supported, h.Provider)
		for _, target := range h.Targets {
			lines = append(lines, line{h.Provider, target.Target, target.Reason, target.Ready})
		}
	}
	require.Equal(t, []line{
		{"good", "mem", providers.ReasonReachable, true},
		{"good", fake.Elsewhere, providers.ReasonReachable, true},
		{"two", "b", providers.ReasonUnauthorized, false},
		{"two", "a", providers.ReasonReachable, true},
		{"slow", "x", providers.ReasonTimeout, false},
		{"hung", "hung", providers.ReasonTimeout, false},
		{"broken", "broken", "Panicked", false},
		{"gone", "gone", providers.ReasonAPIError, false},
	}, lines)
	n, err := testutil.GatherAndCount(registry, "egressfleet_provider_target_up")
	require.NoError(t, err)
	require.Equal(t, len(lines), n)
}

func TestMetrics_DropsQuotaNoLongerReported(t *testing.T) {
	t.Parallel()
	left := map[string]float64{"CPUS": 6, "INSTANCES": 0}
	p := checker{fake.New("f"), func(context.Context) []providers.TargetStatus {
		return []providers.TargetStatus{{Target: "z", Ready: true, Reason: providers.ReasonReachable, Left: left}}
	}}
	registry := prometheus.NewRegistry()
	acts := &providercheck.Activities{
		Lookup:  func(string) (providers.Provider, func(), bool) { return p, func() {}, true },
		Names:   func() []string { return []string{"f"} },
		Metrics: providercheck.NewMetrics(registry),
	}
	for _, want := range []string{
		`egressfleet_provider_target_left{provider="f",resource="CPUS",target="z"} 6` + "\n" +
			`egressfleet_provider_target_left{provider="f",resource="INSTANCES",target="z"} 0` + "\n",
		`egressfleet_provider_target_left{provider="f",resource="CPUS",target="z"} 5` + "\n",
	} {
		_, err := activitytest.Run[[]providercheck.Result](t, acts.CheckProviders, []string(nil))
		require.NoError(t, err)
		require.NoError(t, testutil.GatherAndCompare(registry, strings.NewReader(
			"# HELP egressfleet_provider_target_left Quota remaining at the target's "+
				"last check.\n# TYPE egressfleet_provider_target_left gauge\n"+want), "egressfleet_provider_target_left"))
		left = map[string]float64{"CPUS": 5}
	}
}

func TestCheck_TruncatesLargeResults(t *testing.T) {
	t.Parallel()
	inner := fake.New("f")
	long := strings.Repeat("<", 600)
	target := func(i int, ready bool) providers.TargetStatus {
		return providers.TargetStatus{
			Target: fmt.Sprintf("t%05d", i), Ready: ready, Reason: providers.ReasonReachable, Message: long,
			Details: map[string]string{"a": long},
		}
	}
	for name, tc := range map[string]struct {
		targets, broken int
		message         int // expected length of a broken target's message
		all             bool
	}{
		"few":            {10, 1, 503, true},
		"many ready":     {1_000, 5, 503, true},
		"many broken":    {300, 90, 203, true},
		"far too many":   {2_000, 2_000, 203, false},
		"too many ready": {3_000, 1, 203, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := checker{inner, func(context.Context) (out []providers.TargetStatus) {
				for i := range tc.targets {
					out = append(out, target(i, i >= tc.broken))
				}
				return out
			}}
			acts := &providercheck.Activities{
				Lookup: func(string) (providers.Provider, func(), bool) { return p, func() {}, true },
			}
			got, err := acts.CheckProviders(t.Context(), []string{"p"})
			require.NoError(t, err)
			raw, err := json.Marshal(got)
			require.NoError(t, err)
			require.Less(t, len(raw), 160<<10)
			require.Equal(t, tc.targets, len(got[0].Targets)+got[0].Unlisted)
			require.Equal(t, tc.all, got[0].Unlisted == 0)
			require.Len(t, got[0].Targets[0].Message, tc.message)
		})
	}
}

func TestMetrics_DropsRemovedProvider(t *testing.T) {
	t.Parallel()
	inner, names := fake.New("f"), []string{"a", "b"}
	registry := prometheus.NewRegistry()
	acts := &providercheck.Activities{
		Lookup:  func(string) (providers.Provider, func(), bool) { return inner, func() {}, true },
		Names:   func() []string { return names },
		Metrics: providercheck.NewMetrics(registry),
	}
	countSeries := func(only ...string) int {
		_, err := acts.CheckProviders(t.Context(), only)
		require.NoError(t, err)
		n, err := testutil.GatherAndCount(registry)
		require.NoError(t, err)
		return n
	}
	require.Equal(t, 8, countSeries(), "two targets, a duration and a time each")
	names = []string{"a"}
	require.Equal(t, 8, countSeries("a"), "a partial check keeps the other providers' series")
	require.Equal(t, 4, countSeries())
}

// Check bypasses the provider decorators, which add tracing and logging to other calls.
func TestCheck_InheritsSpanAndLogger(t *testing.T) {
	t.Parallel()
	var got trace.SpanContext
	checked := checker{fake.New("f"), func(ctx context.Context) []providers.TargetStatus {
		got = trace.SpanContextFromContext(ctx)
		providers.Logger(ctx).Info("checked")
		return nil
	}}
	acts := &providercheck.Activities{
		Lookup: func(string) (providers.Provider, func(), bool) { return checked, func() {}, true },
		Names:  func() []string { return []string{"lab"} },
	}
	var log bytes.Buffer
	traces := sdktrace.NewTracerProvider()
	defer func() { _ = traces.Shutdown(context.WithoutCancel(t.Context())) }()
	ctx, span := traces.Tracer("test").Start(t.Context(), "the caller")
	defer span.End()
	_, err := acts.CheckProviders(providers.WithLogger(ctx, slog.New(slog.NewTextHandler(&log, nil))), nil)
	require.NoError(t, err)
	require.True(t, got.IsValid())
	require.Equal(t, span.SpanContext(), got)
	require.Contains(t, log.String(), "msg=checked provider=lab")
}

type hourly struct{ providers.Provider }

func (hourly) BillingIncrement() time.Duration { return time.Hour }

func TestCheck_ReportsBillingIncrement(t *testing.T) {
	t.Parallel()
	all := map[string]providers.Provider{"hourly": hourly{fake.New("f")}, "exact": fake.New("f")}
	acts := providercheck.Activities{
		Lookup: func(name string) (providers.Provider, func(), bool) { return all[name], func() {}, true },
	}
	results, err := acts.CheckProviders(t.Context(), []string{"hourly", "exact"})
	require.NoError(t, err)
	require.Equal(t, time.Hour, results[0].BillingIncrement)
	require.Zero(t, results[1].BillingIncrement)
}

func TestCheck_AddsWorkerTargetsEvenIfTheBackendHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := checker{fake.New("f"), func(ctx context.Context) []providers.TargetStatus {
			<-ctx.Done()
			return []providers.TargetStatus{{Target: "x", Reason: providers.ReasonTimeout}}
		}}
		acts := providercheck.Activities{
			Lookup: func(string) (providers.Provider, func(), bool) { return slow, func() {}, true },
			WorkerTargets: func(ctx context.Context, name string) []providers.TargetStatus {
				return []providers.TargetStatus{{Target: name, Ready: ctx.Err() == nil}}
			},
		}
		results, err := acts.CheckProviders(t.Context(), []string{"slow"})
		require.NoError(t, err)
		require.Len(t, results[0].Targets, 2)
		require.Equal(t, providers.TargetStatus{Target: "slow", Ready: true}, results[0].Targets[1])
	})
}

func TestCheck_ReportsAPassingErrorOnlyIfItRepeats(t *testing.T) {
	t.Parallel()
	// Each answer has the reasons of the targets. Every answer must be used.
	for answers, want := range map[string]string{
		"Reachable":                              "Reachable",
		"Unauthorized":                           "Unauthorized",
		"APIError, Reachable":                    "Reachable",
		"Unreachable, Reachable":                 "Reachable",
		"APIError, Timeout":                      "APIError",
		"APIError Reachable, Reachable APIError": "Reachable Reachable",
	} {
		left := strings.Split(answers, ", ")
		p := checker{fake.New("f"), func(context.Context) (all []providers.TargetStatus) {
			for i, reason := range strings.Fields(left[0]) {
				all = append(all, providers.TargetStatus{Target: fmt.Sprint("t", i), Reason: reason, Ready: reason == "Reachable"})
			}
			left = left[1:]
			return all
		}}
		acts := &providercheck.Activities{Lookup: activitytest.Instances(p, func() {}).Lookup}
		synctest.Test(t, func(t *testing.T) {
			results, err := activitytest.Run[[]providercheck.Result](t, acts.CheckProviders, []string{"f"})
			require.NoError(t, err)
			var got []string
			for _, target := range results[0].Targets {
				got = append(got, target.Reason)
			}
			require.Equal(t, want, strings.Join(got, " "), answers)
			require.Empty(t, left, answers)
		})
	}
}

package providertest

import (
	"context"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func checkRows() []Row {
	return []Row{
		{
			Name: "CheckHasOneEntryPerTarget", Section: "8", Needs: "Checker", run: checkHasOneEntryPerTarget,
			Breaks: "the provider check tracks each target by position and name, and reports false transitions",
		},
		{
			Name: "CheckReturnsWithItsContext", Section: "8", Needs: "Checker", run: checkReturnsWithItsContext,
			Breaks: "providers are checked under one timeout, so a hung check fails the others",
		},
		{
			Name: "CheckTellsAnOutage", Section: "8", Needs: "Checker Lab.Break", run: checkTellsAnOutage,
			Breaks: "an unreachable backend appears ready, or its targets disappear without an alert",
		},
		{
			Name: "CheckCalledOffLeavesOthersAlone", Section: "8", Needs: "Checker Lab.Stall", run: checkLeavesOthersAlone,
			Breaks: "a check timeout closes the connection of a create in progress",
		},
	}
}

// checkRepeats is how often Check is repeated to verify that its order is stable.
const checkRepeats = 5

func (f *fixture) checker() providers.Checker {
	f.Helper()
	checker, ok := providers.As[providers.Checker](f.p)
	require.True(f, ok, "Suite.Checker is set, but the provider is not a Checker")
	return checker
}

func (f *fixture) targets(ctx context.Context) []string {
	f.Helper()
	names := []string{}
	for _, status := range f.checker().Check(ctx) {
		require.NotEmpty(f, status.Target)
		require.NotEmpty(f, status.Reason, "reason of %s", status.Target)
		require.Equal(f, status.Ready, status.Reason == providers.ReasonReachable,
			"%s: Ready contradicts reason %s", status.Target, status.Reason)
		require.NotContains(f, names, status.Target, "duplicate target")
		names = append(names, status.Target)
	}
	require.NotEmpty(f, names, "Check must return at least one target")
	return names
}

func checkHasOneEntryPerTarget(f *fixture) {
	first := f.targets(f.Context())
	for range checkRepeats {
		require.Equal(f, first, f.targets(f.Context()), "the order must be stable")
	}
}

// checkTellsAnOutage creates an instance first, because a backend that was never used may have
// nothing to fail on.
func checkTellsAnOutage(f *fixture) {
	f.createNew()
	want := f.targets(f.Context())
	heal := f.suite.Lab.Break(f.hostT, f.p)
	defer heal()
	got := f.checker().Check(f.Context())
	require.Len(f, got, len(want), "Check must return every target")
	for i, status := range got {
		require.Equal(f, want[i], status.Target)
		require.False(f, status.Ready, "%s is ready during an outage", status.Target)
		require.NotEmpty(f, status.Reason, "reason of %s", status.Target)
		require.NotEmpty(f, status.Message, "message of %s", status.Target)
	}
}

func checkLeavesOthersAlone(f *fixture) {
	checker := f.checker()
	require.NoError(f, f.cancelDuringGet(func(ctx context.Context, _ string) error { checker.Check(ctx); return nil }))
}

func checkReturnsWithItsContext(f *fixture) {
	want := f.targets(f.Context())
	cancelled, cancel := context.WithCancel(f.Context())
	cancel()
	var got []providers.TargetStatus
	err := f.callPromptly(cancelled, call{"check", func(ctx context.Context) error {
		got = f.checker().Check(ctx)
		return nil
	}})
	require.NoError(f, err)
	require.Len(f, got, len(want), "Check must return every target")
	for i, status := range got {
		require.Equal(f, want[i], status.Target)
	}
}

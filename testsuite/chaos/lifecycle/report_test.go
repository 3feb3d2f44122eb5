package lifecycle

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// printReport returns the last output line and the outcome of a run with full fault coverage.
func printReport(t *testing.T, res result) (last string, passed bool) {
	t.Helper()
	var out bytes.Buffer
	s := &suite{settings: settings{Seed: 7, Operations: defaultOperations}, backend: testInjector(t)}
	id := create(t, s.backend.backend, zones[0], 1)
	for op := range faultTable() {
		for range forceAfterCalls * len(faultTable()[op]) {
			s.backend.draw(op, id)
		}
	}
	s.kills.Store(minKills)
	s.accepted.Store(minAccepted)
	passed = s.report(res).Print(&out)
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	return lines[len(lines)-1], passed
}

func TestReport_SummarisesAndFailsOnAnyViolation(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		v    result
		line string
	}{
		"nothing":      {result{}, "chaos: operations=300 kills=8 duplicates=0 leaks=0 lost=0"},
		"a duplicate":  {result{Duplicates: 1}, "chaos: operations=300 kills=8 duplicates=1 leaks=0 lost=0"},
		"a leak":       {result{Leaks: 1}, "chaos: operations=300 kills=8 duplicates=0 leaks=1 lost=0"},
		"a lost proxy": {result{Lost: 1}, "chaos: operations=300 kills=8 duplicates=0 leaks=0 lost=1"},
	} {
		last, passed := printReport(t, c.v)
		require.Equal(t, c.line, last, name)
		require.Equal(t, name == "nothing", passed, name)
	}
}

func TestProxyClient_TracksAcceptedOperations(t *testing.T) {
	t.Parallel()
	c := &proxyClient{accepted: &new(suite).accepted}
	spec := testExpectation().Spec
	previous := v1.Proxy{Status: v1.ProxyStatus{ProviderID: "zone-a/a-1"}}
	for _, step := range []struct {
		op      operation
		attempt int
		want    expectation
	}{
		{operation{Kind: kindCreate, Spec: spec}, 3, expectation{Exists: true, Spec: spec}},
		{operation{Kind: kindHold}, 1, expectation{Exists: true, Held: true, Spec: spec}},
		{operation{Kind: kindReplace}, 2, expectation{Exists: true, Held: true, Spec: spec}},
		{operation{Kind: kindReplace}, 1, expectation{Exists: true, Held: true, Spec: spec, Replaced: "zone-a/a-1"}},
		{operation{Kind: kindResume}, 1, expectation{Exists: true, Spec: spec, Replaced: "zone-a/a-1"}},
		{operation{Kind: kindHold}, 1, expectation{Exists: true, Held: true, Spec: spec, Replaced: "zone-a/a-1"}},
		{operation{Kind: kindDelete}, 1, expectation{Held: true, Spec: spec, Replaced: "zone-a/a-1"}},
		{operation{Kind: kindCreate, Spec: spec}, 1, expectation{Exists: true, Spec: spec, Replaced: "zone-a/a-1"}},
	} {
		c.expectation.Pending = "asked"
		c.accept(step.op, previous, step.attempt)
		require.Equal(t, step.want, c.expectation, step.op.Kind)
	}
	require.EqualValues(t, 8, c.accepted.Load())
}

func TestBackend_DeletingInstanceIsNotLive(t *testing.T) {
	t.Parallel()
	b := newBackend()
	id := create(t, b, zones[0], 1)
	require.True(t, b.isLive(id))
	require.NoError(t, b.Delete(t.Context(), id))
	require.False(t, b.isLive(id))
	_, err := b.Get(t.Context(), id)
	require.NotErrorIs(t, err, providers.ErrNotFound)
}

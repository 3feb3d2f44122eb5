package lifecycle

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestScript_IsDeterministicAndValid(t *testing.T) {
	t.Parallel()
	seen := map[kind]int{}
	for seed := range uint64(50) {
		plan := func() []operation { return script("p", 20, minFaultPhase, rand.New(rand.NewPCG(seed, 1))) }
		again := plan()
		require.Equal(t, plan(), again)
		exists, held, ids := false, false, map[string]bool{}
		for _, op := range plan() {
			seen[op.Kind]++
			require.Equal(t, op.Kind == kindCreate, !exists, "create exactly when the proxy does not exist")
			require.Equal(t, op.Kind == kindCreate || op.Kind == kindChange, op.Spec.Port > 0)
			require.False(t, op.Kind == kindResume && !held)
			require.False(t, ids[op.RequestID], "request IDs are unique")
			require.NoError(t, validIfAny(op))
			ids[op.RequestID] = true
			exists = op.Kind != kindDelete
			held = exists && op.Kind != kindCreate && op.Kind != kindResume && (held || op.Kind == kindHold)
		}
	}
	require.Len(t, seen, 6, "each kind: %v", seen)
}

func validIfAny(op operation) error {
	if op.Spec.Port == 0 {
		return nil
	}
	return op.Spec.Validate()
}

func TestParseSettings(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seed, operations string
		want             settings
		wantErr          string
	}{
		"both are given":    {"7", "250", settings{7, 250}, ""},
		"only the seed":     {"7", "", settings{7, defaultOperations}, ""},
		"invalid seed":      {"x", "", settings{}, envSeed + `: "x"`},
		"too few":           {"7", "10", settings{}, envOperations + `: "10"`},
		"not a number":      {"7", "many", settings{}, envOperations + `: "many"`},
		"a negative number": {"-7", "", settings{}, envSeed + `: "-7"`},
	} {
		got, err := parseSettings(func(key string) string {
			return map[string]string{envSeed: c.seed, envOperations: c.operations}[key]
		})
		if c.wantErr != "" {
			require.ErrorContains(t, err, c.wantErr, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, c.want, got, name)
	}
}

func TestSimulator_BootsDisruptsAndDeletes(t *testing.T) {
	t.Parallel()
	b := newBackend()
	s := &simulator{backend: b, random: rand.New(rand.NewPCG(1, 1)), disrupted: map[string]bool{}}
	id := create(t, b, zones[0], 1)
	step := func(n int, faulty bool) {
		for range n {
			s.step(faulty)
		}
	}
	step(200, false)
	got, err := b.Get(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, providers.StateRunning, got.State, "the instance boots and stays up without faults")

	step(5000, true)
	got, err = b.Get(t.Context(), id)
	require.True(t, err != nil || got.State == providers.StateTerminated, "the instance vanishes or stops during faults")

	create(t, b, zones[0], 2)
	step(5000, true)
	got, err = b.Get(t.Context(), zones[0]+"/a-2")
	require.NoError(t, err)
	require.Equal(t, providers.StateRunning, got.State, "each UID is disrupted only once")
	require.NoError(t, b.Delete(t.Context(), got.ID))
	step(200, false)
	_, err = b.Get(t.Context(), got.ID)
	require.ErrorIs(t, err, providers.ErrNotFound, "the deletion completes")
}

func TestCoverageGaps(t *testing.T) {
	t.Parallel()
	s := &suite{settings: settings{Operations: defaultOperations}, backend: testInjector(t)}
	s.kills.Store(minKills - 1)
	s.accepted.Store(minAccepted - 1)
	require.Len(t, s.coverageGaps(), 2+len(s.backend.missing()))
	s.kills.Store(minKills)
	s.accepted.Store(minAccepted)
	require.Len(t, s.coverageGaps(), len(s.backend.missing()))
	require.NotEmpty(t, s.backend.missing())
}

func TestOutage_EndsWithinFaultPhase(t *testing.T) {
	t.Parallel()
	require.Less(t, latestOutage+outage, minFaultPhase)
}

func TestFaultPhaseDone_WaitsForCoverage(t *testing.T) {
	t.Parallel()
	s := &suite{settings: settings{Operations: defaultOperations}, backend: testInjector(t)}
	s.accepted.Store(minAccepted)
	s.kills.Store(minKills)
	require.False(t, s.faultPhaseDone(minFaultPhase), "some faults have not been injected yet")
	for _, name := range s.backend.missing() {
		s.backend.counts[name]++
	}
	for name, c := range map[string]struct {
		elapsed  time.Duration
		accepted int64
		kills    int64
		want     bool
	}{
		"covered and long enough": {minFaultPhase, minAccepted, minKills, true},
		"too short":               {minFaultPhase - 1, minAccepted, minKills, false},
		"too few operations":      {minFaultPhase, minAccepted - 1, minKills, false},
		"too few kills":           {minFaultPhase, minAccepted, minKills - 1, false},
		"maximum duration":        {maxFaultPhase, 0, 0, true},
	} {
		s.accepted.Store(c.accepted)
		s.kills.Store(c.kills)
		require.Equal(t, c.want, s.faultPhaseDone(c.elapsed), name)
	}
}

func TestOperationsFor_AssignsEveryOperation(t *testing.T) {
	t.Parallel()
	for _, n := range []int{minOperations, defaultOperations, defaultOperations + 1} {
		sum := 0
		for i := range proxies {
			sum += operationsFor(n, i)
		}
		require.Equal(t, n, sum)
	}
}

package providertest_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// mutant is a provider with one deliberate bug, and the row that must catch it.
type mutant struct {
	row         string
	wantFailure string   // substring of the row's failure message
	alsoFails   []string // other rows that must fail
	opts        []fake.Option
	mutate      func(*mutated)
}

// mutantTimeout bounds the waits of a failing row. It is virtual time, so it only has to exceed
// the fake's own delays.
const mutantTimeout = 300 * time.Millisecond

// Each mutant must fail exactly the rows that it declares.
func TestSuite_CatchesEveryMutant(t *testing.T) {
	t.Parallel()
	for name, m := range mutants() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := m.suite()
			failed := []string{}
			declared := append([]string{m.row}, m.alsoFails...)
			for _, row := range providertest.Rows() {
				skipped := s.LeftOut(row, m.profile(t, s)) != ""
				if skipped || row.Apart && !slices.Contains(declared, row.Name) { // a subprocess per mutant is too slow
					continue
				}
				found := failures(t, s, row.Name)
				if len(found) > 0 {
					failed = append(failed, row.Name)
				}
				if row.Name == m.row {
					require.NotEmpty(t, found, "row %s missed the mutant", m.row)
					require.Contains(t, strings.Join(found, "\n"), m.wantFailure)
				}
			}
			require.Subset(t, failed, declared)
			require.Subset(t, append(declared, concurrentRows()...), failed)
		})
	}
}

func (m mutant) suite() providertest.Suite {
	return reference(func(f *fake.Faults) providers.Provider {
		w := newMutated(f)
		m.mutate(w)
		return w
	}, m.opts...)
}

func (m mutant) profile(t *testing.T, s providertest.Suite) providers.Profile {
	t.Helper()
	profiler, ok := providers.As[providers.Profiler](s.New(t))
	require.True(t, ok)
	return profiler.Profile()
}

// A row without a mutant might be unable to fail.
func TestRows_AllHaveMutants(t *testing.T) {
	t.Parallel()
	caught := map[string]bool{}
	for _, m := range mutants() {
		caught[m.row] = true
	}
	for _, row := range providertest.Rows() {
		require.True(t, caught[row.Name], "row %s has no mutant", row.Name)
		require.NotEmpty(t, row.Section, row.Name)
		require.NotEmpty(t, row.Breaks, row.Name)
		for _, report := range row.Reports {
			require.Regexp(t, `^[\w-]+/[\w-]+#[1-9][0-9]*$`, report, row.Name)
		}
	}
}

// This is the control: the wrapper alone must not fail any row.
func TestSuite_PassesUnmodifiedMutant(t *testing.T) {
	t.Parallel()
	m := mutant{mutate: func(*mutated) {}}
	s := m.suite()
	for _, row := range providertest.Rows() {
		if s.LeftOut(row, defaultProfile()) == "" {
			require.Empty(t, failures(t, s, row.Name), row.Name)
		}
	}
}

func TestMutants_NameExistingRows(t *testing.T) {
	t.Parallel()
	rows := []string{}
	for _, row := range providertest.Rows() {
		require.NotContains(t, rows, row.Name, "duplicate row name")
		rows = append(rows, row.Name)
	}
	for name, m := range mutants() {
		require.Subset(t, rows, append([]string{m.row}, m.alsoFails...), name)
	}
	require.Subset(t, rows, concurrentRows())
}

// concurrentRows returns the rows whose outcome depends on scheduling. They must fail for
// mutants that declare them and may fail for any other.
func concurrentRows() []string {
	return []string{
		"ConcurrentCreatesAreApart", "ConcurrentCreatesOfOneNameMakeOne", "ThreeCreatesMakeOne", "OneUIDWinsAName",
		"CreateAndDeleteMayOverlap", "ListMayOverlapOthers", "GetMayOverlapDeletes",
	}
}

func mutants() map[string]mutant {
	all := map[string]mutant{}
	for _, part := range []map[string]mutant{
		createMutants(), identityMutants(), getMutants(), deleteMutants(), listMutants(), callMutants(), checkMutants(),
		outageMutants(), incompleteListMutants(), refusalMutants(),
		concurrencyMutants(), overlapMutants(), adoptionMutants(), secretMutants(), observabilityMutants(), payloadMutants(),
		secondaryMutants(), leftoverMutants(), prepareMutants(),
		axesCreateMutants(), axesMarkMutants(), axesStateMutants(), axesPartMutants(), axesAsyncMutants(),
		axesCallMutants(), axesTraceMutants(),
	} {
		maps.Copy(all, part)
	}
	return all
}

func TestBecomesRunning_RejectsSlowStartOfImmediateProvider(t *testing.T) {
	t.Parallel()
	s := mutant{mutate: func(w *mutated) {
		ready := time.Now().Add(25 * time.Second)
		w.mapGet(func(i *providers.Instance) {
			if time.Now().Before(ready) {
				i.State = providers.StateProvisioning
			}
		})
	}}.suite()
	s.RunningWithin, s.Poll = time.Minute, time.Second
	require.Contains(t, strings.Join(failures(t, s, "BecomesRunning"), "\n"), "immediate readiness")
}

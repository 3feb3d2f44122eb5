package sitestats

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func restored(t *testing.T, saved Saved) *Table {
	t.Helper()
	text, err := json.Marshal(saved)
	require.NoError(t, err)
	var read Saved
	require.NoError(t, json.Unmarshal(text, &read))
	require.True(t, read.IsValid())
	table := New()
	table.Restore(read)
	return table
}

func TestRestore_GivesTheSameReport(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			name := func() string { return string(rune('a' + random.IntN(2))) }
			table := New()
			for range 600 {
				table.Add(Sample{
					Token: name(), Site: name(), Exit: Exit{ID: name(), Proxy: "p", Provider: name()},
					Outcome: Outcome(random.IntN(int(outcomes))), Latency: time.Duration(random.IntN(900)) * time.Millisecond,
					Sent: random.Int64N(9), Received: random.Int64N(900), Status: 200 + random.IntN(3),
				})
				<-time.After(2 * time.Second)
			}
			saved := table.Save()
			<-time.After(time.Duration(seed) * 2 * Step) // the gateway is down
			want, err := json.Marshal(table.Report(Query{Limit: 9, Price: priceByProvider}))
			require.NoError(t, err)
			got, err := json.Marshal(restored(t, saved).Report(Query{Limit: 9, Price: priceByProvider}))
			require.NoError(t, err)
			require.JSONEq(t, string(want), string(got))
		})
	}
}

func TestSaved_RejectsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	require.False(t, Saved{Exits: []savedRow{{Causes: []Outcome{outcomes}}}}.IsValid())
}

func TestTable_RevisionFollowsEveryChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Table){
		"Add":         func(table *Table) { table.Add(Sample{Site: "example.com", Outcome: OK}) },
		"AddRefusal":  func(table *Table) { table.AddRefusal("crawler", "example.com", "deny", nil) },
		"EndFailures": func(table *Table) { table.EndFailures("example.com") },
		"Restore":     func(table *Table) { table.Restore(Saved{}) },
		"Take":        func(table *Table) { table.Take() },
	} {
		table := New()
		before := table.Revision()
		table.Save()
		require.Equal(t, before, table.Revision())
		change(table)
		require.NotEqual(t, before, table.Revision(), name)
	}
}

func TestTable_AddedCountsOnlyThisProcessAndNeverFalls(t *testing.T) {
	t.Parallel()
	earlier := New()
	for _, outcome := range Failures() {
		earlier.Add(Sample{Site: "example.com", Outcome: outcome})
		earlier.Add(Sample{Site: "example.com", Outcome: outcome, Reported: true})
	}
	later := New()
	later.Restore(earlier.Take())

	added := map[string]int64{}
	for _, outcome := range Failures() {
		added[outcome.Cause()] = earlier.Added(outcome)
		require.Zero(t, later.Added(outcome))
	}
	require.Equal(t, later.Report(Query{}).Total.Failures, added)
}

package budget

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

func TestLedger_SaysThatARenamedBudgetCountsFromZero(t *testing.T) {
	t.Parallel()
	monthly := func(s usage.Subject) Budget { return Budget{Subject: s, Bytes: 1e12, Per: PerMonth, ResetDay: 28} }
	kept := usage.Subject{Provider: "kept"}
	l := newTestLedger(Options{}, monthly(aws), monthly(kept))
	l.Count("kept", "", 1)
	l.pass(day)
	l.spend(400e9)

	l.SetBudgets([]Budget{monthly(usage.Subject{Provider: "amazon"}), monthly(kept), monthly(shop)})
	l.Count("amazon", "", 1)
	report := l.Report()
	require.Contains(t, report[0].Error, "it does not count the 400GB that provider aws used in this period")
	require.Contains(t, report[0].Error, "; lower its bytes by that much until 2027-01-28")
	require.Empty(t, report[1].Error, "it is older")
	require.Empty(t, report[2].Error, "a provider does not become a token")

	small := monthly(usage.Subject{Provider: "amazon"})
	small.Bytes = 400e9
	l.SetBudgets([]Budget{small, monthly(kept)})
	l.pass(day)
	require.Contains(t, l.Report()[0].Error, "; put the old name back until", "nothing would be left")
	l.pass(day)
	require.Empty(t, l.Report()[0].Error)
}

func TestLedger_GivesTheUsageOfAFormerNameInItsUnit(t *testing.T) {
	t.Parallel()
	for used, want := range map[int]string{7: "7B", 12_468: "12.5kB", 999_999_999: "1GB", 1_500_000_000_123: "1.5TB"} {
		l := newTestLedger(Options{}, Budget{Subject: aws, Bytes: 2e12, Per: PerDay})
		l.spend(used)
		l.SetBudgets([]Budget{{Subject: usage.Subject{Provider: "amazon"}, Bytes: 2e12, Per: PerDay}})
		require.Contains(t, l.Report()[0].Error, "it does not count the "+want+" that")
	}
}

package budget

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

func TestParse_ReadsBudgets(t *testing.T) {
	t.Parallel()
	budgets, err := Parse(`
- {provider: AWS, bytes: 500GB, per: Month, resetDay: 15}
- {provider: aws, bytes: 1.5 GiB, per: day}
- {token: 007, bytes: 1234567B, per: month}
- {token: no, bytes: 1000PB, per: day}`)
	require.NoError(t, err)
	require.Equal(t, []Budget{
		{aws, 500e9, PerMonth, 15},
		{aws, 3 << 29, PerDay, 0},
		{usage.Subject{Token: "007"}, 1234567, PerMonth, 1},
		{usage.Subject{Token: "no"}, 1e18, PerDay, 0},
	}, budgets)

	again, err := Parse(Format(budgets))
	require.NoError(t, err)
	require.Equal(t, budgets, again)
}

func TestParse_NamesTheFieldAndTheFix(t *testing.T) {
	t.Parallel()
	sized := func(size string) string { return "[{token: a, per: day, bytes: " + size + "}]" }
	const valid = "{token: a, bytes: 1GB, per: day}"
	for text, want := range map[string]string{
		sized("500"):             `[0].bytes: "500" has no unit; write 500GB`,
		sized("500G"):            "unclear unit; write 500GB",
		sized("500Gi"):           "unclear unit; write 500GiB",
		sized("5Gb"):             "could mean bits; write 5GB",
		sized("5 gigs"):          "unknown unit",
		sized("0"):               "would allow no traffic",
		sized("0GB"):             "would allow no traffic",
		sized("-1GB"):            "is not a size",
		sized(`"1,5GB"`):         "is not a size",
		sized("0.5B"):            "out of range",
		sized("18446744074GB"):   "out of range",
		"[{token: a, per: day}]": "bytes: is required",

		"[{token: a, bytes: 1GB}]":                           "per: is required",
		"[{token: a, bytes: 1GB, per: week}]":                "use day or month",
		"[{token: a, bytes: 1GB, per: day, resetDay: 2}]":    "resetDay: has no effect",
		"[{token: a, bytes: 1GB, per: month, resetDay: 0}]":  "use 1 to 28",
		"[{token: a, bytes: 1GB, per: month, resetDay: 29}]": "use 1 to 28",
		"[{bytes: 1GB, per: day}]":                           "needs a provider or a token",
		"[{token: a, provider: b, bytes: 1GB, per: day}]":    "has both",
		"[" + valid + ", " + valid + "]":                     "[1]: is a second budget per day",
		"[" + strings.Repeat(valid+",", maxBudgets+1) + "]":  "use at most 200",
	} {
		_, err := Parse(text)
		require.ErrorContains(t, err, want, text)
	}
}

func TestFormatSize_IsExactAndShort(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"1B", "999B", "1kB", "1KiB", "1.5GB", "500GB", "20GiB", "1234567B", "1000PB"} {
		size, err := parseSize(text)
		require.NoError(t, err)
		require.Equal(t, text, formatSize(size))
	}
}

func TestPeriod_BeginsAtMidnightInUTC(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		budget          Budget
		now, start, end string
	}{
		{Budget{Per: PerDay}, "2026-12-31T20:00:00-05:00", "2027-01-01", "2027-01-02"},
		{Budget{Per: PerMonth, ResetDay: 1}, "2026-12-31T23:59:59Z", "2026-12-01", "2027-01-01"},
		{Budget{Per: PerMonth, ResetDay: 15}, "2027-01-14T23:59:59Z", "2026-12-15", "2027-01-15"},
		{Budget{Per: PerMonth, ResetDay: 28}, "2027-02-28T00:00:00Z", "2027-02-28", "2027-03-28"},
	} {
		now, err := time.Parse(time.RFC3339, c.now)
		require.NoError(t, err)
		start, end := c.budget.period(now)
		require.Equal(t, c.start+"T00:00:00Z", start.Format(time.RFC3339))
		require.Equal(t, c.end+"T00:00:00Z", end.Format(time.RFC3339))
	}
}

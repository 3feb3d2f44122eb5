package runsummary

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func allowing(t *testing.T, text string) Allowance {
	t.Helper()
	allowed, err := ParseAllowance(text)
	require.NoError(t, err)
	return allowed
}

func ledgerWith(served, missing uint64) *Ledger {
	ledger := NewLedger()
	for id := range served {
		ledger.Add(answer(id + 1))
	}
	for id := range missing {
		ledger.Add(miss(served+id+1, runlink.MissedByServerError))
	}
	return ledger
}

func TestParseAllowance_RefusesAllButANumberOrAShare(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "%", "-1", "+1", "0.02", "2,5%", "101%", "NaN%", "1e1%", "0x10", "2 %", "ten", "99999999999999999999",
	} {
		_, err := ParseAllowance(text)
		require.ErrorContains(t, err, "write 20 or 2%", text)
	}
}

func TestShortfall_BeginsBeyondTheAllowance(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		served, missing uint64
		allowed         string
		isWhole         bool
	}{
		{1, 0, "0", true},
		{9999, 1, "0", false},
		{9999, 1, "0%", false},
		{5, 20, "20", true},
		{5, 21, "20", false},
		{98, 2, "2%", true},
		{97, 2, "2%", false},
		{9943, 57, "0.57%", true},
		{1, 500, "100%", true},
		{0, 500, "100%", false},
		{0, 0, "20", false},
	} {
		shortfall := ledgerWith(row.served, row.missing).Shortfall(allowing(t, row.allowed))
		require.Equal(t, row.isWhole, shortfall == "", row)
	}
}

func TestShortfall_GivesValuesThatWouldAcceptTheCrawl(t *testing.T) {
	t.Parallel()
	value := regexp.MustCompile(`--max-missing (\S+)`)
	for served := range uint64(40) {
		for missing := range uint64(5) {
			ledger := ledgerWith(7*served+1, missing)
			if missing%2 == 0 {
				ledger.NoteGap()
			}
			advice := value.FindAllStringSubmatch(ledger.Shortfall(Allowance{}), -1)
			require.Len(t, advice, 2)
			for _, match := range advice {
				require.Empty(t, ledger.Shortfall(allowing(t, match[1])))
			}
		}
	}
}

func TestShortfall_NamesItsReason(t *testing.T) {
	t.Parallel()
	lost := times(1, unanswered)
	for want, row := range map[string]struct {
		host   got
		change func(*Summary)
	}{
		"^$": {host: lostAt(1, refused(runlink.ForPage, "robots"), failed(runlink.ForScript, unanswered))},
		"^1 page is missing; --max-missing 1 or --max-missing 34% would accept that$": {host: lostAt(2, lost)},
		"^no site has served a page$": {host: lostAt(0, pages{IsNoPage: true, count: 1})},
		"cut short by SIGTERM":        {lostAt(1), func(s *Summary) { s.CutShortBy = "SIGTERM" }},
		"^curl was still running":     {lostAt(1), func(s *Summary) { s.LeftBehind = "curl" }},
	} {
		require.Regexp(t, want, crawlOf(t, hosts{"a.example": row.host}, row.change).Shortfall)
	}
	require.Empty(t, crawlOf(t, nil, func(s *Summary) { s.CommandExitCode = nil }).Shortfall)
}

func TestShortfall_DoesNotTrustTheCountsOfAWorkerThatHasDied(t *testing.T) {
	t.Parallel()
	ledger := ledgerOf(answer(1), beganAt(1, pending(2)))
	require.Empty(t, ledger.Shortfall(Allowance{}), "a request that is under way is not missing")

	ledger.NoteGap()
	require.Regexp(t, "^1 page is missing, and the worker was down.* --max-missing 2 ", ledger.Shortfall(Allowance{}))
	ledger.Add(beganAt(2, answer(2)))
	require.Regexp(t, "^the worker was down.* --max-missing 1 ", ledger.Shortfall(Allowance{}))
}

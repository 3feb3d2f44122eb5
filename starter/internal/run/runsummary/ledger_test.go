package runsummary

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func answer(id uint64) runlink.Request { return runlink.Request{ID: id, Host: "a.example"} }

func miss(id uint64, cause runlink.Miss) runlink.Request {
	url := fmt.Sprint("https://a.example/?a&p=", id)
	return runlink.Request{ID: id, Host: "a.example", Miss: cause, URL: url, Site: "a.example"}
}

func pending(id uint64) runlink.Request {
	r := miss(id, runlink.MissedByCut)
	r.IsPending = true
	return r
}

func beganAt(began int64, r runlink.Request) runlink.Request {
	r.Began = began
	return r
}

func noPage(r runlink.Request) runlink.Request {
	r.IsNoPage = true
	return r
}

func ledgerOf(requests ...runlink.Request) *Ledger {
	ledger := NewLedger()
	ledger.Add(requests...)
	return ledger
}

func summaryAfter(requests ...runlink.Request) *Summary {
	ledger := ledgerOf(requests...)
	ledger.CutPending()
	var traffic runlink.Traffic
	traffic.Site("a.example")
	s := &Summary{CommandExitCode: new(0)}
	s.SetTraffic(traffic, ledger)
	return s
}

func TestLedger_HasAPageAsMissingUnlessALaterTryHasGotAnAnswer(t *testing.T) {
	t.Parallel()
	type tries = []runlink.Request
	first := func(r runlink.Request) runlink.Request { return beganAt(1, r) }
	second := func(r runlink.Request) runlink.Request { return beganAt(2, r) }
	served := answer(1)
	ban := miss(1, runlink.MissedByBan)
	broken := miss(1, runlink.MissedByServerError)
	disallowed := miss(1, runlink.MissedByRule)
	unused := miss(9, runlink.MissedUnasked)
	for name, row := range map[string]struct {
		tries tries // in the order in which they have ended
		want  string
	}{
		"a retry":                          {tries{first(ban), second(served)}, ""},
		"a retry that has ended first":     {tries{second(served), first(ban)}, ""},
		"an earlier answer":                {tries{first(served), second(ban)}, "banned×1"},
		"an earlier answer that was slow":  {tries{second(ban), first(served)}, "banned×1"},
		"another page":                     {tries{first(ban), second(answer(2))}, "banned×1"},
		"the last try's cause":             {tries{first(ban), second(broken)}, "server error×1"},
		"also if it has ended first":       {tries{second(broken), first(ban)}, "server error×1"},
		"a retry that a rule refuses":      {tries{first(broken), second(disallowed)}, ""},
		"a retry that a browser drops":     {tries{first(broken), second(noPage(ban))}, "server error×1"},
		"an asset":                         {tries{noPage(broken)}, ""},
		"a request that has ended":         {tries{pending(1), served}, ""},
		"one that has failed":              {tries{pending(1), broken}, "server error×1"},
		"one that never ends":              {tries{pending(1)}, "cut by the fleet×1"},
		"one that its retry has overtaken": {tries{first(pending(1)), second(served)}, ""},
		"tunnels without a request":        {tries{unused, unused}, "tunnel without a request×1"},
		"a tunnel before a request":        {tries{unused, disallowed}, ""},
		"a tunnel after a request":         {tries{served, unused}, ""},
	} {
		s := summaryAfter(row.tries...)
		require.Equal(t, row.want, DescribeMisses(s.Missing.Causes), name)
		require.Equal(t, row.want != "", s.Missing.Pages == 1, name)
	}
}

func TestLedger_RemembersARetryUntilItsEarlierTryHasEnded(t *testing.T) {
	t.Parallel()
	ledger := ledgerOf(beganAt(2, answer(1)))
	for id := range uint64(maxRecentAnswers) {
		ledger.Add(answer(id + 2))
	}
	ledger.Add(beganAt(1, miss(1, runlink.MissedInQueue)))
	require.Zero(t, ledger.MissingPages())
}

func TestLedger_CountsRequestsApartFromPages(t *testing.T) {
	t.Parallel()
	emptyTunnel := miss(5, runlink.MissedUnanswered)
	emptyTunnel.WasCountedServed = true
	s := summaryAfter(
		noPage(answer(1)), miss(2, runlink.MissedByCut), answer(2),
		miss(3, runlink.MissedInPause), // which was put off
		answer(4), emptyTunnel, miss(6, runlink.MissedUnasked), miss(7, runlink.MissedByRule),
	)
	require.Equal(t, []int64{2, 3}, []int64{s.Served, s.Lost})
	require.Equal(t, []int64{1, 1}, []int64{s.ServedPages, s.RefusedPages})
	require.Equal(t, []int64{2, 1}, []int64{s.Missing.Pages, s.Missing.ByFleet})
}

func TestLedger_CountsEachPageAndListsEachURLOnce(t *testing.T) {
	t.Parallel()
	broken := miss(7, runlink.MissedByServerError)
	broken.Status = 500
	search := func(id uint64) runlink.Request {
		r := beganAt(int64(id), miss(id, runlink.MissedWithoutExit))
		r.Method = "POST"
		r.URL = "https://a.example/search"
		return r
	}
	tunnel := runlink.Request{ID: 9, IsUnique: true, Miss: runlink.MissedByCut, Host: "b.example", Site: "b.example"}
	disallowed := miss(4, runlink.MissedByRule)
	disallowed.Rule = v1.RuleRobots
	requests := []runlink.Request{search(1), broken, search(2), broken, tunnel, disallowed, answer(5)}

	var missing, refused strings.Builder
	require.NoError(t, ledgerOf(requests...).WriteMissing(&missing))
	require.NoError(t, ledgerOf(requests...).WriteRefused(&refused))
	require.Equal(t, []string{
		`{"url":"https://a.example/?a&p=7","cause":"serverError","status":500}`,
		`{"url":"https://a.example/search","cause":"noExit","method":"POST"}`,
	}, strings.Fields(missing.String()))
	require.JSONEq(t, `{"url":"https://a.example/?a&p=4","cause":"rule","rule":"robots"}`, refused.String())

	s := summaryAfter(requests...)
	s.MissingFile = "missing.jsonl"
	require.Contains(t, s.Text(), `
  Pages: 1 served, 4 missing, 1 refused by a rule
  Missing, and listed in missing.jsonl:
    a.example: no exit×2, server error×1
    b.example: cut by the fleet×1
`)
	require.Equal(t, []Doubt{DoubtTunnels, DoubtRetries}, s.Missing.Incomplete)
	require.NotContains(t, s.Text()+s.Shortfall, "p=")
}

func TestLedger_StillCountsThePagesBeyondItsBound(t *testing.T) {
	t.Parallel()
	ledger := ledgerOf(answer(1))
	ledger.missing = newList(2)
	long := miss(2, runlink.MissedByBan)
	long.URL += strings.Repeat("x", 2*urlBytesPerEntry)
	ledger.Add(long)
	require.Empty(t, ledger.missing.entries)
	for _, id := range []uint64{3, 4, 4, 5} {
		ledger.Add(miss(id, runlink.MissedByBan))
	}

	s := &Summary{CommandExitCode: new(0)}
	s.SetTraffic(runlink.Traffic{}, ledger)
	require.Equal(t, []Doubt{DoubtBound}, s.Missing.Incomplete)
	require.Contains(t, s.Shortfall, "4 pages are missing")
}

func TestMissing_CountsTheSitesBeyondItsBoundTogether(t *testing.T) {
	t.Parallel()
	var requests []runlink.Request
	for id := range uint64(maxMissingSites + 3) {
		r := miss(id+1, runlink.MissedUnreachable)
		r.Host = fmt.Sprint(id, ".example")
		r.Site = r.Host
		requests = append(requests, r)
	}
	s := summaryAfter(requests...)
	require.Len(t, s.Missing.Sites, maxMissingSites+1)
	require.Equal(t, runlink.Others, s.Missing.Sites[0].Name)
	require.Equal(t, int64(3), s.Missing.Sites[0].Pages)
	require.Contains(t, s.Text(), "0 served, 10003 missing")
}

// The test is not parallel, because it measures the process's heap.
func TestLedger_OfAMillionPagesWithATenthMissingFitsIn100MiB(t *testing.T) {
	heap := func() int64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapInuse)
	}
	before := heap()
	ledger := NewLedger()
	for i := range uint64(1_000_000) {
		r := answer(i + 1)
		if i%10 == 0 {
			r = miss(i+1, runlink.MissedInQueue)
			r.URL += strings.Repeat("x", 70)
		}
		r.Host = fmt.Sprint("www.site", i/20, ".example")
		ledger.Add(r)
	}
	used := heap() - before

	const gcHeadroom = 2
	t.Logf("%d MiB", used>>20)
	require.Less(t, used*gcHeadroom, int64(100<<20))
	require.EqualValues(t, 100_000, ledger.MissingPages())
	require.NoError(t, ledger.WriteMissing(io.Discard))
}

package runsummary

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func miss(id uint64, cause runlink.Miss) runlink.Page {
	return runlink.Page{ID: id, Miss: cause, URL: fmt.Sprint("https://a.example/?a&p=", id), Site: "a.example"}
}

func shared(page runlink.Page) runlink.Page {
	page.IsShared = true
	return page
}

func pending(id uint64) runlink.Page {
	page := miss(id, runlink.MissedByCut)
	page.IsPending = true
	return page
}

func missingAfter(tries ...runlink.Page) (*Summary, *Pages) {
	pages := new(Pages)
	pages.Add(&runlink.Traffic{Pages: tries, HasPages: true})
	s := summaryOf(runlink.Traffic{})
	s.SetMissing(pages)
	return s, pages
}

func TestPages_AreMissingUnlessSomeTryHasGotAnAnswer(t *testing.T) {
	t.Parallel()
	answer := runlink.Page{ID: 1}
	queue := miss(1, runlink.MissedInQueue)
	serverError := miss(1, runlink.MissedByServerError)
	for name, row := range map[string]struct {
		tries   []runlink.Page
		want    string
		doubts  []Doubt
		partial bool
	}{
		"a retry":                  {tries: []runlink.Page{queue, queue, answer}},
		"an earlier answer":        {tries: []runlink.Page{answer, queue}},
		"the site's last word":     {tries: []runlink.Page{queue, serverError}, want: "server error×1"},
		"our last word":            {tries: []runlink.Page{serverError, queue}, want: "queue×1", partial: true},
		"a request that has ended": {tries: []runlink.Page{pending(1), answer}},
		"one that has failed":      {tries: []runlink.Page{pending(1), serverError}, want: "server error×1"},
		"one that never ends":      {tries: []runlink.Page{pending(1)}, want: "cut by the fleet×1", partial: true},
		"a retry that never ends":  {tries: []runlink.Page{serverError, pending(1)}, want: "server error×1"},
		"an upload after another":  {tries: []runlink.Page{shared(answer), shared(queue)}, want: "queue×1", partial: true},
		"an upload before another": {tries: []runlink.Page{shared(queue), shared(answer)}, doubts: []Doubt{DoubtRetries}},
		"a slow upload":            {tries: []runlink.Page{shared(pending(1)), shared(answer)}},
		"an upload before a failure": {
			tries: []runlink.Page{shared(queue), shared(serverError)}, want: "queue×1", partial: true,
		},
	} {
		s, _ := missingAfter(row.tries...)
		require.Equal(t, row.want, describeMisses(s.Missing.Causes), name)
		require.Equal(t, row.partial, s.IsPartial(), name)
		require.ElementsMatch(t, row.doubts, s.Missing.Incomplete, name)
	}
}

func TestPages_ListEachURLOnceInTheOrderOfTheirLoss(t *testing.T) {
	t.Parallel()
	broken := miss(7, runlink.MissedByServerError)
	broken.Status = 500
	head := miss(8, runlink.MissedWithoutExit)
	head.Method = "HEAD"
	head.URL = miss(3, "").URL
	tunnel := runlink.Page{ID: 9, IsShared: true, Miss: runlink.MissedInPause, Site: "b.example"}
	s, pages := missingAfter(broken, miss(3, runlink.MissedGivenUp), broken, head, tunnel)

	var list strings.Builder
	require.NoError(t, pages.WriteMissing(&list))
	require.Equal(t, []string{
		`{"url":"https://a.example/?a&p=7","cause":"serverError","status":500}`,
		`{"url":"https://a.example/?a&p=3","cause":"noExit","method":"HEAD"}`,
		"",
	}, strings.Split(list.String(), "\n"))

	require.Contains(t, s.Text(), `
  Missing: at least 3 pages, 2 because of the fleet; with --missing FILE, a run lists them
    a.example: no exit×1, server error×1
    b.example: pause×1
  The list of missing pages is incomplete: tunnels have hidden URLs and statuses
`)
	concerns := strings.Join(s.Concerns(true), "\n")
	require.Contains(t, concerns, "the fleet has cost the crawl at least 2 pages (no exit×1, pause×1)")
	require.NotContains(t, s.Text()+concerns, "p=")
}

func TestMissing_SaysNothingOfAWholeCrawlUnlessItCannotTell(t *testing.T) {
	t.Parallel()
	s, pages := missingAfter(runlink.Page{ID: 1})
	require.Empty(t, s.missingText())

	s.Total.Hidden = true
	s.Incomplete = true
	pages.Add(&runlink.Traffic{Hosts: hosts{"a.example": {Served: 1}}})
	s.SetMissing(pages)
	require.Equal(t, []Doubt{DoubtTunnels, DoubtWorker, DoubtOldWorker}, s.Missing.Incomplete)
	require.False(t, s.IsPartial())
}

func TestPages_AreInDoubtIfEveryTunnelToASiteWasClosedWithoutARequest(t *testing.T) {
	t.Parallel()
	for requests, want := range map[int64][]Doubt{0: {DoubtTunnels}, 1: {}} {
		s, pages := missingAfter()
		s.Sites = []Site{{Name: "a.example", AbandonedTunnels: 2, Requests: requests}}
		s.SetMissing(pages)
		require.Equal(t, want, s.Missing.Incomplete)
	}
}

func TestPages_StillBlameTheFleetBeyondTheirBound(t *testing.T) {
	t.Parallel()
	s, pages := missingAfter()
	pages.urlBytes = maxURLBytes
	pages.Add(&runlink.Traffic{Pages: []runlink.Page{pending(1), miss(2, runlink.MissedByBan)}})
	s.SetMissing(pages)
	require.Equal(t, []Doubt{DoubtBound}, s.Missing.Incomplete)
	require.False(t, s.IsPartial())

	pages.Add(&runlink.Traffic{Pages: []runlink.Page{miss(3, runlink.MissedInQueue)}})
	s.SetMissing(pages)
	require.True(t, s.IsPartial())
	require.Contains(t, s.Concerns(true), "the fleet has lost pages beyond those that a run keeps track of")
}

func TestMissing_CountsTheSitesBeyondItsBoundTogether(t *testing.T) {
	t.Parallel()
	var tries []runlink.Page
	for id := range uint64(maxMissingSites + 3) {
		page := miss(id, runlink.MissedUnreachable)
		page.Site = fmt.Sprint(id, ".example")
		tries = append(tries, page)
	}
	s, _ := missingAfter(tries...)
	require.Len(t, s.Missing.Sites, maxMissingSites+1)
	require.Equal(t, runlink.Others, s.Missing.Sites[0].Name)
	require.Equal(t, int64(3), s.Missing.Sites[0].Pages)
	require.Contains(t, s.Text(), "Missing: 10003 pages, none because of the fleet")
}

// The test is not parallel, because it measures the process's heap.
func TestPages_OfAMillionWithATenthMissingFitIn100MiB(t *testing.T) {
	heap := func() int64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapInuse)
	}
	before := heap()
	pages := new(Pages)
	for i := range uint64(1_000_000) {
		page := runlink.Page{ID: i}
		if i%10 == 0 {
			page = miss(i, runlink.MissedInQueue)
			page.URL += strings.Repeat("x", 70)
		}
		pages.Add(&runlink.Traffic{Pages: []runlink.Page{page}})
	}
	used := heap() - before

	const gcHeadroom = 2
	t.Logf("%d MiB", used>>20)
	require.Less(t, used*gcHeadroom, int64(100<<20))
	require.Len(t, pages.listed(), 100_000)
}

package sitestats

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func sumOf(h v1.TrafficHistory) (sum v1.TrafficPoint) {
	for _, p := range h.Points {
		sum.Requests += p.Requests
		sum.Failures += p.Failures
		sum.Bytes += p.Bytes
	}
	return sum
}

func asPoint(s v1.Traffic) v1.TrafficPoint {
	point := v1.TrafficPoint{Requests: s.Requests, Bytes: s.SentBytes + s.ReceivedBytes}
	for _, n := range s.Failures {
		point.Failures += n
	}
	return point
}

func TestHistory_AddsUpToTheTrafficOfADay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		<-time.After(77 * time.Second) // steps follow the clock, not the start
		random := rand.New(rand.NewPCG(1, 0))
		name := func() string { return string(rune('a' + random.IntN(2))) }
		table := New()
		for range 24 * 60 {
			s := Sample{Token: name(), Site: name(), Outcome: Outcome(random.IntN(int(outcomes))), Sent: random.Int64N(9)}
			s.Exit = Exit{ID: name(), Proxy: name()}
			s.Reported = s.Outcome == Denied
			table.Add(s)
			<-time.After(time.Minute)
		}
		for _, table := range []*Table{table, restored(t, table.Save())} {
			for _, q := range []Query{{}, {Token: "a"}, {Proxy: "b"}, {Token: "b", Proxy: "a"}} {
				report := table.Report(q)
				require.Equal(t, asPoint(report.Total), sumOf(report.History), q)
				for _, p := range report.History.Points {
					require.WithinDuration(t, p.At.Truncate(time.Duration(report.History.StepSeconds)*time.Second), p.At, 0)
					require.LessOrEqual(t, p.Failures, p.Requests)
				}
			}
			report := table.Report(Query{Site: "a", Limit: 1})
			require.Equal(t, asPoint(report.Sites[0].Traffic), sumOf(report.History))
		}

		saved := table.Save()
		<-time.After(historyLength + totalStep)
		require.Empty(t, table.Report(Query{}).History.Points)
		require.Empty(t, restored(t, saved).Report(Query{}).History.Points)
	})
}

func TestSeries_StaysBoundedWhenTheClockJumps(t *testing.T) {
	t.Parallel()
	const hour, start = 3600, 1_800_000_000
	s := newSeries(detailStep)
	for _, c := range []struct{ at, buckets int64 }{
		{start, 1}, {start - hour, 3}, {start + 23*hour, 49}, {start + 24*hour, 49}, {start - 99*hour, 1}, {2 * start, 1},
	} {
		s.add(&Sample{Outcome: OK}, c.at)
		require.Len(t, s.buckets, int(c.buckets))
		require.EqualValues(t, 1, s.at(c.at).requests)
	}
}

//nolint:paralleltest // it measures the heap
func TestHistory_OfEverySiteAndProxyTakesAFewMiB(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	synctest.Test(t, func(t *testing.T) {
		table := New()
		crawl := func() {
			for i := range maxSites {
				exit := strconv.Itoa(i % maxExits)
				table.Add(Sample{Token: "ann", Site: strconv.Itoa(i), Exit: Exit{ID: exit, Proxy: exit}, Outcome: OK})
			}
		}
		crawl()
		before := heapBytes()
		for range 60 {
			<-time.After(detailStep)
			crawl()
		}
		require.Less(t, heapBytes()-before, int64(5500<<10))
		require.Len(t, table.Report(Query{Site: "7"}).History.Points, 49)
	})
}
